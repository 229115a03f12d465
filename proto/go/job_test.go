// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"rlock"
)

const day = 24 * time.Hour

// It is noon for the daemon of these tests, so this period does not end.
var daily = rlock.JobOptions{OncePer: day}

type workFunc = func(context.Context, *rlock.Lock) error

func succeed(context.Context, *rlock.Lock) error { return nil }

func expectJob(t *testing.T, c *rlock.Client, key string, options rlock.JobOptions, work workFunc,
	runs bool, wanted error) error {
	t.Helper()
	wasCalled := false
	ran, err := c.RunJob(ctx, key, options, func(ctx context.Context, l *rlock.Lock) error {
		wasCalled = true
		return work(ctx, l)
	})
	mustBe(t, err, wanted)
	if ran != runs || wasCalled != runs {
		t.Fatalf("%s: ran is %v, and the work was called: %v", key, ran, wasCalled)
	}
	return err
}

func awaitJobState(t *testing.T, key, state string) {
	t.Helper()
	c := open(t)
	eventually(t, fmt.Sprintf("the job %q is %s", key, state), func() bool {
		var found struct{ Jobs []struct{ State string } }
		err := c.Call(ctx, "jobs", sentParams{"key": key}, &found)
		return err == nil && len(found.Jobs) == 1 && found.Jobs[0].State == state
	})
}

func TestJobRunsOncePerPeriod(t *testing.T) {
	c, replica := open(t), open(t)
	expectJob(t, c, "once", daily, func(context.Context, *rlock.Lock) error {
		return expectJob(t, replica, "once", daily, succeed, false, nil)
	}, true, nil)
	must(t, c.Close())
	expectJob(t, replica, "once", daily, succeed, false, nil)
	awaitJobState(t, "once", "ok")
}

func TestFailedJobIsRepeatedOnlyWithOnSuccess(t *testing.T) {
	c := open(t)
	fail := func(context.Context, *rlock.Lock) error { return rlock.ErrFailedToPreemptLock }
	for _, onSuccess := range []bool{false, true} {
		key := fmt.Sprint("repeated-", onSuccess)
		options := rlock.JobOptions{OncePer: day, OnSuccess: onSuccess}
		expectJob(t, c, key, options, fail, true, rlock.ErrHeld) // of another lock, so no skip
		awaitJobState(t, key, "failed")
		expectJob(t, c, key, options, succeed, onSuccess, nil)
		expectJob(t, c, key, options, succeed, false, nil)
	}
}

func TestInterruptedJobIsNoSuccess(t *testing.T) {
	type run struct {
		client *rlock.Client
		lock   *rlock.Lock
		cancel func()
	}
	errPanic, errNoReturn := errors.New("panic"), errors.New("RunJob has not returned")
	for key, row := range map[string]struct {
		interrupt func(run)
		err       error
	}{
		"panic":  {func(run) { panic(errPanic) }, errPanic},
		"Goexit": {func(run) { runtime.Goexit() }, errNoReturn},
		"cancel": {func(r run) { r.cancel() }, context.Canceled},
		"Close":  {func(r run) { _ = r.client.Close() }, rlock.ErrLost},
		"Unlock": {func(r run) { _ = r.lock.Unlock(ctx) }, nil},
	} {
		c, key, row := open(t), key, row
		result := make(chan error)
		go func() {
			err := errNoReturn
			defer func() {
				if value := recover(); value != nil {
					err = value.(error)
				}
				result <- err
			}()
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			_, err = c.RunJob(ctx, key, daily, func(_ context.Context, l *rlock.Lock) error {
				row.interrupt(run{c, l, cancel})
				return nil
			})
		}()
		mustBe(t, receive(t, result), row.err)
		awaitJobState(t, key, "failed")
	}
}

func TestResultOfAJobOutlastsARestart(t *testing.T) {
	c, locks, finish := open(t), make(chan *rlock.Lock), make(chan error)
	options := rlock.JobOptions{OncePer: day, OnSuccess: true}
	result := startJob(c, "restarted", options, locks, finish)
	l := receive(t, locks)
	stage(t, "kill")
	close(finish)
	await(t, l.Context().Done())
	closed := inBackground(c.Close)
	stage(t, "start")
	must(t, receive(t, result))
	must(t, receive(t, closed))
	awaitJobState(t, "restarted", "ok")
	expectJob(t, open(t), "restarted", options, succeed, false, nil)
}

// startJob runs work that sends its lock, and then returns what it receives from finish.
func startJob(c *rlock.Client, key string, options rlock.JobOptions, locks chan<- *rlock.Lock,
	finish <-chan error) <-chan error {
	return inBackground(func() error {
		_, err := c.RunJob(ctx, key, options, func(_ context.Context, l *rlock.Lock) error {
			locks <- l
			return <-finish
		})
		return err
	})
}

func TestInvalidJobOptions(t *testing.T) {
	c := open(t)
	refuses := func(options rlock.JobOptions, text string) {
		t.Helper()
		ran, err := c.RunJob(ctx, "invalid", options, succeed)
		mustSay(t, err, text)
		if ran {
			t.Fatalf("the job has run with %+v", options)
		}
	}
	for _, period := range []time.Duration{0, -time.Hour, 3600, 5 * time.Hour, 2 * day} {
		refuses(rlock.JobOptions{OncePer: period}, "OncePer must be whole seconds that divide")
	}
	for _, limit := range []time.Duration{-1, time.Second - 1, 401 * day} {
		refuses(rlock.JobOptions{OncePer: day, Overdue: limit}, "Overdue must be from 1 second")
	}
	refuses(rlock.JobOptions{OncePer: day, TTL: 1}, "ttl_ms must be")
}

func TestRefusedJobIsNoSkip(t *testing.T) {
	for text, reply := range map[string]string{
		"Redis is down": `"error":{"message":"Redis is down","data":{"reason":"unavailable"}}`,
		"scheduled jobs need rlockd 0.6.0 or later": `"error":{` +
			`"message":"lock has no parameter \"job\"","data":{"reason":"invalid_params"}}`,
	} {
		c := openMock(t, answering(map[string]string{"hello": mockHello, "lock": reply}))
		mustSay(t, expectJob(t, c, "k", daily, succeed, false, rlock.ErrUnavailable), text)
	}
}

// openPuppetJob returns a puppet and the lock of a running job, whose ttl is ten minutes. The
// function lets the work return nil, expects the exit status, and returns the error of RunJob.
func openPuppetJob(t *testing.T) (*puppet, *rlock.Lock, func(status float64, reply string) error) {
	p, locks, finish := startPuppet(t), make(chan *rlock.Lock), make(chan error)
	c := rlock.NewClient(rlock.Socket(p.path))
	c.SetGraceTime(0)
	result := startJob(c, "k", daily, locks, finish)
	p.greet()
	p.reply(p.expect("lock"),
		`"result":{"fences":{"k":7},"ttl_ms":600000,"valid_until_ms":600001,"valid_for_ms":600000}`)
	return p, receive(t, locks), func(status float64, reply string) error {
		t.Helper()
		close(finish)
		unlock := p.skipTo("unlock")
		if unlock.Params["exit_status"] != status {
			t.Fatalf("the client has sent %v", unlock)
		}
		p.reply(unlock, reply)
		return receive(t, result)
	}
}

func TestJobOutlastsTheGraceAndADowngrade(t *testing.T) {
	p, _, finish := openPuppetJob(t)
	p.conn.Close()
	p.greet()
	resent := p.expect("lock")
	if _, hasJob := resent.Params["job"]; hasJob || resent.Params["had"] != true {
		t.Fatalf("the client has sent %v", resent)
	}
	must(t, finish(0, `"result":{}`))
}

func TestJobSucceedsIfRedisIsAwayAtItsRelease(t *testing.T) {
	_, _, finish := openPuppetJob(t)
	must(t, finish(0, mockError("unavailable", "")))
}

func TestLostJobIsNoSuccess(t *testing.T) {
	p, l, finish := openPuppetJob(t)
	p.notify("lost", 0)
	await(t, l.Context().Done())
	mustBe(t, finish(1, `"result":{}`), rlock.ErrLost)
}

// Towards the end of the period, the daemon returns from the long ttl to the usual one.
func TestJobIsNotAtRiskAfterItsLongTTL(t *testing.T) {
	p, l, finish := openPuppetJob(t)
	p.notify("renewed", 3*time.Hour)
	p.notify("renewed", 10*time.Minute)
	p.notify("wanted", 0)
	await(t, l.Wanted()) // the client has read the renewals
	if left := l.TimeUntilWarning(); left <= 0 {
		t.Errorf("the warning is due in %v", left)
	}
	must(t, finish(0, `"result":{}`))
}
