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
	"path/filepath"
	"reflect"
	"sort"
	"strconv"
	"sync"
	"testing"
	"time"

	"rlock"
)

type sentParams = map[string]any

// wiretap is a socket that passes everything on to the daemon, and records each request before.
type wiretap struct {
	mu       sync.Mutex
	requests map[string][]sentParams // by method
}

// Effect of NewClient(socket)
func openTapped(t *testing.T) (*rlock.Client, *wiretap) {
	directory, err := os.MkdirTemp("", "rlock-") // that of t.TempDir is too long for a socket
	must(t, err)
	path := filepath.Join(directory, "socket")
	listener, err := net.Listen("unix", path)
	must(t, err)
	tap := &wiretap{requests: map[string][]sentParams{}}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go tap.serve(client)
		}
	}()
	c := rlock.NewClient(rlock.Socket(path))
	t.Cleanup(func() {
		must(t, c.Close())
		must(t, listener.Close())
		must(t, os.RemoveAll(directory))
	})
	return c, tap
}

func (tap *wiretap) serve(client net.Conn) {
	defer client.Close()
	daemon, err := net.Dial("unix", os.Getenv("RLOCK_SOCKET"))
	if err != nil {
		return
	}
	defer daemon.Close()
	go func() {
		_, _ = io.Copy(client, daemon)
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
	// The keys of one lock are released in any order.
	sent := tap.take(method)
	sort.SliceStable(sent, func(i, j int) bool {
		a, _ := sent[i]["key"].(string)
		b, _ := sent[j]["key"].(string)
		return a < b
	})
	if !reflect.DeepEqual(sent, normal) {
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
}

// Effect of Client.Acquire(key, options)
func TestArgumentsOfAcquire(t *testing.T) {
	c, tap := openTapped(t)
	for i, row := range optionRows {
		key := "option" + strconv.Itoa(i)
		wanted := sentParams{"key": key, "wait_ms": nil, "auto_refresh": true, "renewed": true}
		for name, value := range row.params {
			wanted[name] = value
		}
		must(t, acquire(t, c, key, &optionRows[i].options).Unlock(ctx))
		tap.expect(t, "lock", wanted)
	}
}

// Effect of Options(Keys)
// Effect of Lock.SetNote(note)
// Effect of Lock.Rest(atLeast)
func TestArgumentsOfALock(t *testing.T) {
	c, tap := openTapped(t)
	l := acquire(t, c, "first", &rlock.Options{Keys: []string{"second"}})
	tap.expect(t, "lock", sentParams{
		"keys": []string{"first", "second"}, "wait_ms": nil, "auto_refresh": true, "renewed": true})
	expectForBoth := func(method, name string, value any) {
		t.Helper()
		tap.expect(t, method,
			sentParams{"key": "first", "fence": l.Fences()["first"], name: value},
			sentParams{"key": "second", "fence": l.Fences()["second"], name: value})
	}
	must(t, l.SetNote(ctx, "later"))
	expectForBoth("refresh", "note", "later")
	l.Rest(2 * time.Millisecond)
	must(t, l.Unlock(ctx))
	expectForBoth("unlock", "at_least_ms", 2)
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

// Effect of Client.TryLock(key, expiration)
func TestArgumentsOfTryLock(t *testing.T) {
	c, tap := openTapped(t)
	l, err := c.TryLock(ctx, "tried", 90*time.Second)
	must(t, err)
	must(t, l.Unlock(ctx))
	tap.expect(t, "lock",
		sentParams{"key": "tried", "wait_ms": 0, "ttl_ms": 90000, "auto_refresh": false})
}

// A busy key gets three requests: the first attempt, the place in the queue, and the last attempt.
//
// Effect of Client.Lock(key, expiration, retry, timeout)
// Effect of Client.SingleflightLock(key, expiration, retry, timeout)
func TestArgumentsOfLock(t *testing.T) {
	c, tap := openTapped(t)
	acquire(t, c, "busy", nil)
	tap.take("lock")
	request := func(waitMS any) sentParams {
		return sentParams{"key": "busy", "wait_ms": waitMS, "ttl_ms": 90000,
			"attempt_timeout_ms": 70000, "auto_refresh": false}
	}
	for _, lock := range []func(context.Context, string, time.Duration, rlock.RetryStrategy,
		time.Duration) (*rlock.Lock, error){c.Lock, c.SingleflightLock} {
		retry := &retryAfterQueueing{tap: tap}
		_, err := lock(ctx, "busy", 90*time.Second, retry, 70*time.Second)
		mustBe(t, err, rlock.ErrFailedToPreemptLock)
		tap.expect(t, "lock", request(0), request(nil), request(0))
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
	counts := map[any]int{}
	for end := time.Now().Add(long); counts["often"] < 100 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
		for _, params := range tap.take("refresh") {
			counts[params["key"]]++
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
