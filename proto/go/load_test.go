// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rlock"
)

func awaitGroup(t *testing.T, group *sync.WaitGroup) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		group.Wait()
		close(done)
	}()
	await(t, done)
}

func TestLongQueue(t *testing.T) {
	const n = 10000
	c := open(t)
	first := acquire(t, c, "k", nil)
	connections := stat(t, c, "connections")
	var group sync.WaitGroup
	served := 0 // the lock guards it
	for i := 0; i < n; i++ {
		queued := &waitedFor{Context: ctx, began: make(chan struct{})}
		group.Add(1)
		go func(place int) {
			defer group.Done()
			l, err := c.Acquire(queued, "k", nil)
			if err == nil {
				if served != place {
					t.Errorf("request %d was served in place %d", place, served)
				}
				served++
				err = l.Unlock(ctx)
			}
			if err != nil {
				t.Error(err)
			}
		}(i)
		await(t, queued.began)
	}
	awaitWaiters(t, c, n)
	if more := stat(t, c, "connections") - connections; more > 0 {
		t.Errorf("the queue needs %d more connections", more)
	}
	must(t, acquire(t, c, "other", nil).Unlock(ctx))
	must(t, first.Unlock(ctx))
	must(t, acquire(t, c, "other", nil).Unlock(ctx))
	awaitGroup(t, &group)
}

// contender acquires random keys with contexts that end at random moments.
type contender struct {
	client  *rlock.Client
	random  *rand.Rand
	holders *[3]atomic.Int32 // for each key
	grants  *atomic.Int32
}

func (c *contender) turn() error {
	moment := time.Duration(c.random.Intn(3000)) * time.Microsecond
	limit := long
	if c.random.Intn(3) == 0 {
		limit = moment
	}
	short, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if c.random.Intn(3) == 0 {
		time.AfterFunc(moment, cancel)
	}
	key, hold := c.random.Intn(len(c.holders)), time.Duration(c.random.Intn(500))*time.Microsecond

	l, err := c.client.Acquire(short, fmt.Sprint("contended", key), nil)
	if err != nil {
		if errors.Is(err, context.Canceled) || (limit != long && errors.Is(err, short.Err())) {
			return nil
		}
		return err
	}
	c.grants.Add(1)
	if c.holders[key].Add(1) != 1 {
		return errors.New("two goroutines hold the lock")
	}
	time.Sleep(hold)
	c.holders[key].Add(-1)
	if err := l.Unlock(short); err != nil && err != short.Err() {
		return err
	}
	return nil
}

func TestCancellationsAndRestarts(t *testing.T) {
	const seed = 1
	clients := []*rlock.Client{open(t), open(t)}
	var holders [3]atomic.Int32
	var grants atomic.Int32
	var isOver atomic.Bool
	var group sync.WaitGroup
	defer group.Wait()
	defer isOver.Store(true)
	for i := 0; i < 12; i++ {
		c := contender{clients[i%2], rand.New(rand.NewSource(seed + int64(i))), &holders, &grants}
		group.Add(1)
		go func() {
			defer group.Done()
			for !isOver.Load() {
				if err := c.turn(); err != nil {
					t.Error(err)
					return
				}
			}
		}()
	}
	random := rand.New(rand.NewSource(seed))
	for i := 0; i < 100; i++ {
		// Some restarts hit a client that is still reconnecting, and the others one that works.
		target := grants.Load() + random.Int31n(10)
		eventually(t, "locks are granted", func() bool { return grants.Load() >= target })
		if i%10 == 9 {
			stage(t, "end", "start")
		} else {
			stage(t, "kill", "start")
		}
	}
	isOver.Store(true)
	awaitGroup(t, &group)

	// The clients are still open, so a forgotten lock would keep its key for ever.
	awaitWaiters(t, clients[0], 0)
	eventually(t, "no lock is left", func() bool { return stat(t, clients[0], "leases_held") == 0 })
}

func TestDroppedClients(t *testing.T) {
	witness := open(t)
	connections, goroutines := stat(t, witness, "connections"), runtime.NumGoroutine()
	kept := acquire(t, rlock.NewClient(""), "kept", nil)
	must(t, rlock.NewClient("").Call(ctx, "lock", map[string]any{"key": "raw"}, nil))
	for i := 0; i < 100; i++ {
		must(t, acquire(t, rlock.NewClient(""), "k", nil).Unlock(ctx))
	}
	awaitClients := func(n int) {
		t.Helper()
		eventually(t, fmt.Sprint(n, " clients are left"), func() bool {
			runtime.GC()
			return stat(t, witness, "connections") <= connections+n &&
				runtime.NumGoroutine() <= goroutines+n
		})
	}
	awaitClients(2)

	// Dropped clients keep their locks.
	must(t, kept.Unlock(ctx))
	awaitClients(1)
	_, err := witness.TryLock(ctx, "raw", long)
	mustEqual(t, err, rlock.ErrFailedToPreemptLock)
}
