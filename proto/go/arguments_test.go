// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// These tests check that each argument of the module reaches the daemon, or is obeyed.
// tests/lint/arguments.py reads optionRows and the lines that begin with "Effect of".

package rlock_test

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net"
	"os"
	"reflect"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rlock"
)

type sentParams = map[string]any

const firstID = 1 // of a client's first request

// wiretap is a socket that passes everything on to the daemon, and records each request before.
type wiretap struct {
	mu       sync.Mutex
	requests map[string][]sentParams // by method

	delay      sync.Mutex  // holds back the daemon's messages while it is locked
	isDelaying atomic.Bool // a message is held back
}

// Effect of NewClient(socket)
func openTapped(t *testing.T) (*rlock.Client, *wiretap) {
	tap := &wiretap{requests: map[string][]sentParams{}}
	return openMock(t, tap.serve), tap
}

func (tap *wiretap) serve(client net.Conn) {
	daemon, err := net.Dial("unix", os.Getenv("RLOCK_SOCKET"))
	if err != nil {
		return
	}
	defer daemon.Close()
	go func() {
		_, _ = io.Copy(delayedWriter{client, tap}, daemon)
		client.Close()
	}()
	for lines := bufio.NewScanner(client); lines.Scan(); {
		var request struct {
			Method string
			Params sentParams
		}
		_ = json.Unmarshal(lines.Bytes(), &request)
		tap.mu.Lock()
		tap.requests[request.Method] = append(tap.requests[request.Method], request.Params)
		tap.mu.Unlock()
		_, _ = io.WriteString(daemon, lines.Text()+"\n")
	}
}

type delayedWriter struct {
	client io.Writer
	tap    *wiretap
}

func (w delayedWriter) Write(data []byte) (int, error) {
	if !w.tap.delay.TryLock() {
		w.tap.isDelaying.Store(true)
		w.tap.delay.Lock()
	}
	w.tap.delay.Unlock()
	return w.client.Write(data)
}

// take returns the parameters of the requests with this method, and forgets them.
func (tap *wiretap) take(method string) []sentParams {
	tap.mu.Lock()
	defer tap.mu.Unlock()
	sent := tap.requests[method]
	delete(tap.requests, method)
	return sent
}

func (tap *wiretap) await(t *testing.T, method string, n int) {
	t.Helper()
	for end := time.Now().Add(long); n > 0; time.Sleep(time.Millisecond) {
		n -= len(tap.take(method))
		if time.Now().After(end) {
			t.Fatalf("%d more requests for %s were expected", n, method)
		}
	}
}

// expect compares all requests with this method since the last call.
func (tap *wiretap) expect(t *testing.T, method string, wanted ...sentParams) {
	t.Helper()
	text, err := json.Marshal(wanted) // so that numbers have the type of those that were read
	must(t, err)
	var normal []sentParams
	must(t, json.Unmarshal(text, &normal))
	if sent := tap.take(method); !reflect.DeepEqual(sent, normal) {
		t.Fatalf("%s: sent %v, and not %s", method, sent, text)
	}
}

// Options of a lock, and how they change the request.
var optionRows = []struct {
	options rlock.Options
	params  sentParams
}{
	{rlock.Options{}, nil},
	{rlock.Options{TTL: 20500 * time.Millisecond}, sentParams{"ttl_ms": 20500}},
	{rlock.Options{NoWait: true}, sentParams{"wait_ms": 0}},
	{rlock.Options{Shared: true}, sentParams{"mode": "shared"}},
	{rlock.Options{Limit: 3}, sentParams{"limit": 3}},
	{rlock.Options{Permits: 2, Limit: 3}, sentParams{"permits": 2, "limit": 3}},
	{rlock.Options{AtLeast: 2 * time.Millisecond}, sentParams{"at_least_ms": 2}},
	{rlock.Options{MaxHold: 10 * time.Minute}, sentParams{"max_hold_ms": 600000}},
	{rlock.Options{Note: "busy"}, sentParams{"note": "busy"}},
	{rlock.Options{Wanted: true}, sentParams{"wanted": true}},
	{rlock.Options{FailFast: true}, sentParams{"fail_fast": true}},
}

// Effect of Client.Acquire(key, options)
func TestArgumentsOfAcquire(t *testing.T) {
	c, tap := openTapped(t)
	for i, row := range optionRows {
		key := "option" + strconv.Itoa(i)
		wanted := sentParams{"key": key, "wait_ms": nil, "auto_refresh": true}
		for name, value := range row.params {
			wanted[name] = value
		}
		must(t, acquire(t, c, key, &optionRows[i].options).Unlock(ctx))
		tap.expect(t, "lock", wanted)
	}
}

func TestDeadlineReachesTheDaemon(t *testing.T) {
	c, tap := openTapped(t)
	const century = 100 * 365 * 24 * time.Hour // beyond the protocol's limit
	for _, left := range []time.Duration{time.Hour, century} {
		limited, cancel := context.WithTimeout(ctx, left)
		l, err := c.Acquire(limited, "limited", nil)
		cancel()
		must(t, err)
		must(t, l.Unlock(ctx))
	}
	sent := tap.take("lock")
	waitMS, _ := sent[0]["wait_ms"].(float64)
	if waitMS < 3e6 || waitMS > 3.6e6 || sent[1]["wait_ms"] != nil {
		t.Fatalf("sent %v", sent)
	}
}

// Effect of Options(Keys)
// Effect of Lock.SetNote(note)
// Effect of Lock.Rest(atLeast)
func TestArgumentsOfALock(t *testing.T) {
	c, tap := openTapped(t)
	l := acquire(t, c, "first", &rlock.Options{Keys: []string{"second"}})
	tap.expect(t, "lock",
		sentParams{"keys": []string{"first", "second"}, "wait_ms": nil, "auto_refresh": true})
	must(t, l.SetNote(ctx, "later"))
	tap.expect(t, "refresh", sentParams{"lock": firstID, "note": "later"})
	l.Rest(2 * time.Millisecond)
	must(t, l.Unlock(ctx))
	tap.expect(t, "unlock", sentParams{"lock": firstID, "at_least_ms": 2})
}

// Effect of Client.Do(ctx, key, work)
func TestArgumentsOfDo(t *testing.T) {
	c, tap := openTapped(t)
	cancellable, cancel := context.WithCancel(ctx)
	defer cancel()
	err := c.Do(cancellable, "done", func(ctx context.Context, l *rlock.Lock) error {
		cancel()
		await(t, ctx.Done())
		if !l.Valid() {
			t.Error("the lock has ended before the work")
		}
		return ctx.Err()
	})
	mustEqual(t, err, context.Canceled)
	tap.expect(t, "lock", sentParams{"key": "done", "wait_ms": nil, "auto_refresh": true})
	tap.expect(t, "unlock", sentParams{"lock": firstID})
}

// Effect of Client.DoWithOptions(ctx, key, options, work)
func TestArgumentsOfDoWithOptions(t *testing.T) {
	c, tap := openTapped(t)
	parent, cancel := context.WithCancel(ctx)
	defer cancel()
	options := &rlock.Options{MaxHold: time.Hour}
	err := c.DoWithOptions(parent, "k", options, func(ctx context.Context, _ *rlock.Lock) error {
		cancel()
		return ctx.Err()
	})
	mustEqual(t, err, context.Canceled)
	tap.expect(t, "lock",
		sentParams{"key": "k", "wait_ms": nil, "auto_refresh": true, "max_hold_ms": 3600000})
	tap.expect(t, "unlock", sentParams{"lock": firstID})
}

// Effect of Client.RunJob(ctx, key, options, work)
// Effect of JobOptions(OncePer, Overdue, OnSuccess, TTL, MaxHold, Note)
func TestArgumentsOfRunJob(t *testing.T) {
	c, tap := openTapped(t)
	check := func(timeout, wait time.Duration, options rlock.JobOptions, wanted string) {
		t.Helper()
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, err := c.RunJob(limited, "job", options, succeed)
		must(t, err)
		sent := tap.take("lock")[0]
		sentWait := time.Duration(sent["wait_ms"].(float64)) * time.Millisecond
		delete(sent, "wait_ms")
		delete(sent["job"].(map[string]any), "tick") // see job_test.go
		text, err := json.Marshal(sent)
		must(t, err)
		if string(text) != wanted || sentWait > wait || sentWait < wait-time.Since(began) {
			t.Fatalf("sent %s with a wait of %v", text, sentWait)
		}
	}
	check(time.Hour, 3*time.Minute, daily,
		`{"auto_refresh":true,"job":{"once_per_ms":86400000},"key":"job"}`)
	all := rlock.JobOptions{OncePer: 7 * day, Overdue: 8 * day, OnSuccess: true,
		TTL: time.Minute, MaxHold: time.Hour, Note: "busy"}
	check(long, long, all, `{"auto_refresh":true,`+
		`"job":{"on_success":true,"once_per_ms":604800000,"overdue_ms":691200000},`+
		`"key":"job","max_hold_ms":3600000,"note":"busy","ttl_ms":60000}`)
}

// Effect of Client.Call(method, params, result)
func TestArgumentsOfCall(t *testing.T) {
	c, tap := openTapped(t)
	var result struct{ Key string }
	must(t, c.Call(ctx, "inspect", sentParams{"key": "a", "limit": 1}, &result))
	tap.expect(t, "inspect", sentParams{"key": "a", "limit": 1})
	if result.Key != "a" {
		t.Fatalf("the result is %v", result)
	}
}

// Effect of Client.IsHeld(key)
func TestArgumentsOfIsHeld(t *testing.T) {
	c, _ := openTapped(t)
	acquire(t, c, "running", nil)
	for key, expected := range map[string]bool{"running": true, "idle": false} {
		isHeld, err := c.IsHeld(ctx, key)
		must(t, err)
		if isHeld != expected {
			t.Fatalf("IsHeld(%q) is %v", key, isHeld)
		}
	}
}

// Effect of Client.TryLock(key, expiration)
func TestArgumentsOfTryLock(t *testing.T) {
	c, tap := openTapped(t)
	l, err := c.TryLock(ctx, "tried", 90*time.Second)
	must(t, err)
	must(t, l.Unlock(ctx))
	tap.expect(t, "lock", sentParams{
		"key": "tried", "wait_ms": 0, "ttl_ms": 90000, "lifetime_ms": 90000, "auto_refresh": false})
}

// A busy key gets two requests: the first attempt, and the place in the queue.
//
// Effect of Client.Lock(key, expiration, retry, timeout)
// Effect of Client.SingleflightLock(key, expiration, retry, timeout)
func TestArgumentsOfLock(t *testing.T) {
	c, tap := openTapped(t)
	acquire(t, c, "busy", nil)
	tap.take("lock")
	request := func(waitMS any) sentParams {
		return sentParams{"key": "busy", "wait_ms": waitMS, "ttl_ms": 90000, "lifetime_ms": 90000,
			"attempt_timeout_ms": 70000, "auto_refresh": false}
	}
	for _, lock := range []func(context.Context, string, time.Duration, rlock.RetryStrategy,
		time.Duration) (*rlock.Lock, error){c.Lock, c.SingleflightLock} {
		retry := &retryAfterQueueing{tap: tap}
		_, err := lock(ctx, "busy", 90*time.Second, retry, 70*time.Second)
		mustBe(t, err, rlock.ErrFailedToPreemptLock)
		tap.expect(t, "lock", request(0), request(nil))
	}
}

// retryAfterQueueing allows attempts until the request for the queue was sent.
type retryAfterQueueing struct{ tap *wiretap }

func (r *retryAfterQueueing) Next() (time.Duration, bool) {
	r.tap.mu.Lock()
	defer r.tap.mu.Unlock()
	return time.Millisecond, len(r.tap.requests["lock"]) < 2
}

// Effect of FixIntervalRetry(Interval, Max)
func TestArgumentsOfFixIntervalRetry(t *testing.T) {
	retry := &rlock.FixIntervalRetry{Interval: 7 * time.Second, Max: 2}
	for _, wanted := range []bool{true, true, false} {
		if pause, ok := retry.Next(); ok != wanted || (ok && pause != retry.Interval) {
			t.Fatal(pause, ok)
		}
	}
}

// Effect of Lock.AutoRefresh(interval, timeout)
func TestArgumentsOfAutoRefresh(t *testing.T) {
	c, tap := openTapped(t)
	rare := acquire(t, c, "rare", &rlock.Options{TTL: time.Hour})
	often := acquire(t, c, "often", &rlock.Options{TTL: time.Hour})
	ended := make(chan error, 2)
	stage(t, "pause")
	// Without replies, only the timeout lets another refresh follow the first one.
	go func() { ended <- rare.AutoRefresh(time.Hour, time.Millisecond) }()
	go func() { ended <- often.AutoRefresh(time.Millisecond, 2*time.Millisecond) }()
	counts := map[string]int{}
	for end := time.Now().Add(long); counts["often"] < 100 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
		for _, params := range tap.take("refresh") {
			if params["lock"] == float64(firstID) {
				counts["rare"]++
			} else {
				counts["often"]++
			}
		}
	}
	stage(t, "continue")
	for _, l := range []*rlock.Lock{rare, often} {
		must(t, l.Unlock(ctx))
		must(t, <-ended)
	}
	if counts["often"] < 100 || counts["rare"] > 0 {
		t.Fatalf("refreshes: %v", counts)
	}
}

// Each call waits for a daemon that does not reply, until its context is cancelled.
//
// Effect of Client.Acquire(ctx)
// Effect of Client.TryLock(ctx)
// Effect of Client.Lock(ctx)
// Effect of Client.SingleflightLock(ctx)
// Effect of Client.Call(ctx)
// Effect of Client.IsHeld(ctx)
// Effect of Lock.Refresh(ctx)
// Effect of Lock.SetNote(ctx)
// Effect of Lock.Unlock(ctx)
func TestArgumentsThatAreContexts(t *testing.T) {
	c, tap := openTapped(t)
	l := acquire(t, c, "held", &rlock.Options{TTL: time.Hour})
	tap.take("lock")
	errorOf := func(_ *rlock.Lock, err error) error { return err }
	calls := []struct {
		method string
		call   func(context.Context) error
	}{
		{"lock", func(ctx context.Context) error { return errorOf(c.Acquire(ctx, "a", nil)) }},
		{"lock", func(ctx context.Context) error { return errorOf(c.TryLock(ctx, "b", long)) }},
		{"lock", func(ctx context.Context) error {
			return errorOf(c.Lock(ctx, "c", long, retries(1), long))
		}},
		{"lock", func(ctx context.Context) error {
			return errorOf(c.SingleflightLock(ctx, "d", long, retries(1), long))
		}},
		{"stats", func(ctx context.Context) error { return c.Call(ctx, "stats", nil, nil) }},
		{"watch", func(ctx context.Context) error {
			_, err := c.IsHeld(ctx, "held")
			return err
		}},
		{"refresh", l.Refresh},
		{"refresh", func(ctx context.Context) error { return l.SetNote(ctx, "later") }},
		{"unlock", l.Unlock},
	}
	stage(t, "pause")
	defer stage(t, "continue")
	for _, each := range calls {
		cancellable, cancel := context.WithCancel(ctx)
		var err error
		done := make(chan struct{})
		go func(call func(context.Context) error) {
			err = call(cancellable)
			close(done)
		}(each.call)
		tap.await(t, each.method, 1)
		cancel()
		await(t, done)
		mustBe(t, err, context.Canceled)
	}
}
