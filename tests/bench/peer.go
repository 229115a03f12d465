// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// peer is one client in Go that locks and unlocks as fast as it can: with the module of rlockd, or
// with go-redis, by SET NX PX and a script that compares and deletes.
//
//	peer go|go-redis own|new SOCKET MS
//
// It prints grants per second.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"gopkg.in/redis.v5"

	"rlock"
)

const unlock = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end`

func withRedis(path string) func(key string) error {
	client := redis.NewClient(&redis.Options{Network: "unix", Addr: path})
	script := redis.NewScript(unlock)
	n := 0
	return func(key string) error {
		n++
		if ok, err := client.SetNX(key, n, 30*time.Second).Result(); err != nil || !ok {
			return fmt.Errorf("not locked: %v", err)
		}
		return script.Run(client, []string{key}, n).Err()
	}
}

func withDaemon(path string) func(key string) error {
	ctx, client := context.Background(), rlock.NewClient(rlock.Socket(path))
	return func(key string) error {
		lock, err := client.Acquire(ctx, key, nil)
		if err != nil {
			return err
		}
		return lock.Unlock(ctx)
	}
}

func main() {
	cycle := withDaemon
	if os.Args[1] == "go-redis" {
		cycle = withRedis
	}
	ms, err := strconv.Atoi(os.Args[4])
	if err != nil {
		log.Fatal(err)
	}
	run := cycle(os.Args[3])
	key, newKeys := "peer."+os.Args[1], 0
	n, start := 0, time.Now().Add(200*time.Millisecond)
	for end := start.Add(time.Duration(ms) * time.Millisecond); time.Now().Before(end); {
		if os.Args[2] == "new" {
			newKeys++
			key = fmt.Sprintf("order/%d.%d", os.Getpid(), newKeys)
		}
		if err := run(key); err != nil {
			log.Fatal(err)
		}
		if time.Now().After(start) {
			n++
		}
	}
	fmt.Println(n * 1000 / ms)
}
