// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"rlock"
)

// WithLock runs work under the lock of a key.
type WithLock func(ctx context.Context, key string, work func(context.Context) error) error

func DaemonLocks(client *rlock.Client) WithLock {
	return func(ctx context.Context, key string, work func(context.Context) error) error {
		return client.Do(ctx, key, func(ctx context.Context, _ *rlock.Lock) error {
			return work(ctx)
		})
	}
}

// MemoryLocks excludes the goroutines of this process from each other.
func MemoryLocks() WithLock {
	var slots sync.Map
	return func(ctx context.Context, key string, work func(context.Context) error) error {
		entry, _ := slots.LoadOrStore(key, make(chan struct{}, 1))
		slot := entry.(chan struct{})
		select {
		case slot <- struct{}{}:
			defer func() { <-slot }()
			return work(ctx)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func TestReadmeHasTheCodeAbove(t *testing.T) {
	readme, err := os.ReadFile("README.md")
	must(t, err)
	source, err := os.ReadFile("readme_test.go")
	must(t, err)
	_, section, _ := strings.Cut(string(readme), "\n## Testing\n")
	_, block, _ := strings.Cut(section, "```go\n")
	code, _, _ := strings.Cut(block, "```")
	if code == "" || !strings.Contains(string(source), code) {
		t.Fatalf("this file lacks the code of the section Testing:\n%s", code)
	}
}

func TestFirstExamplesAreThoseBelow(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(name)
		must(t, err)
		return strings.NewReplacer("//", "", "\t", "").Replace(string(text))
	}
	for _, block := range strings.Split(read("README.md"), "```go\n")[1:3] {
		code, _, _ := strings.Cut(block, "```")
		for _, name := range []string{"readme_test.go", "doc.go"} {
			if !strings.Contains(read(name), code) {
				t.Errorf("%s lacks this example:\n%s", name, code)
			}
		}
	}
}

func TestExampleLocksAnOrder(t *testing.T) {
	const id = 7
	chargeUnlessPaid := func(ctx context.Context, _ int) error {
		_, err := open(t).Acquire(ctx, "order/7", &rlock.Options{NoWait: true})
		return err
	}
	client := rlock.NewClient("")
	defer client.Close()

	key := fmt.Sprint("order/", id)
	options := &rlock.Options{MaxHold: time.Minute}
	err := client.DoWithOptions(ctx, key, options, func(ctx context.Context, _ *rlock.Lock) error {
		return chargeUnlessPaid(ctx, id)
	})
	mustBe(t, err, rlock.ErrHeld)
}

// threeTicks stands in for robfig/cron, because this module has no dependencies.
type threeTicks struct{}

func (threeTicks) AddFunc(_ string, tick func()) (id int, err error) {
	for i := 0; i < 3; i++ {
		tick()
	}
	return 1, nil
}

func TestExampleRunsAJobOnce(t *testing.T) {
	client, scheduler, runs := open(t), threeTicks{}, 0
	backUp := func(context.Context, *rlock.Lock) error {
		runs++
		return nil
	}
	daily := rlock.JobOptions{OncePer: 24 * time.Hour}
	_, err := scheduler.AddFunc("0 3 * * *", func() {
		if _, err := client.RunJob(ctx, "backup", daily, backUp); err != nil {
			log.Print("backup: ", err)
		}
	})
	must(t, err)
	if runs != 1 {
		t.Fatalf("the job has run %d times", runs)
	}
}

func TestMemoryLocksWorkLikeTheDaemon(t *testing.T) {
	failure := errors.New("the work has failed")
	fail := func(context.Context) error { return failure }
	for _, withLock := range []WithLock{DaemonLocks(open(t)), MemoryLocks()} {
		must(t, withLock(ctx, "k", func(ctx context.Context) error {
			short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
			defer cancel()
			mustBe(t, withLock(short, "k", fail), context.DeadlineExceeded)
			mustEqual(t, withLock(ctx, "other", fail), failure)
			return nil
		}))
		mustEqual(t, withLock(ctx, "k", fail), failure)
		mustEqual(t, withLock(ctx, "other", fail), failure)
	}
}
