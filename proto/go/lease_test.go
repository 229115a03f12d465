// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"encoding/json"
	"fmt"
	"net"
	"testing"
	"time"

	"rlock"
)

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// mockLease is a lock of a daemon that sends only what the test tells it to send. That daemon's
// clock starts at 0, and the grant is valid for ten minutes.
type mockLease struct {
	*rlock.Lock
	connection net.Conn
	asked      chan struct{} // the client has asked whether it still has the lock
}

func openMockLease(t *testing.T) *mockLease {
	connections, asked := make(chan net.Conn, 1), make(chan struct{}, 100)
	c := openMock(t, func(client net.Conn) {
		connections <- client
		for requests := json.NewDecoder(client); ; {
			var request struct {
				ID     int64
				Method string
				Params struct{ Had bool }
			}
			switch err := requests.Decode(&request); {
			case err != nil:
				return
			case request.Method == "bye":
				fmt.Fprintf(client, `{"id":%d,%s}`+"\n", request.ID, mockBye)
				return
			case request.Params.Had:
				asked <- struct{}{}
			case request.Method == "hello":
				fmt.Fprintf(client, `{"id":%d,%s}`+"\n", request.ID, mockHello)
			case request.Method == "lock":
				fmt.Fprintf(client, `{"id":%d,%s}`+"\n", request.ID, mockGrant)
			}
		}
	})
	l := acquire(t, c, "k", nil)
	return &mockLease{l, <-connections, asked}
}

// notify reports the end of the validity. To the client, an earlier end is the same as time that
// has passed without a renewal.
func (l *mockLease) notify(method string, validUntil time.Duration) {
	fmt.Fprintf(l.connection, `{"method":%q,"params":{"lock":%d,"valid_until_ms":%d}}`+"\n",
		method, firstID, validUntil.Milliseconds())
}

func TestLossWhenTheDaemonHangs(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "hangs", &rlock.Options{TTL: 500 * time.Millisecond})
	stage(t, "pause")
	defer stage(t, "continue")
	await(t, l.Context().Done())
	mustBe(t, l.Refresh(ctx), rlock.ErrLost)
}

func TestWarningWhenTheDaemonHangs(t *testing.T) {
	l := openMockLease(t)
	l.notify("renewed", 4*time.Minute)
	await(t, l.AtRisk())
	if !l.Valid() {
		t.Error("the warning has left no time to stop")
	}
}

func TestWarningEndsWithARenewal(t *testing.T) {
	l := openMockLease(t)
	l.notify("at_risk", 10*time.Minute)
	await(t, l.AtRisk())
	l.notify("safe", 11*time.Minute)
	eventually(t, "the lock is safe", func() bool { return !isClosed(l.AtRisk()) })
}

// Programs for redis-lock often let a lock expire without Unlock. That must not use up memory.
func TestExpiredLockIsReleased(t *testing.T) {
	c, tap := openTapped(t)
	l, err := c.Lock(ctx, "expires", 500*time.Millisecond, retries(1<<30), long)
	must(t, err)
	tap.await(t, "unlock", 1)
	mustEqual(t, l.Unlock(ctx), rlock.ErrLockNotHold)
}

// After a pause, the client reads renewals that have expired. It must ask the daemon, and wait for
// the answer. proto/cases.txt pauses a real process.
func TestPauseLosesNoLock(t *testing.T) {
	const answerTime = 500 * time.Millisecond
	eventually(t, "the mock has answered in time", func() bool {
		l := openMockLease(t)
		warning, began := l.AtRisk(), time.Now()
		l.notify("renewed", time.Millisecond)
		select {
		case <-l.asked:
			l.notify("renewed", time.Hour)
		case <-warning:
		}
		eventually(t, "the doubt has ended", func() bool { return l.Valid() || isClosed(warning) })
		isInDoubt := isClosed(warning)
		if isInDoubt && time.Since(began) < answerTime {
			t.Fatal("the client has not waited for the daemon")
		}
		return !isInDoubt
	})
}
