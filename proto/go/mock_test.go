// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// These tests play a daemon that the real one cannot be made to be, or not without a long wait.

package rlock_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rlock"
)

// openMock returns a client of a socket at which serve handles each connection.
func openMock(t *testing.T, serve func(net.Conn)) *rlock.Client {
	directory, err := os.MkdirTemp("", "rlock-") // that of t.TempDir is too long for a socket
	must(t, err)
	path := filepath.Join(directory, "socket")
	listener, err := net.Listen("unix", path)
	must(t, err)
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go func(client net.Conn) {
				defer client.Close()
				serve(client)
			}(client)
		}
	}()
	c := rlock.NewClient(rlock.Socket(path))
	t.Cleanup(func() {
		must(t, c.Close())
		must(t, listener.Close())
		must(t, os.RemoveAll(directory))
	})
	return c
}

// answering replies to a request with the members that the table has for its method, and to others
// not at all, except to `bye`. An empty text, or `bye`, closes the connection.
func answering(members map[string]string) func(net.Conn) {
	return func(client net.Conn) {
		for requests := json.NewDecoder(client); ; {
			var request struct {
				ID     int64
				Method string
			}
			if requests.Decode(&request) != nil {
				return
			}
			if request.Method == "bye" {
				fmt.Fprintf(client, `{"id":%d,%s}`+"\n", request.ID, mockBye)
				return
			}
			if text, ok := members[request.Method]; ok && text == "" {
				return
			} else if ok {
				fmt.Fprintf(client, `{"jsonrpc":"2.0","id":%d,%s}`+"\n", request.ID, text)
			}
		}
	}
}

// The mock's clock stands at 1 ms, so these tests also cover a clock that differs from ours.
const (
	mockHello = `"result":{"session":{"grace_ms":60000},` +
		`"defaults":{"now_ms":1,"attempt_timeout_ms":10}}`
	mockGrant = `"result":{"fences":{"k":7},"valid_until_ms":600001,"valid_for_ms":600000}`
	mockBye   = `"result":"bye"`
)

func mockError(reason, why string) string {
	return fmt.Sprintf(`"error":{"message":"no","data":{"reason":%q,"why":%q}}`, reason, why)
}

func mustSay(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("%v does not say %q", err, text)
	}
}

func TestFinalRefusalOfHelloIsNotRetried(t *testing.T) {
	for _, reason := range []string{"invalid_params", "invalid_request"} {
		var connections atomic.Int64
		refuse := answering(map[string]string{"hello": mockError(reason, "")})
		c := openMock(t, func(client net.Conn) {
			connections.Add(1)
			refuse(client)
		})
		for calls := int64(1); calls <= 2; calls++ {
			_, err := c.Acquire(ctx, "k", nil)
			mustBe(t, err, rlock.ErrUnavailable)
			mustSay(t, err, "refuses the connection: no")
			if n := connections.Load(); n != calls {
				t.Fatalf("%d calls have made %d connections", calls, n)
			}
		}
	}
}

// Only a daemon with session.grace_max = 0 gives this reply.
func TestRequestOutlivesAShutdown(t *testing.T) {
	var hasStopped atomic.Bool
	c := openMock(t, func(client net.Conn) {
		members := map[string]string{"hello": mockHello, "lock": mockGrant, "doctor": ""}
		if !hasStopped.Swap(true) {
			members["lock"] = mockError("shutting_down", "")
		}
		answering(members)(client)
	})
	sent := &waitedFor{Context: ctx, began: make(chan struct{})}
	go func() {
		<-sent.began
		_ = c.Call(ctx, "doctor", nil, nil) // the mock closes the connection
	}()
	_, err := c.Acquire(sent, "k", nil)
	must(t, err)
}

func TestSilentDaemon(t *testing.T) {
	t.Parallel() // a try waits for five seconds
	failures := make(chan error)
	for _, members := range []map[string]string{{}, {"hello": mockHello}} {
		c := openMock(t, answering(members))
		go func() {
			_, err := c.Acquire(ctx, "k", &rlock.Options{NoWait: true})
			failures <- err
		}()
		go func() {
			_, err := c.Lock(ctx, "k", long, retries(0), time.Millisecond)
			failures <- err
		}()
		go func() {
			short, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := c.Acquire(short, "k", nil)
			failures <- err
		}()
	}
	for i := 0; i < 6; i++ {
		err := receive(t, failures)
		mustBe(t, err, rlock.ErrUnavailable)
		mustSay(t, err, "does not respond")
	}
}

// After a restart, the daemon gives this reply to an unlock that it has already carried out.
func TestUnlockOfAnUnknownLock(t *testing.T) {
	c := openMock(t, answering(map[string]string{
		"hello": mockHello, "lock": mockGrant, "unlock": mockError("not_held", "unknown")}))
	must(t, acquire(t, c, "k", nil).Unlock(ctx))
}

// After a reconnect, `lost` can be about a grant that the client has never seen.
func TestNotificationsBeforeTheGrant(t *testing.T) {
	c := openMock(t, func(client net.Conn) {
		_, _ = bufio.NewReader(client).ReadString('\n')
		fmt.Fprintf(client, "{%s}\n", mockHello)
		for _, method := range []string{"wanted", "lost"} {
			fmt.Fprintf(client, `{"method":%q,"params":{"lock":%d}}`+"\n", method, firstID)
		}
		answering(map[string]string{"lock": mockGrant})(client)
	})
	if l := acquire(t, c, "k", nil); !l.Valid() || isClosed(l.Wanted()) {
		t.Fatal("the new grant has the fate of the old one")
	}
}

// A caller stops reading after a moment, which can be in the middle of a line.
func TestReplyInPieces(t *testing.T) {
	c := openMock(t, func(client net.Conn) {
		answering(map[string]string{"hello": mockHello, "ping": `"result":"pong"`})(
			slowWriter{client})
	})
	patience, cancel := context.WithTimeout(ctx, long)
	defer cancel()
	for i := 0; i < 5; i++ {
		must(t, c.Call(patience, "ping", nil, nil))
	}
}

type slowWriter struct{ net.Conn }

func (w slowWriter) Write(line []byte) (int, error) {
	first, _ := w.Conn.Write(line[:len(line)/2])
	time.Sleep(20 * time.Millisecond)
	rest, err := w.Conn.Write(line[first:])
	return first + rest, err
}

// With session.grace_max = 0, others can have the lock as soon as the connection has ended.
func TestLossWithoutGrace(t *testing.T) {
	c := openMock(t, answering(map[string]string{
		"hello": strings.Replace(mockHello, "60000", "0", 1), "lock": mockGrant, "doctor": ""}))
	l := acquire(t, c, "k", nil)
	mustBe(t, c.Call(ctx, "doctor", nil, nil), rlock.ErrUnavailable)
	await(t, l.Context().Done())
	mustBe(t, l.Unlock(ctx), rlock.ErrLost)
}
