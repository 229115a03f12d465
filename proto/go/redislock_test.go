// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// What the calls of redis-lock have in common with the original. See also rlock_test.go.

package rlock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"rlock"
)

// millisLeft returns the expiry of a key in Redis.
func millisLeft(t *testing.T, key string) int {
	t.Helper()
	ms, err := strconv.Atoi(strings.TrimPrefix(redis(t, "PTTL", key), ":"))
	must(t, err)
	return ms
}

func TestLockIsLeftToExpire(t *testing.T) {
	witness := open(t)
	for _, hasWork := range []bool{false, true} {
		c, prefix := open(t), fmt.Sprint("left-", hasWork)
		_, err := c.TryLock(ctx, prefix+"1", time.Hour)
		must(t, err)
		_, err = c.Lock(ctx, prefix+"2", time.Hour, retries(0), long)
		must(t, err)
		rested, err := c.SingleflightLock(ctx, prefix+"3", time.Hour, retries(0), long)
		must(t, err)
		rested.Rest(time.Minute)
		if hasWork {
			err := c.Do(ctx, "k", func(context.Context, *rlock.Lock) error { return c.Close() })
			mustBe(t, err, rlock.ErrUnavailable)
		} else {
			must(t, c.Close())
		}
		eventually(t, "the session has ended", func() bool {
			isHeld, err := witness.IsHeld(ctx, prefix+"1")
			return err == nil && !isHeld
		})
		for _, key := range []string{prefix + "1", prefix + "2", prefix + "3"} {
			mustBeTaken(t, witness, key)
			if left := millisLeft(t, key); left < 1_800_000 || left > 3_700_000 {
				t.Fatalf("%s expires in %d ms", key, left)
			}
		}
	}
}

func TestRestOutlastsTheExpiration(t *testing.T) {
	c := open(t)
	l, err := c.TryLock(ctx, "longer", long)
	must(t, err)
	l.Rest(time.Hour)
	must(t, c.Close())
	if left := millisLeft(t, "longer"); left < 1_800_000 {
		t.Fatalf("the key expires in %d ms", left)
	}
}

func TestRefreshRestartsTheExpiration(t *testing.T) {
	c, tap := openTapped(t)
	l, err := c.TryLock(ctx, "refreshed", time.Hour)
	must(t, err)
	redis(t, "PEXPIRE", "refreshed", "600000")
	must(t, l.Refresh(ctx))
	if left := millisLeft(t, "refreshed"); left <= 600_000 {
		t.Fatalf("the key expires in %d ms", left)
	}
	tap.expect(t, "refresh", sentParams{"lock": firstID, "ttl_ms": 3.6e6, "lifetime_ms": 3.6e6})
	must(t, l.Unlock(ctx))
	awaitFree(t, c, "refreshed")
}

// The validity ends before the expiration, by the daemon's margin for the drift of clocks.
func TestLockIsNotReleasedBeforeItsExpiration(t *testing.T) {
	p := startPuppet(t)
	c := rlock.NewClient(rlock.Socket(p.path))
	var l *rlock.Lock
	locked := inBackground(func() (err error) {
		l, err = c.TryLock(ctx, "k", time.Hour)
		return err
	})
	p.greet()
	p.reply(p.expect("lock"), `"result":{"fences":{"k":7},"valid_until_ms":1,"valid_for_ms":1}`)
	must(t, receive(t, locked))
	await(t, l.Context().Done())
	go c.Close()
	for request := p.next(); request.Method != "bye"; request = p.next() {
		if request.Method == "unlock" {
			t.Fatal("the lock was released")
		}
	}
}

func TestExpiredLocksLeaveNothingBehind(t *testing.T) {
	const n = 1000
	c := open(t)
	must(t, c.Call(ctx, "ping", nil, nil))
	goroutines := runtime.NumGoroutine()
	for round := 0; round < 2; round++ {
		for i := 0; i < n; i++ {
			_, err := c.Lock(ctx, fmt.Sprint("once", i), 300*time.Millisecond, retries(1<<30), long)
			must(t, err)
		}
		eventually(t, "the locks are forgotten", func() bool {
			return c.IsIdle() && runtime.NumGoroutine() <= goroutines
		})
	}
}

func TestRefusalNamesAnotherProgram(t *testing.T) {
	const key, cause = "data", "held by another program"
	c := open(t)
	redis(t, "SET", key, "data")
	defer redis(t, "DEL", key)
	_, err := c.Acquire(ctx, key, &rlock.Options{NoWait: true})
	mustSay(t, err, cause)
	_, err = c.TryLock(ctx, key, long)
	mustEqual(t, err, rlock.ErrFailedToPreemptLock)

	// On a busy machine, the deadline can pass before the daemon has asked Redis.
	eventually(t, "Acquire names the cause", func() bool {
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		_, err := c.Acquire(short, key, nil)
		return errors.Is(err, context.DeadlineExceeded) && errors.Is(err, rlock.ErrHeld) &&
			strings.Contains(err.Error(), cause)
	})
}
