// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"rlock"
)

// shortTTL is long enough for a busy machine to renew a lock in time.
const shortTTL = 2 * time.Second

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestWarningWhenTheDaemonHangs(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "hangs", &rlock.Options{TTL: shortTTL})
	stage(t, "pause")
	defer stage(t, "continue")
	await(t, l.AtRisk())
	if !l.Valid() {
		t.Error("the warning has left no time to stop")
	}
	await(t, l.Context().Done())
	mustBe(t, l.Refresh(ctx), rlock.ErrLost)
}

func TestWarningEndsWithARenewal(t *testing.T) {
	c := open(t)
	l := acquire(t, c, "risky", &rlock.Options{TTL: 2 * shortTTL})
	resume := stopWrites(t)
	await(t, l.AtRisk())
	resume()
	eventually(t, "the lock is safe", func() bool { return !isClosed(l.AtRisk()) })
	must(t, l.Unlock(ctx))
}

// Programs for redis-lock often let a lock expire without Unlock. That must not use up memory.
func TestExpiredLockIsReleased(t *testing.T) {
	c, tap := openTapped(t)
	l, err := c.TryLock(ctx, "expires", 500*time.Millisecond)
	must(t, err)
	tap.await(t, "unlock", 1)
	mustEqual(t, l.Unlock(ctx), rlock.ErrLockNotHold)
}

// The test runs itself in a child process, which stays stopped for longer than the ttl.
func TestPauseLosesNoLock(t *testing.T) {
	if os.Getenv("RLOCK_TEST_CHILD") != "" {
		holdThroughAPause(t)
		return
	}
	t.Parallel()
	var output strings.Builder
	limited, cancel := context.WithTimeout(ctx, long)
	defer cancel()
	child := exec.CommandContext(limited, os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), "RLOCK_TEST_CHILD=1", "GORACE=atexit_sleep_ms=0")
	child.Stdout, child.Stderr = &output, &output
	must(t, child.Start())
	var status syscall.WaitStatus
	_, err := syscall.Wait4(child.Process.Pid, &status, syscall.WUNTRACED, nil)
	must(t, err)

	// This lock expires after all that the child knows to be valid.
	clock, err := open(t).TryLock(ctx, "clock", shortTTL+shortTTL/4)
	must(t, err)
	await(t, clock.Context().Done())
	must(t, child.Process.Signal(syscall.SIGCONT))
	if err := child.Wait(); err != nil {
		t.Fatal(err, output.String())
	}
}

func holdThroughAPause(t *testing.T) {
	c := open(t)
	var locks []*rlock.Lock
	var warnings []<-chan struct{}
	for i := 0; i < 100; i++ {
		l := acquire(t, c, fmt.Sprint("paused", i), &rlock.Options{TTL: shortTTL})
		locks, warnings = append(locks, l), append(warnings, l.AtRisk())
	}
	continued := make(chan os.Signal, 1)
	signal.Notify(continued, syscall.SIGCONT)
	must(t, syscall.Kill(os.Getpid(), syscall.SIGSTOP))
	<-continued
	for i, l := range locks {
		must(t, l.Refresh(ctx))
		if !l.Valid() || isClosed(warnings[i]) {
			t.Fatalf("lock %d is in doubt", i)
		}
	}
}
