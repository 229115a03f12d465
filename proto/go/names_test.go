// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Errors and locks name their keys, and a nested lock is reported as such.

package rlock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"rlock"
)

// mustName checks the end of the error's text, and the key in its data.
func mustName(t *testing.T, err error, key, ending string) {
	t.Helper()
	var failure *rlock.Error
	if !errors.As(err, &failure) || failure.Data["key"] != key {
		t.Fatalf("the data of %#v lacks the key %q", err, key)
	}
	if !strings.HasSuffix(err.Error(), ending) || strings.Count(err.Error(), " [key") != 1 {
		t.Fatalf("%v does not end with%s", err, ending)
	}
}

func TestErrorsNameTheKey(t *testing.T) {
	const ending = ` [key "k"]`
	c := open(t)
	l := acquire(t, c, "k", nil)
	_, err := c.Acquire(ctx, "k", &rlock.Options{NoWait: true})
	mustName(t, err, "k", ending)
	_, err = c.Acquire(ctx, "a", &rlock.Options{NoWait: true, Keys: []string{"k"}})
	mustName(t, err, "k", ` [keys "a", "k"]`)
	if err := missDeadline(t, c, "k"); strings.Count(err.Error(), `"k"`) != 1 {
		t.Fatal(err)
	}
	mustName(t, l.SetNote(ctx, strings.Repeat("x", 1000)), "k", ending)
	mustName(t, c.Call(ctx, "unlock", map[string]any{"key": "k", "token": "t"}, nil), "k", ending)
	for _, keys := range []any{[]string{"a", "b"}, []any{"a", "b"}} {
		err = c.Call(ctx, "lock", map[string]any{"keys": keys, "ttl_ms": 1}, nil)
		mustName(t, err, "a", ` [keys "a", "b"]`)
	}
	_, err = c.TryLock(ctx, "k", time.Nanosecond)
	mustName(t, err, "k", ending)
	_, err = c.Lock(ctx, "k", time.Nanosecond, retries(1), long)
	mustName(t, err, "k", ending)
	must(t, l.Unlock(ctx))
	mustName(t, l.Unlock(ctx), "k", ending)
	mustName(t, l.Refresh(ctx), "k", ending)

	// These errors have one value for all keys inside the package.
	must(t, c.Close())
	for _, key := range []string{"a", "b"} {
		_, err = c.Acquire(ctx, key, nil)
		mustName(t, err, key, fmt.Sprintf(" [key %q]", key))
	}
	if err := c.Call(ctx, "ping", nil, nil); strings.Contains(err.Error(), "[key") {
		t.Fatal(err)
	}
}

func TestLossNamesTheKey(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "first", &rlock.Options{Keys: []string{"second"}})
	forceUnlock(t, c, "second")
	await(t, l.Context().Done())
	mustName(t, l.Unlock(ctx), "second", `forced [keys "first", "second"]`)

	err := c.Do(ctx, "third", func(ctx context.Context, _ *rlock.Lock) error {
		forceUnlock(t, c, "third")
		await(t, ctx.Done())
		return ctx.Err()
	})
	mustName(t, err, "third", ` [key "third"]`)
	mustSay(t, err, "the work returned: context canceled")
}

func TestHowKeysAreNamed(t *testing.T) {
	c := open(t)
	for ending, keys := range map[string][]string{
		` [key "grüß <\"x\">\n\u001b"]`:               {"grüß <\"x\">\n\x1b"},
		` [keys "a", "b", "c", "d", "e"]`:             {"a", "b", "c", "d", "e"},
		` [keys "a", "b", "c", "d", "e", and 2 more]`: {"a", "b", "c", "d", "e", "f", "g"},
	} {
		_, err := c.Acquire(ctx, keys[0], &rlock.Options{Keys: keys[1:], TTL: time.Nanosecond})
		mustName(t, err, keys[0], ending)
	}
}

func TestLockPrintsItsKeysAndState(t *testing.T) {
	mustPrint := func(l *rlock.Lock, text string) {
		t.Helper()
		if printed := fmt.Sprintf("%+v", l); printed != text {
			t.Fatalf("%s, and not %s", printed, text)
		}
	}
	c := open(t)
	l := acquire(t, c, "k", nil)
	mustPrint(l, fmt.Sprintf(`rlock.Lock [key "k"]: held with fencing token %d`, l.Fence()))
	must(t, l.Unlock(ctx))
	mustPrint(l, `rlock.Lock [key "k"]: released`)

	l = acquire(t, c, "x", &rlock.Options{Keys: []string{"y"}})
	forceUnlock(t, c, "y")
	await(t, l.Context().Done())
	mustPrint(l, `rlock.Lock [keys "x", "y"]: lost (forced)`)
	mustBe(t, l.Unlock(ctx), rlock.ErrLost)
	mustPrint(l, `rlock.Lock [keys "x", "y"]: lost (forced)`)

	mustPrint(nil, "rlock.Lock: not acquired")
	mustPrint(&rlock.Lock{}, "rlock.Lock: not acquired")
}

// acquireSoon is Acquire for a context without a deadline. It fails the test if the call hangs.
func acquireSoon(ctx context.Context, t *testing.T, c *rlock.Client, key string,
	options *rlock.Options) error {
	t.Helper()
	result := make(chan error, 1)
	go func() {
		_, err := c.Acquire(ctx, key, options)
		result <- err
	}()
	return receive(t, result)
}

func TestNestedLockFailsInsteadOfHanging(t *testing.T) {
	c, second := open(t), open(t)
	must(t, c.Do(ctx, "k", func(ctx context.Context, l *rlock.Lock) error {
		return c.Do(ctx, "inner", func(ctx context.Context, _ *rlock.Lock) error {
			for _, err := range []error{
				acquireSoon(ctx, t, c, "k", nil),
				acquireSoon(ctx, t, second, "k", &rlock.Options{Shared: true}),
				acquireSoon(l.Context(), t, c, "k", nil),
			} {
				mustSay(t, err, "nested")
				mustName(t, err, "k", ` [key "k"]`)
				mustMatchOnly(t, err, nil)
			}
			err := acquireSoon(ctx, t, c, "a", &rlock.Options{Keys: []string{"k"}})
			mustName(t, err, "k", ` [keys "a", "k"]`)
			mustBe(t, acquireSoon(ctx, t, c, "k", &rlock.Options{NoWait: true}), rlock.ErrHeld)
			return nil
		})
	}))

	for key, options := range map[string]*rlock.Options{"r": {Shared: true}, "s": {Limit: 2}} {
		outer := acquire(t, c, key, options).Context()
		must(t, acquireSoon(outer, t, c, key, options))
		mustSay(t, acquireSoon(outer, t, c, key, nil), "nested")
	}

	all := &rlock.Options{Limit: 2, Permits: 2}
	outer := acquire(t, c, "all", all).Context()
	mustSay(t, acquireSoon(outer, t, c, "all", all), "nested")
	if text := fmt.Sprint(outer); text != "context.Background.WithCancel" {
		t.Error(text)
	}
}

// bag is a context that cannot be hashed, and that hashes the keys of its values.
type bag struct {
	context.Context
	values map[any]any
}

func (b bag) Value(key any) any { return b.values[key] }

func TestAnyContextCanAcquire(t *testing.T) {
	acquired, err := open(t).Acquire(bag{context.Background(), map[any]any{"a": 1}}, "k", nil)
	must(t, err)
	must(t, acquired.Unlock(ctx))
}

func TestTimeoutSaysThatTheClientHoldsTheKey(t *testing.T) {
	c := open(t)
	must(t, c.Do(ctx, "k", func(ctx context.Context, _ *rlock.Lock) error {
		mustSay(t, missDeadline(t, c, "k"), "this client itself")
		if err := missDeadline(t, open(t), "k"); strings.Contains(err.Error(), "itself") {
			t.Fatal(err)
		}
		eventually(t, "the daemon reports a cause", func() bool {
			short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
			defer cancel()
			_, err := c.Acquire(short, "k", nil)
			mustBe(t, err, context.DeadlineExceeded)
			return errors.Is(err, rlock.ErrHeld) && strings.Contains(err.Error(), "is nested")
		})
		return nil
	}))
}

// detached has only the values of its parent, like the result of context.WithoutCancel.
type detached struct {
	context.Context
	values context.Context
}

func (d detached) Value(key any) any { return d.values.Value(key) }

// Work that is started under a lock, and is meant to outlast it, can wait for the same key.
func TestWorkThatOutlastsALockIsNotNested(t *testing.T) {
	c := open(t)
	results := make(chan error, 3)
	followUp := func(ctx context.Context, _ *rlock.Lock) error {
		return c.Do(ctx, "k", func(context.Context, *rlock.Lock) error { return nil })
	}
	must(t, c.Do(ctx, "k", func(inner context.Context, _ *rlock.Lock) error {
		background := detached{context.Background(), inner}
		go func() { results <- followUp(background, nil) }()
		go func() { results <- c.Do(background, "other", followUp) }()
		go func() {
			cancellable, cancel := context.WithCancel(background)
			defer cancel()
			results <- followUp(cancellable, nil)
		}()
		eventually(t, "all wait or one has failed", func() bool {
			return len(results) > 0 || stat(t, c, "claims_waiting") == 3
		})
		return nil
	}))
	for i := 0; i < cap(results); i++ {
		must(t, receive(t, results))
	}
}
