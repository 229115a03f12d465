// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"rlock"
)

func forceUnlock(t *testing.T, c *rlock.Client, key string) {
	t.Helper()
	must(t, c.Call(ctx, "force_unlock", map[string]any{"key": key}, nil))
}

// mustMatchOnly checks which of ErrHeld, ErrLost and ErrUnavailable an error matches.
func mustMatchOnly(t *testing.T, err, wanted error) {
	t.Helper()
	for _, kind := range []error{rlock.ErrHeld, rlock.ErrLost, rlock.ErrUnavailable} {
		if errors.Is(err, kind) != (kind == wanted) {
			t.Fatalf("errors.Is(%v, %v) is %v", err, kind, kind != wanted)
		}
	}
}

// missDeadline returns the error of an Acquire that times out. It tries again if the machine is so
// busy that the daemon does not report the cause in time.
func missDeadline(t *testing.T, c *rlock.Client, key string) (err error) {
	t.Helper()
	eventually(t, "the daemon reports a cause", func() bool {
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		_, err = c.Acquire(short, key, nil)
		mustBe(t, err, context.DeadlineExceeded)
		mustEqual(t, short.Err(), context.DeadlineExceeded)
		return errors.As(err, new(*rlock.Error)) && !strings.Contains(err.Error(), "not respond")
	})
	return err
}

func TestErrorsOfAHeldKey(t *testing.T) {
	c := open(t)
	acquire(t, c, "k", nil)
	err := missDeadline(t, c, "k")
	mustMatchOnly(t, err, rlock.ErrHeld)
	mustSay(t, err, `timed out waiting for "k": somebody else holds the lock`)
	mustSay(t, err, fmt.Sprint("pid ", os.Getpid()))

	_, err = c.Acquire(ctx, "k", &rlock.Options{NoWait: true})
	mustMatchOnly(t, err, rlock.ErrHeld)
	var refusal *rlock.Error
	if !errors.As(err, &refusal) || refusal.Data["holder"] == nil {
		t.Fatalf("%v does not name the holder", err)
	}

	_, err = c.TryLock(ctx, "k", long)
	mustMatchOnly(t, err, rlock.ErrHeld)
	if !errors.As(err, &refusal) || refusal.Reason != "held" {
		t.Fatalf("%v has no reason", err)
	}
}

func TestMissedDeadlineIsATimeout(t *testing.T) {
	c := open(t)
	acquire(t, c, "k", nil)
	err := missDeadline(t, c, "k")
	if failure, ok := err.(net.Error); !ok || !failure.Timeout() || !os.IsTimeout(err) {
		t.Fatalf("%v is no timeout", err)
	}
	if _, err := c.Acquire(ctx, "k", &rlock.Options{NoWait: true}); os.IsTimeout(err) {
		t.Fatalf("%v is a timeout", err)
	}
}

// A goroutine that cleans up after a failed Call can release the lock of another goroutine.
func TestUnlockOfCallNotifiesTheHolder(t *testing.T) {
	c := open(t)
	other := acquire(t, c, "other", nil)
	for _, keys := range [][]string{nil, {"second"}} {
		l := acquire(t, c, "k", &rlock.Options{Keys: keys})
		must(t, c.Call(ctx, "unlock", map[string]any{"keys": append(keys, "k")}, nil))
		if l.Valid() || l.Context().Err() == nil {
			t.Fatal("the holder was not notified")
		}
		mustBe(t, l.Unlock(ctx), rlock.ErrLost)
	}
	must(t, other.Unlock(ctx))
}

func TestAutoRefreshWithoutAnInterval(t *testing.T) {
	mustSay(t, acquire(t, open(t), "k", nil).AutoRefresh(0, long), "interval")
}

// stopWrites makes Redis refuse writes, until the end of the test.
func stopWrites(t *testing.T) {
	set := func(replicas string) {
		if reply := redis(t, "CONFIG", "SET", "min-replicas-to-write", replicas); reply != "+OK" {
			t.Fatal(reply)
		}
	}
	set("1")
	t.Cleanup(func() { set("0") })
}

func TestDeadlineWithoutRedis(t *testing.T) {
	c := open(t)
	acquire(t, c, "connected", nil)
	stopWrites(t)
	var err error
	eventually(t, "Redis has refused an attempt", func() bool {
		err = missDeadline(t, c, "refused")
		return strings.Contains(err.Error(), "NOREPLICAS")
	})
	mustMatchOnly(t, err, rlock.ErrUnavailable)
}

func TestUnlockWithAnEndedContext(t *testing.T) {
	c := open(t)
	good, lost := acquire(t, c, "good", nil), acquire(t, c, "lost", nil)
	forceUnlock(t, c, "lost")
	await(t, lost.Context().Done())
	await(t, lost.AtRisk())
	ended, cancel := context.WithCancel(ctx)
	cancel()
	must(t, good.Unlock(ended))
	err := lost.Unlock(ended)
	mustBe(t, err, rlock.ErrLockNotHold)
	mustMatchOnly(t, err, rlock.ErrLost)
	mustSay(t, err, "forced")

	err = good.Unlock(ended)
	mustBe(t, err, rlock.ErrLockNotHold)
	mustMatchOnly(t, err, nil)
}

func TestDoReportsALoss(t *testing.T) {
	c := open(t)
	for i, result := range []error{nil, context.Canceled} {
		key := fmt.Sprint("lost", i)
		err := c.Do(ctx, key, func(ctx context.Context, _ *rlock.Lock) error {
			forceUnlock(t, c, key)
			await(t, ctx.Done())
			return result
		})
		mustMatchOnly(t, err, rlock.ErrLost)
	}
}

func TestDoReleasesTheLock(t *testing.T) {
	c := open(t)
	do := func(work func(context.Context, *rlock.Lock) error) error {
		patience, cancel := context.WithTimeout(ctx, long)
		defer cancel()
		return c.Do(patience, "k", work)
	}
	failure := errors.New("the work has failed")
	mustEqual(t, do(func(context.Context, *rlock.Lock) error { return failure }), failure)
	func() {
		defer func() { mustEqual(t, recover().(error), failure) }()
		_ = do(func(context.Context, *rlock.Lock) error { panic(failure) })
	}()
	must(t, do(func(ctx context.Context, l *rlock.Lock) error { return l.Unlock(ctx) }))
	must(t, do(func(context.Context, *rlock.Lock) error { return nil }))
}

func TestCloseEndsEverything(t *testing.T) {
	c, witness := open(t), open(t)
	l := acquire(t, c, "k", nil)
	failures := make(chan error)
	go func() {
		_, err := c.Acquire(ctx, "k", nil)
		failures <- err
	}()
	awaitWaiters(t, witness, 1)
	must(t, c.Close())
	mustMatchOnly(t, receive(t, failures), rlock.ErrUnavailable)
	mustMatchOnly(t, c.Call(ctx, "ping", nil, nil), rlock.ErrUnavailable)
	mustMatchOnly(t, l.Unlock(ctx), rlock.ErrLost)
	acquire(t, witness, "k", &rlock.Options{NoWait: true})
}
