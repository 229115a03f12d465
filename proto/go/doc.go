// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Package rlock acquires distributed locks from the rlockd of this host. A lock excludes all hosts
// that share a Redis. One Client serves all goroutines of a program.
//
// [Client.Do] runs a function under a lock. The function's context is cancelled if the caller's
// context ends or the lock is lost:
//
//	client := rlock.NewClient("")
//	defer client.Close()
//
//	err := client.Do(ctx, "nightly-backup", func(ctx context.Context, lock *rlock.Lock) error {
//		return backUp(ctx, lock.Fence())
//	})
//
// [Client.Acquire] accepts options, and returns a Lock that the caller releases:
//
//	lock, err := client.Acquire(ctx, "catalogue", &rlock.Options{Shared: true})
//	if err != nil {
//		return err
//	}
//	defer lock.Unlock(ctx)
//
// The daemon renews these locks until they are released or the program ends, also across a restart
// of the daemon. [Lock.AtRisk] warns when renewals fail. [Lock.Fence] is a fencing token: storage
// that rejects tokens below the highest it has seen is safe even from a holder that was paused.
//
// # Replacing redis-lock
//
// [Client.Lock], [Client.TryLock] and [Client.SingleflightLock] are the calls of gotomicro's
// redis-lock module, for programs that were written for it. Their locks are not renewed
// automatically. New programs should use Do or Acquire.
package rlock
