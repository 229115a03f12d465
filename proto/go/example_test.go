// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"rlock"
)

func Example() {
	client := rlock.NewClient(rlock.Socket(""))
	defer client.Close()

	charge := func(ctx context.Context, lock *rlock.Lock) error {
		fmt.Println("held:", lock.Valid())
		return ctx.Err()
	}
	if err := client.Do(context.Background(), "order/7", charge); err != nil {
		log.Fatal(err)
	}
	// Output: held: true
}

// Of four cards, two are for this job.
func ExampleClient_Acquire() {
	client := rlock.NewClient("")
	defer client.Close()
	ctx := context.Background()

	cards := rlock.Options{Limit: 4, Permits: 2, Note: "training"}
	l, err := client.Acquire(ctx, "cards", &cards)
	if err != nil {
		log.Fatal(err)
	}
	defer l.Unlock(ctx)
	fmt.Println("two cards")
	// Output: two cards
}

// A program that was written for redis-lock.
func ExampleClient_Lock() {
	c := rlock.NewClient(rlock.Socket(""))
	defer c.Close()
	ctx := context.Background()

	retry := &rlock.FixIntervalRetry{Interval: 100 * time.Millisecond, Max: 10}
	l, err := c.Lock(ctx, "key", time.Minute, retry, time.Second)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		if err := l.AutoRefresh(30*time.Second, time.Second); err != nil {
			log.Print("the lock was lost: ", err)
		}
	}()
	_, err = c.TryLock(ctx, "key", time.Minute)
	fmt.Println(err == rlock.ErrFailedToPreemptLock)
	fmt.Println(l.Unlock(ctx))
	// Output:
	// true
	// <nil>
}

// The present leader, on whichever host. The note of another host or user is empty unless the
// holder's host sets `[lease] describe = yes`.
func ExampleClient_Call() {
	client := rlock.NewClient("")
	defer client.Close()
	var leader struct {
		Holder *struct{ Host, Note string }
		Seen   int64
	}
	params := map[string]any{"key": "leader"}
	if err := client.Call(context.Background(), "watch", params, &leader); err != nil {
		log.Fatal(err)
	}
	fmt.Println(leader.Holder)
	// Output: <nil>
}
