// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// These tests need a daemon. tests/libraries/test_go.c runs them with one, and carries out the
// requests that tests/lib/real/guest.h lists.

package rlock_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rlock"
)

const long = time.Minute // which a good run never needs

var ctx = context.Background()

func open(t *testing.T) *rlock.Client {
	c := rlock.NewClient("")
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustBe(t *testing.T, err, wanted error) {
	t.Helper()
	if !errors.Is(err, wanted) {
		t.Fatalf("%v, and not %v", err, wanted)
	}
}

func mustEqual(t *testing.T, err, wanted error) {
	t.Helper()
	if err != wanted {
		t.Fatalf("%#v is not the value %#v", err, wanted)
	}
}

func acquire(t *testing.T, c *rlock.Client, key string, options *rlock.Options) *rlock.Lock {
	t.Helper()
	l, err := c.Acquire(ctx, key, options)
	must(t, err)
	return l
}

func receive[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	timer := time.NewTimer(long)
	defer timer.Stop()
	select {
	case value = <-c:
	case <-timer.C:
		t.Fatal("timed out waiting for a channel")
	}
	return value
}

func await(t *testing.T, done <-chan struct{}) {
	t.Helper()
	receive(t, done)
}

func stat(t *testing.T, c *rlock.Client, name string) int {
	t.Helper()
	var stats map[string]int
	must(t, c.Call(ctx, "stats", nil, &stats))
	value, ok := stats[name]
	if !ok {
		t.Fatalf("the daemon has no number %q", name)
	}
	return value
}

// eventually polls for a condition that no event announces.
func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for end := time.Now().Add(long); !condition(); time.Sleep(100 * time.Microsecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func awaitWaiters(t *testing.T, c *rlock.Client, n int) {
	t.Helper()
	eventually(t, fmt.Sprint(n, " requests wait"), func() bool {
		return stat(t, c, "claims_waiting") == n
	})
}

// redis sends a command past the daemon.
func redis(t *testing.T, words ...string) string {
	t.Helper()
	connection, err := net.Dial("unix", os.Getenv("REDIS_SOCKET"))
	must(t, err)
	defer connection.Close()
	// If Redis restricts the daemon, this user still has all rights; else it is unknown.
	fmt.Fprintf(connection, "AUTH probe any\r\n%s\r\n", strings.Join(words, " "))
	replies := bufio.NewReader(connection)
	_, err = replies.ReadString('\n')
	must(t, err)
	reply, err := replies.ReadString('\n')
	must(t, err)
	return strings.TrimSpace(reply)
}

var answers = bufio.NewReader(os.Stdin)

func stage(t *testing.T, wishes ...string) {
	t.Helper()
	for _, wish := range wishes {
		fmt.Printf("\nstage: %s\n", wish)
		if answer, err := answers.ReadString('\n'); answer != "done\n" {
			t.Fatal(answer, err)
		}
	}
}

func retries(n int) rlock.RetryStrategy {
	return &rlock.FixIntervalRetry{Interval: 10 * time.Millisecond, Max: n}
}

// ---- as in redis-lock ----

func TestTryLock(t *testing.T) {
	c := open(t)
	l, err := c.TryLock(ctx, "k", time.Minute)
	must(t, err)
	_, err = c.TryLock(ctx, "k", time.Minute)
	mustEqual(t, err, rlock.ErrFailedToPreemptLock)
	must(t, l.Unlock(ctx))
	mustEqual(t, l.Unlock(ctx), rlock.ErrLockNotHold)
	mustEqual(t, l.Refresh(ctx), rlock.ErrLockNotHold)
}

func TestUnlockOfAShortLockReportsALoss(t *testing.T) {
	c := open(t)
	for _, command := range [][]string{{"DEL", "deleted"}, {"SET", "overwritten", "foreign"}} {
		l, err := c.Lock(ctx, command[1], time.Hour, retries(0), long)
		must(t, err)
		redis(t, command...)
		mustEqual(t, l.Unlock(ctx), rlock.ErrLockNotHold)
	}
}

func TestRetriesAreUsedUp(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", nil)
	defer l.Unlock(ctx)
	for _, n := range []int{0, 3} {
		retry := &rlock.FixIntervalRetry{Interval: 10 * time.Millisecond, Max: n}
		began := time.Now()
		_, err := c.Lock(ctx, "k", time.Minute, retry, long)
		mustEqual(t, err, rlock.ErrFailedToPreemptLock)
		if time.Since(began) < time.Duration(n)*retry.Interval {
			t.Fatal("it did not wait")
		}
		if _, ok := retry.Next(); ok {
			t.Fatal("there was another retry")
		}
	}
}

// The attempts can run out while the daemon is asking Redis.
func TestRetriesAreUsedUpAtOnce(t *testing.T) {
	c := open(t)
	redis(t, "SET", "foreign", "x", "PX", "600000")
	defer redis(t, "DEL", "foreign")
	for i := 0; i < 50; i++ {
		retry := &rlock.FixIntervalRetry{Interval: time.Duration(i) * time.Microsecond, Max: 1}
		_, err := c.Lock(ctx, "foreign", time.Minute, retry, long)
		mustEqual(t, err, rlock.ErrFailedToPreemptLock)
	}
}

func TestLockIsGrantedWhenItIsFree(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", &rlock.Options{Wanted: true})
	go func() {
		<-l.Wanted()
		l.Unlock(ctx)
	}()
	retry := &rlock.FixIntervalRetry{Interval: long, Max: 1}
	next, err := c.Lock(ctx, "k", time.Minute, retry, long)
	must(t, err)
	must(t, next.Unlock(ctx))
}

func TestTimeIsOver(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", nil)
	defer l.Unlock(ctx)
	short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
	defer cancel()
	_, err := c.Lock(short, "k", time.Minute, retries(1<<30), long)
	mustEqual(t, err, context.DeadlineExceeded)
	_, err = c.SingleflightLock(short, "k", time.Minute, retries(1<<30), long)
	mustEqual(t, err, context.DeadlineExceeded)
	_, err = c.Acquire(short, "k", nil)
	mustBe(t, err, context.DeadlineExceeded)
}

func TestLockEndsByItself(t *testing.T) {
	c := open(t)
	l, err := c.Lock(ctx, "k", 100*time.Millisecond, retries(1<<30), long)
	must(t, err)
	await(t, l.Context().Done())
	mustEqual(t, l.Refresh(ctx), rlock.ErrLockNotHold)
	mustEqual(t, l.Unlock(ctx), rlock.ErrLockNotHold)
}

// panicsLater is a strategy whose second answer is a panic.
type panicsLater struct{ isLater bool }

func (r *panicsLater) Next() (time.Duration, bool) {
	if r.isLater {
		panic("no answer")
	}
	r.isLater = true
	return time.Millisecond, true
}

// A program may go on after a panic, as net/http does.
func TestStrategyPanics(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", nil)
	func() {
		defer func() { _ = recover() }()
		_, _ = c.SingleflightLock(ctx, "k", time.Minute, &panicsLater{}, long)
	}()
	must(t, l.Unlock(ctx))
	next, err := c.SingleflightLock(ctx, "k", time.Minute, retries(0), long)
	must(t, err)
	must(t, next.Unlock(ctx))
}

func TestAutoRefresh(t *testing.T) {
	c := open(t)
	l, err := c.Lock(ctx, "k", time.Minute, retries(1000), long)
	must(t, err)
	ended := make(chan error, 1)
	go func() { ended <- l.AutoRefresh(time.Millisecond, long) }()
	var stats map[string]int
	for first := -1; first < 0 || stats["renewals"] < first+3; {
		must(t, c.Call(ctx, "stats", nil, &stats))
		if first < 0 {
			first = stats["renewals"]
		}
	}
	must(t, l.Unlock(ctx))
	must(t, <-ended)

	l, err = c.Lock(ctx, "k", time.Minute, retries(1000), long)
	must(t, err)
	go func() { ended <- l.AutoRefresh(time.Millisecond, long) }()
	redis(t, "DEL", "k")
	mustEqual(t, <-ended, rlock.ErrLockNotHold)
	mustEqual(t, l.Unlock(ctx), rlock.ErrLockNotHold)
}

func TestSingleflight(t *testing.T) {
	c := open(t)
	var group sync.WaitGroup
	n, isTaken := 0, int32(0)
	for i := 0; i < 100; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			l, err := c.SingleflightLock(ctx, "k", time.Minute, retries(1<<30), long)
			if err != nil || !atomic.CompareAndSwapInt32(&isTaken, 0, 1) {
				t.Error("two hold the lock, or none: ", err)
				return
			}
			n++
			atomic.StoreInt32(&isTaken, 0)
			if err := l.Unlock(ctx); err != nil {
				t.Error(err)
			}
		}()
	}
	group.Wait()
	if n != 100 {
		t.Fatal(n)
	}
}

// ---- what the daemon adds ----

func TestOptions(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "b", &rlock.Options{Keys: []string{"a"}, Note: "reprint", TTL: time.Minute})
	if l.Fence() == 0 || l.Fence() != l.Fences()["b"] || len(l.Fences()) != 2 {
		t.Fatal(l.Fences())
	}
	var found struct{ Holder struct{ Note string } }
	must(t, c.Call(ctx, "inspect", map[string]any{"key": "a"}, &found))
	if found.Holder.Note != "reprint" {
		t.Fatal(found)
	}
	must(t, l.SetNote(ctx, "scan"))
	must(t, c.Call(ctx, "inspect", map[string]any{"key": "a"}, &found))
	if found.Holder.Note != "scan" {
		t.Fatal(found)
	}
	must(t, l.Unlock(ctx))

	shared := rlock.Options{Shared: true, NoWait: true}
	first, second := acquire(t, c, "k", &shared), acquire(t, c, "k", &shared)
	_, err := c.Acquire(ctx, "k", &rlock.Options{NoWait: true})
	mustBe(t, err, rlock.ErrFailedToPreemptLock)
	must(t, first.Unlock(ctx))
	must(t, second.Unlock(ctx))

	hourly := rlock.Options{AtLeast: time.Hour, NoWait: true}
	must(t, acquire(t, c, "hourly", &hourly).Unlock(ctx))
	_, err = c.Acquire(ctx, "hourly", &hourly)
	mustBe(t, err, rlock.ErrFailedToPreemptLock)
	for i := 0; i < 2; i++ { // the second request waits for the rest
		must(t, acquire(t, c, "often", &rlock.Options{AtLeast: 100 * time.Millisecond}).Unlock(ctx))
	}
}

func TestLoss(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", &rlock.Options{TTL: 300 * time.Millisecond})
	redis(t, "DEL", "k")
	await(t, l.Context().Done())
	if l.Valid() {
		t.Fatal("it is valid")
	}
	mustBe(t, l.Unlock(ctx), rlock.ErrLockNotHold)

	l = acquire(t, c, "k", &rlock.Options{MaxHold: 10 * time.Millisecond})
	await(t, l.Context().Done())
	acquire(t, c, "l", nil) // Close gives it back
}

func TestManyReaders(t *testing.T) {
	c := open(t)
	both := rlock.Options{Shared: true, NoWait: true, Keys: []string{"j"}}
	for i := 0; i < 300; i++ {
		acquire(t, c, "k", &both)
		acquire(t, c, "permits", &rlock.Options{Limit: 1000, NoWait: true})
	}
	acquire(t, c, "j", &rlock.Options{Shared: true})
	_, err := c.TryLock(ctx, "k", time.Minute)
	mustEqual(t, err, rlock.ErrFailedToPreemptLock)
}

func TestManyGoroutines(t *testing.T) {
	c := open(t)
	var group sync.WaitGroup
	n := 0 // the race detector sees whether the lock guards it
	for i := 0; i < 300; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			l, err := c.Acquire(ctx, "k", nil)
			if err != nil {
				t.Error(err)
				return
			}
			n++
			if err := l.Unlock(ctx); err != nil {
				t.Error(err)
			}
		}()
	}
	group.Wait()
	if n != 300 {
		t.Fatal(n)
	}
}

func TestRestart(t *testing.T) {
	c := open(t)
	for _, how := range []string{"kill", "end"} {
		l := acquire(t, c, "k", nil)
		fence := l.Fence()
		granted := make(chan *rlock.Lock)
		go func() {
			next, err := c.Acquire(ctx, "k", nil)
			if err != nil {
				t.Error(err)
			}
			granted <- next
		}()
		awaitWaiters(t, c, 1)
		stage(t, how, "start")
		must(t, l.Refresh(ctx))
		if !l.Valid() || l.Fence() != fence {
			t.Fatal("the lock is another one")
		}
		must(t, l.Unlock(ctx))
		next := <-granted
		if next.Fence() <= fence {
			t.Fatal("the fence did not grow")
		}
		must(t, next.Unlock(ctx))
	}
}

func TestLockOfCallIsWaitedFor(t *testing.T) {
	c := open(t)
	key := map[string]any{"key": "k"}
	must(t, c.Call(ctx, "lock", key, nil))
	_, err := c.TryLock(ctx, "k", time.Minute)
	mustBe(t, err, rlock.ErrFailedToPreemptLock)
	ended := make(chan error, 1)
	go func() {
		l, err := c.Acquire(ctx, "k", nil)
		if err == nil {
			err = l.Unlock(ctx)
		}
		ended <- err
	}()
	awaitWaiters(t, c, 1)
	must(t, c.Call(ctx, "unlock", key, nil))
	must(t, <-ended)
}

func TestLocksOfCallSurviveARestart(t *testing.T) {
	c := open(t)
	both := map[string]any{"keys": []string{"a", "b"}}
	must(t, c.Call(ctx, "lock", both, nil))
	var held struct{ Fence int64 }
	must(t, c.Call(ctx, "try_lock", map[string]any{"key": "k"}, &held))
	for name, wrong := range map[string]int64{"fence": held.Fence + 1, "at_least_ms": -1} {
		if c.Call(ctx, "unlock", map[string]any{"key": "k", name: wrong}, nil) == nil {
			t.Fatalf("the wrong %s was accepted", name)
		}
	}
	stage(t, "kill", "start")
	must(t, c.Call(ctx, "ping", nil, nil)) // the session is resumed
	must(t, c.Call(ctx, "unlock", both, nil))
	must(t, c.Call(ctx, "unlock", map[string]any{"key": "k", "fence": held.Fence}, nil))
}

func TestUnlockOfCallIsCarriedOutAfterARestart(t *testing.T) {
	c := open(t)
	key := map[string]any{"key": "k"}
	must(t, c.Call(ctx, "lock", key, nil))
	stage(t, "pause")
	sent := &waitedFor{Context: ctx, began: make(chan struct{})}
	ended := make(chan error)
	go func() { ended <- c.Call(sent, "unlock", key, nil) }()
	await(t, sent.began)
	stage(t, "kill", "start")
	if <-ended == nil {
		t.Fatal("there was a reply")
	}
	patience, cancel := context.WithTimeout(ctx, long)
	defer cancel()
	_, err := open(t).Acquire(patience, "k", nil)
	must(t, err)
}

// waitedFor is a context that tells when a call has begun to wait for its reply.
type waitedFor struct {
	context.Context
	began chan struct{}
	once  sync.Once
}

func (c *waitedFor) Done() <-chan struct{} {
	c.once.Do(func() { close(c.began) })
	return c.Context.Done()
}

func TestRestBeginsWhileTheDaemonIsAway(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", nil)
	l.Rest(long)
	stage(t, "kill")
	ended := make(chan error)
	go func() { ended <- l.Unlock(ctx) }()
	await(t, l.Context().Done())
	stage(t, "start")
	must(t, <-ended)
	if redis(t, "DEL", "k") != ":1" {
		t.Fatal("it does not rest")
	}
}

// A wrong call fails no other one.
func TestBadInput(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", nil)
	for _, text := range []string{"a\x00b", "\xff", ""} {
		if _, err := c.Acquire(ctx, text, nil); err == nil {
			t.Fatalf("%q was taken", text)
		}
	}
	for _, text := range []string{"a\x00b", "\xff"} {
		if err := c.Call(ctx, text, nil, nil); err == nil || errors.As(err, new(*rlock.Error)) {
			t.Fatalf("%q was sent: %v", text, err)
		}
		if err := c.Call(ctx, "inspect", map[string]any{"key": text}, nil); err == nil {
			t.Fatalf("%q was inspected", text)
		}
	}
	deep := any(nil)
	for i := 0; i < 10; i++ {
		deep = []any{deep}
	}
	for _, value := range []any{deep, "\x00", make([]int, 20000), make(chan int),
		strings.Repeat("a", 70000)} {
		if err := c.Call(ctx, "inspect", map[string]any{"key": value}, nil); err == nil {
			t.Fatalf("%.20v was sent", value)
		}
	}
	if !l.Valid() {
		t.Fatal("the lock was lost")
	}
	must(t, l.Unlock(ctx))
}

// The first request may be on its way, or the connection.
func TestCloseAtOnce(t *testing.T) {
	for i := 0; i < 50; i++ {
		c := open(t)
		go c.Acquire(ctx, "k", nil)
		time.Sleep(time.Duration(i) * 10 * time.Microsecond)
		must(t, c.Close())
	}
}

// Otherwise, such requests would reach the daemon's limit in time.
func TestCallIsWithdrawn(t *testing.T) {
	c, other := open(t), open(t)
	l := acquire(t, c, "k", nil)
	short, cancel := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- other.Call(short, "lock", map[string]any{"key": "k"}, nil) }()
	awaitWaiters(t, c, 1)
	cancel()
	mustBe(t, <-ended, context.Canceled)
	awaitWaiters(t, c, 0)
	must(t, l.Unlock(ctx))
}

// The lock may be granted at the moment when the context ends.
func TestCallIsWithdrawnTooLate(t *testing.T) {
	c, other := open(t), open(t)
	key := map[string]any{"key": "k"}
	patience, end := context.WithTimeout(ctx, long)
	defer end()
	for i := 0; i < 100; i++ {
		l, err := c.Acquire(patience, "k", nil)
		must(t, err) // the last lock was not forgotten
		short, cancel := context.WithCancel(ctx)
		ended := make(chan error)
		go func() { ended <- other.Call(short, "lock", key, nil) }()
		awaitWaiters(t, c, 1)
		go cancel()
		must(t, l.Unlock(ctx))
		if err := <-ended; err == nil {
			must(t, other.Call(ctx, "unlock", key, nil))
		} else {
			mustBe(t, err, context.Canceled)
		}
	}
}

// Only its token releases a detached lock, and the program never sees that token.
func TestDetachedLockOfAWithdrawnCall(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", nil)
	params := map[string]any{"key": "k", "detached": true, "max_hold_ms": 600000}
	short, cancel := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- c.Call(short, "lock", params, nil) }()
	awaitWaiters(t, c, 1)

	// The daemon reads the unlock that grants the lock, and only then the withdrawal.
	stage(t, "pause")
	go l.Unlock(ctx)
	await(t, l.Context().Done())
	cancel()
	mustEqual(t, receive(t, ended), context.Canceled)
	stage(t, "continue")
	patience, end := context.WithTimeout(ctx, long)
	defer end()
	_, err := c.Acquire(patience, "k", nil)
	must(t, err)
}

func TestNoDaemon(t *testing.T) {
	t.Parallel() // the client retries for five seconds
	c := rlock.NewClient(rlock.Socket(t.TempDir() + "/none"))
	defer c.Close()
	eventually(t, "a call has begun before its deadline", func() bool {
		short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		_, err := c.Acquire(short, "k", nil)
		return errors.Is(err, context.DeadlineExceeded) && errors.Is(err, rlock.ErrUnavailable)
	})
	_, err := c.Acquire(ctx, "k", nil)
	mustBe(t, err, rlock.ErrUnavailable)
	var refusal *rlock.Error
	if !errors.As(err, &refusal) || refusal.Reason != "unavailable" {
		t.Fatal(err)
	}
}

func TestOtherKeysOfAnExpiredLock(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "a", &rlock.Options{Keys: []string{"b"}, TTL: 500 * time.Millisecond})
	if err := open(t).Call(ctx, "force_unlock", map[string]any{"key": "a"}, nil); err != nil {
		mustBe(t, err, rlock.ErrLockNotHold) // on a busy machine, the lease can expire by itself
	}
	must(t, acquire(t, c, "a", nil).Unlock(ctx)) // when its lease has run out
	mustBe(t, l.Unlock(ctx), rlock.ErrLockNotHold)
	must(t, acquire(t, c, "b", nil).Unlock(ctx))
}

func TestRefusedRest(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "k", nil)
	l.Rest(8 * 24 * time.Hour)
	if l.Unlock(ctx) == nil {
		t.Fatal("the refusal was not reported")
	}
	must(t, acquire(t, c, "k", nil).Unlock(ctx))
}
