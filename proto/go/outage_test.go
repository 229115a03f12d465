// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// What calls do while Redis is unusable.

package rlock_test

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"rlock"
)

func lockInBackground(c *rlock.Client, key string, retry rlock.RetryStrategy) <-chan error {
	return inBackground(func() error {
		_, err := c.SingleflightLock(ctx, key, long, retry, time.Second)
		return err
	})
}

func mustBeANetworkError(t *testing.T, err error) {
	t.Helper()
	mustMatchOnly(t, err, rlock.ErrUnavailable)
	if _, ok := err.(net.Error); !ok || errors.Is(err, rlock.ErrFailedToPreemptLock) ||
		errors.Is(err, rlock.ErrLockNotHold) {
		t.Fatalf("%v is not a network error", err)
	}
}

func TestCallsFailWithoutRedis(t *testing.T) {
	c := open(t)
	held, err := c.Lock(ctx, "local", time.Hour, retries(1<<30), long)
	must(t, err)
	redis(t, "SET", "foreign", "x", "PX", "600000")
	defer redis(t, "DEL", "foreign")
	rarely := func() rlock.RetryStrategy {
		return &rlock.FixIntervalRetry{Interval: time.Hour, Max: 1}
	}
	results := []<-chan error{
		lockInBackground(c, "local", retries(1<<30)),
		lockInBackground(c, "foreign", rarely()),
	}
	awaitWaiters(t, c, 2)

	stage(t, "pause Redis")
	defer func() {
		stage(t, "continue Redis")
		must(t, acquire(t, c, "back", nil).Unlock(ctx))
	}()
	for i := 0; i < 100; i++ { // one after the other, these would take minutes
		results = append(results, lockInBackground(c, "free", rarely()))
	}
	results = append(results, inBackground(func() error {
		_, err := c.Acquire(ctx, "fast", &rlock.Options{FailFast: true})
		return err
	}))
	all := inBackground(func() error {
		for _, result := range results {
			if err := <-result; !errors.Is(err, rlock.ErrUnavailable) {
				return fmt.Errorf("a call has returned %v", err)
			}
		}
		return nil
	})
	must(t, receive(t, all))
	_, err = c.TryLock(ctx, "free", long)
	mustBeANetworkError(t, err)
	mustBeANetworkError(t, held.Refresh(ctx))
	mustBeANetworkError(t, held.Unlock(ctx))
}

const (
	redisIsDown  = `"error":{"data":{"reason":"unavailable","last_error":"connection refused"}}`
	redisRefuses = `"result":{"state":"acquiring","last_error":"READONLY"}`
	redisIsWell  = `"result":{"state":"elsewhere"}`
	locksStall   = `"result":{"state":"acquiring","last_error":"recovery","stall":{}}`
	tryStalls    = `"error":{"data":{"reason":"unavailable","last_error":"recovery","stall":{}}}`
)

// The request must stay in the queue through whatever does not end the wait.
func TestWhatEndsAWait(t *testing.T) {
	t.Parallel() // each wait lasts for four seconds
	for name, row := range map[string]struct {
		attempt string
		probes  []string // the replies to `inspect`, in turn
		isEnded bool
	}{
		"an outage":      {mockError("held", ""), []string{redisIsDown}, true},
		"refused writes": {mockError("held", ""), []string{redisRefuses}, true},
		"short outages":  {redisIsDown, []string{redisIsDown, redisIsDown, redisIsWell}, false},
		"a stall":        {tryStalls, []string{locksStall}, false},
	} {
		row := row
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startPuppet(t)
			result := lockInBackground(rlock.NewClient(rlock.Socket(p.path)), "k", retries(1<<30))
			p.greet()
			p.reply(p.expect("lock"), row.attempt)
			queued := p.expect("lock")
			for i := 0; i < 8; i++ {
				request := p.next()
				if row.isEnded && request.Method == "unlock" {
					mustBeANetworkError(t, receive(t, result))
					return
				}
				if request.Method != "inspect" {
					t.Fatalf("the client has sent %v", request)
				}
				p.reply(request, row.probes[i%len(row.probes)])
			}
			p.reply(queued, mockGrant)
			if must(t, receive(t, result)); row.isEnded {
				t.Fatal("the wait has gone on")
			}
		})
	}
}

// A daemon that has restarted does not know why the request was waiting.
func TestOutageIsNotTakenForAHolder(t *testing.T) {
	p := startPuppet(t)
	result := lockInBackground(rlock.NewClient(rlock.Socket(p.path)), "k", retries(1))
	p.greet()
	p.reply(p.expect("lock"), `"error":{"data":{"reason":"unavailable","last_error":"refused"}}`)
	p.reply(p.skipTo("unlock"), mockError("not_held", "unknown"))
	mustBeANetworkError(t, receive(t, result))
}
