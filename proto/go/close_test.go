// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Close, and other ways in which a call ends at an awkward moment.

package rlock_test

import (
	"context"
	"runtime"
	"testing"

	"rlock"
)

func mustBeTaken(t *testing.T, c *rlock.Client, key string) {
	t.Helper()
	_, err := c.Acquire(ctx, key, &rlock.Options{NoWait: true})
	mustBe(t, err, rlock.ErrHeld)
}

// awaitFree waits for a release that is on its way, but not for a cooldown or an expiration.
func awaitFree(t *testing.T, c *rlock.Client, key string) {
	t.Helper()
	patience, cancel := context.WithTimeout(ctx, long/4)
	defer cancel()
	must(t, c.Do(patience, key, succeed))
}

// functionForms run work under the lock of a key.
var functionForms = map[string]func(c *rlock.Client, key string, work workFunc) error{
	"Do": func(c *rlock.Client, key string, work workFunc) error { return c.Do(ctx, key, work) },
	"RunJob": func(c *rlock.Client, key string, work workFunc) error {
		_, err := c.RunJob(ctx, key, rlock.JobOptions{OncePer: day, OnSuccess: true}, work)
		return err
	},
}

func TestCloseLeavesALockToItsFunction(t *testing.T) {
	witness := open(t)
	for key, run := range functionForms {
		c := open(t)
		acquire(t, c, "bare", nil)
		must(t, c.Call(ctx, "lock", sentParams{"keys": []string{"raw", "raw2"}}, nil))
		err := run(c, key, func(work context.Context, l *rlock.Lock) error {
			raw := sentParams{"key": "raw"}
			waits := []<-chan error{
				inBackground(func() error { return c.Do(ctx, "bare", succeed) }),
				inBackground(func() error { return c.Call(ctx, "lock", raw, nil) }),
			}
			awaitWaiters(t, witness, len(waits))
			must(t, c.Close())
			mustEqual(t, l.Context().Err(), context.Canceled)
			for _, wait := range waits {
				mustBe(t, receive(t, wait), rlock.ErrUnavailable)
			}
			mustBe(t, c.Do(ctx, "new", succeed), rlock.ErrUnavailable)
			mustBeTaken(t, witness, key)
			for _, other := range []string{"bare", "raw", "raw2"} {
				awaitFree(t, witness, other)
			}
			must(t, l.Refresh(ctx))
			return work.Err()
		})
		mustEqual(t, err, context.Canceled)
		awaitFree(t, witness, key)
	}
}

func TestClosedClientEndsWithItsLastFunction(t *testing.T) {
	witness, c := open(t), open(t)
	connections, goroutines := stat(t, witness, "connections"), runtime.NumGoroutine()
	err := c.Do(ctx, "outer", func(outer context.Context, l *rlock.Lock) error {
		func() {
			defer func() { _ = recover() }()
			_ = c.Do(outer, "inner", func(context.Context, *rlock.Lock) error {
				must(t, receive(t, inBackground(c.Close)))
				mustBeTaken(t, witness, "inner")
				panic("the work has failed")
			})
		}()
		awaitFree(t, witness, "inner")
		stage(t, "kill", "start")
		must(t, l.Refresh(ctx))
		l.Rest(long)
		return nil
	})
	mustBe(t, err, rlock.ErrUnavailable) // the work was cancelled, and might be incomplete
	if redis(t, "DEL", "outer") != ":1" {
		t.Fatal("the cooldown was dropped")
	}
	eventually(t, "the session has ended", func() bool {
		return stat(t, witness, "connections") <= connections &&
			runtime.NumGoroutine() <= goroutines
	})
}

func TestLossAfterCloseIsReported(t *testing.T) {
	witness, c := open(t), open(t)
	both := &rlock.Options{Keys: []string{"second"}}
	err := c.DoWithOptions(ctx, "first", both, func(_ context.Context, l *rlock.Lock) error {
		must(t, c.Close())
		forceUnlock(t, witness, "first")
		await(t, l.AtRisk())
		mustBeTaken(t, witness, "second")
		return nil
	})
	mustBe(t, err, rlock.ErrLost)
	mustSay(t, err, "forced")
}

// cooldownCalls ask for a lock that has a cooldown.
var cooldownCalls = map[string]func(ctx context.Context, c *rlock.Client, key string) error{
	"Acquire": func(ctx context.Context, c *rlock.Client, key string) error {
		_, err := c.Acquire(ctx, key, &rlock.Options{AtLeast: long})
		return err
	},
	"RunJob": func(ctx context.Context, c *rlock.Client, key string) error {
		_, err := c.RunJob(ctx, key, daily, succeed)
		return err
	},
	"Call": func(ctx context.Context, c *rlock.Client, key string) error {
		return c.Call(ctx, "lock", sentParams{"key": key, "at_least_ms": 60000}, nil)
	},
}

func TestGrantInFlightLeavesNoCooldown(t *testing.T) {
	witness := open(t)
	for name, call := range cooldownCalls {
		for _, ending := range []string{"cancel", "Close"} {
			key := name + "-" + ending
			c, tap := openTapped(t)
			must(t, c.Call(ctx, "ping", nil, nil))
			cancellable, cancel := context.WithCancel(ctx)
			tap.delay.Lock()
			call := call
			result := inBackground(func() error { return call(cancellable, c, key) })
			eventually(t, "the daemon has sent the grant", tap.isDelaying.Load)
			if ending == "cancel" {
				cancel()
			} else {
				go c.Close()
			}
			err := receive(t, result)
			tap.delay.Unlock()
			cancel()
			if err == nil {
				t.Fatalf("%s has succeeded", key)
			}
			awaitFree(t, witness, key)
		}
	}
}

// stalled is a context that stops its caller when that begins to wait, and then ends with err.
type stalled struct {
	context.Context
	began, resume chan struct{}
	err           error
}

func (c *stalled) Done() <-chan struct{} {
	if !isClosed(c.began) {
		close(c.began)
		<-c.resume
	}
	return c.resume
}

func (c *stalled) Err() error {
	if isClosed(c.resume) {
		return c.err
	}
	return nil
}

func TestGrantThatWasOnlyReadLeavesNoCooldown(t *testing.T) {
	witness := open(t)
	endings := []error{context.Canceled, context.DeadlineExceeded, rlock.ErrUnavailable}
	for _, wanted := range endings {
		c := open(t)
		slow := &stalled{Context: ctx, began: make(chan struct{}), resume: make(chan struct{})}
		result := inBackground(func() error { return cooldownCalls["Acquire"](slow, c, "unused") })
		await(t, slow.began)
		eventually(t, "the client has read the grant", func() bool {
			// The reply to this call follows the grant.
			return c.Call(ctx, "refresh", sentParams{"key": "unused"}, nil) == nil
		})
		if wanted == rlock.ErrUnavailable {
			must(t, c.Close())
		} else {
			slow.err = wanted
		}
		close(slow.resume)
		mustBe(t, receive(t, result), wanted)
		awaitFree(t, witness, "unused")
	}
}

func TestWithdrawalIsRepeatedAfterAReconnect(t *testing.T) {
	p, c, _ := openPuppet(t, nil)
	short, cancel := context.WithTimeout(ctx, long)
	result := inBackground(func() error { return cooldownCalls["RunJob"](short, c, "job") })
	p.expect("lock")
	cancel()
	mustEqual(t, receive(t, result), context.Canceled)
	p.conn.Close()
	p.greet()
	if sent := p.skipTo("unlock").Params; sent["had"] != false || sent["exit_status"] != nil {
		t.Fatalf("the client has sent %v", sent)
	}
}
