// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Package rlock acquires distributed locks from the rlockd of this host. A lock excludes all hosts
// that share a Redis. One Client serves all goroutines of a program.
//
// [Client.Do] and [Client.DoWithOptions] run a function under a lock. The function's context is
// cancelled if the caller's context ends or the lock is lost:
//
//	client := rlock.NewClient("")
//	defer client.Close()
//
//	key := fmt.Sprint("order/", id)
//	options := &rlock.Options{MaxHold: time.Minute}
//	err := client.DoWithOptions(ctx, key, options, func(ctx context.Context, _ *rlock.Lock) error {
//		return chargeUnlessPaid(ctx, id)
//	})
//
// [Client.RunJob] runs a scheduled job on one replica in each period. Every replica calls it from
// its scheduler, here a *cron.Cron of github.com/robfig/cron/v3:
//
//	daily := rlock.JobOptions{OncePer: 24 * time.Hour}
//	_, err := scheduler.AddFunc("0 3 * * *", func() {
//		if _, err := client.RunJob(ctx, "backup", daily, backUp); err != nil {
//			log.Print("backup: ", err)
//		}
//	})
//
// [Client.Acquire] returns a Lock that the caller releases:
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
// Lock in the goroutine or process that does the work. A goroutine that outlives the function, or a
// child process that outlives the program, continues without the lock.
//
// The package builds for macOS, Windows and FreeBSD, but is not tested there. Without a daemon, a
// lock fails with [ErrUnavailable].
//
// # Replacing redis-lock
//
// [Client.Lock], [Client.TryLock] and [Client.SingleflightLock] are the calls of gotomicro's
// redis-lock module, for programs that were written for it. Their locks are not renewed
// automatically. New programs should use Do or Acquire.
package rlock
