// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"rlock"
)

func main() {
	client := rlock.NewClient("")
	defer client.Close()
	if err := client.Do(context.Background(), os.Args[1], work); err != nil {
		log.Fatal(err)
	}
	fmt.Println("done")
}

// work would pass the fencing token to the storage. Its context ends if the lock is lost.
func work(ctx context.Context, lock *rlock.Lock) error {
	fmt.Println("locked", lock.Fence())
	select {
	case <-time.After(time.Second):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
