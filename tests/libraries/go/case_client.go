// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// case_client does what proto/cases.txt says: it reads a call from each line, and prints what it
// gives.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"rlock"
)

type call struct {
	Call    string
	Key     string
	Keys    []string
	Wait    *int64 `json:"wait_ms"`
	TTL     int64  `json:"ttl_ms"`
	MaxHold int64  `json:"max_hold_ms"`
	AtLeast int64  `json:"at_least_ms"`
	Note    string
	Shared  bool
	Wanted  bool
	Limit   int
	Permits int

	OncePer   int64 `json:"once_per_ms"`
	Overdue   int64 `json:"overdue_ms"`
	OnSuccess bool  `json:"on_success"`
	Work      string
}

var (
	calls, answers = json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	errWork        = errors.New("the work has failed")
)

type seen map[string]any

func ms(n int64) time.Duration {
	return time.Duration(n) * time.Millisecond
}

func take(ctx context.Context, client *rlock.Client, c *call) (*rlock.Lock, error) {
	options := rlock.Options{TTL: ms(c.TTL), MaxHold: ms(c.MaxHold), AtLeast: ms(c.AtLeast),
		Note: c.Note, Shared: c.Shared, Wanted: c.Wanted, Limit: c.Limit, Permits: c.Permits}
	if c.Wait != nil && *c.Wait == 0 {
		options.NoWait = true
	} else if c.Wait != nil {
		short, cancel := context.WithTimeout(ctx, ms(*c.Wait))
		defer cancel()
		ctx = short
	}
	if c.Key == "" {
		c.Key, options.Keys = c.Keys[0], c.Keys[1:]
	}
	return client.Acquire(ctx, c.Key, &options)
}

func runJob(ctx context.Context, client *rlock.Client, c *call) (bool, error) {
	options := rlock.JobOptions{OncePer: ms(c.OncePer), Overdue: ms(c.Overdue),
		OnSuccess: c.OnSuccess}
	return client.RunJob(ctx, c.Key, options, func(context.Context, *rlock.Lock) error {
		switch c.Work {
		case "fails":
			return errWork
		case "exits":
			os.Exit(0)
		case "waits":
			signal.Notify(make(chan os.Signal, 1), syscall.SIGTERM)
			if err := answers.Encode(seen{"working": true}); err != nil {
				return err
			}
			return calls.Decode(&call{})
		}
		return nil
	})
}

func main() {
	ctx, client := context.Background(), rlock.NewClient("")
	var lock *rlock.Lock
	do := func(c *call) (sees seen, err error) {
		sees = seen{}
		switch c.Call {
		case "lock":
			if lock, err = take(ctx, client, c); err == nil {
				sees["fence"] = lock.Fence()
			}
		case "job":
			sees["ran"], err = runJob(ctx, client, c)
		case "is_held":
			sees["held"], err = client.IsHeld(ctx, c.Key)
		case "valid":
			sees["valid"] = lock.Valid()
		case "wanted":
			<-lock.Wanted()
			sees["wanted"] = true
		case "lost":
			<-lock.Context().Done()
			sees["lost"] = true
		case "note":
			err = lock.SetNote(ctx, c.Note)
		case "refresh":
			err = lock.Refresh(ctx)
		case "unlock":
			err = lock.Unlock(ctx)
		}
		return
	}
	for calls.More() {
		c := &call{}
		if err := calls.Decode(c); err != nil {
			log.Fatal(err)
		}
		sees, err := do(c)
		var refusal *rlock.Error
		if errors.As(err, &refusal) {
			sees = seen{"error": refusal.Reason, "message": err.Error()}
		} else if errors.Is(err, errWork) {
			sees = seen{"error": "work"}
		} else if errors.Is(err, context.DeadlineExceeded) {
			sees = seen{"error": "timeout"}
		} else if err != nil {
			log.Fatal(err)
		}
		if err := answers.Encode(sees); err != nil {
			log.Fatal(err)
		}
	}
}
