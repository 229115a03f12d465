// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// These tests need a process of their own, so they run the program of tests again.

package rlock_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"rlock"
)

const childVariable = "RLOCK_TEST_CHILD"

// childCommand returns a command that runs the present test with childVariable set.
func childCommand(t *testing.T, socket string) *exec.Cmd {
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(),
		childVariable+"=1", "RLOCK_SOCKET="+socket, "GORACE=atexit_sleep_ms=0")
	return child
}

// The daemon restarts and renews the lock while the program is paused, until just after the last
// validity that the program knows.
func TestPauseUntilJustAfterTheValidity(t *testing.T) {
	if os.Getenv(childVariable) != "" {
		l := acquire(t, rlock.NewClient(""), "k", nil)
		await(t, l.AtRisk())
		fmt.Println("at risk")
		<-time.After(long) // the parent kills this process
		return
	}
	t.Parallel()
	for validity := 1500 * time.Millisecond; !survivesAPause(t, validity); validity *= 2 {
		if validity > 10*time.Second { // only a slow machine needs a second round
			t.Fatal("the client has given up its lock without asking the daemon")
		}
	}
}

func survivesAPause(t *testing.T, validity time.Duration) bool {
	p := startPuppet(t)
	child := childCommand(t, p.path)
	output, err := child.StdoutPipe()
	must(t, err)
	must(t, child.Start())
	defer func() {
		_ = child.Process.Kill()
		_ = child.Wait()
	}()
	p.greet()
	p.reply(p.expect("lock"), mockGrant)
	p.notify("renewed", validity)
	expired := time.After(validity + time.Second)
	_, err = bufio.NewReader(output).ReadString('\n')
	must(t, err)
	must(t, child.Process.Signal(syscall.SIGSTOP))
	_, err = syscall.Wait4(child.Process.Pid, nil, syscall.WUNTRACED, nil)
	must(t, err)
	p.conn.Close()
	<-expired
	must(t, child.Process.Signal(syscall.SIGCONT))

	p.greet()
	return p.next().Method == "lock"
}

// passesInAChild runs the present test in a child process. In that process it returns false.
func passesInAChild(t *testing.T) bool {
	if os.Getenv(childVariable) != "" {
		return false
	}
	if output, err := childCommand(t, os.Getenv("RLOCK_SOCKET")).CombinedOutput(); err != nil {
		t.Fatal(err, string(output))
	}
	return true
}

func TestSandboxWithoutRandomBytes(t *testing.T) {
	if passesInAChild(t) {
		return
	}
	rand.Reader = strings.NewReader("")
	c := open(t)
	eventually(t, "the failure is reported", func() bool {
		short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		_, err := c.Acquire(short, "k", nil)
		return errors.Is(err, rlock.ErrUnavailable) && strings.Contains(err.Error(), "random bytes")
	})
}

func TestSandboxWithoutTheBootClock(t *testing.T) {
	if passesInAChild(t) {
		return
	}
	if os.Getenv(childVariable) == "1" {
		runtime.LockOSThread() // the filter belongs to this thread, and exec passes it on
		denyBootClock(t)
		t.Setenv(childVariable, "sandboxed")
		t.Fatal(syscall.Exec(os.Args[0], os.Args, os.Environ()))
	}
	l := acquire(t, open(t), "k", nil)
	if !l.Valid() {
		t.Fatal("the lock is not valid")
	}
	must(t, l.Unlock(ctx))
}

// denyBootClock makes clock_gettime(CLOCK_BOOTTIME) fail with EPERM on a little-endian machine.
func denyBootClock(t *testing.T) {
	const (
		load, jumpIfEqual, finish = 0x20, 0x15, 0x06
		callOffset, clockOffset   = 0, 16
		clockBoottime             = 7
		allow, fail               = 0x7fff0000, 0x50000 | uint32(syscall.EPERM)
		setNoNewPrivs, modeFilter = 38, 2
	)
	filter := []syscall.SockFilter{
		{Code: load, K: callOffset},
		{Code: jumpIfEqual, K: syscall.SYS_CLOCK_GETTIME, Jf: 3},
		{Code: load, K: clockOffset},
		{Code: jumpIfEqual, K: clockBoottime, Jf: 1},
		{Code: finish, K: fail},
		{Code: finish, K: allow},
	}
	program := syscall.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, err := syscall.RawSyscall6(syscall.SYS_PRCTL, setNoNewPrivs, 1, 0, 0, 0, 0)
	if err == 0 {
		_, _, err = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_SECCOMP, modeFilter,
			uintptr(unsafe.Pointer(&program)))
	}
	if err != 0 {
		t.Fatal(err)
	}
}

func TestJobDoesNotWaitForAForbiddenSocket(t *testing.T) {
	if os.Getenv(childVariable) != "" {
		if os.Getuid() == 0 {
			must(t, syscall.Setuid(65534))
		}
		c := rlock.NewClient("")
		job := runInBackground(c, "k")
		passWithoutDaemon(t, c, 5*time.Second, job)
		mustSay(t, receive(t, job), "is the user in group rlockd?")
		return
	}
	t.Parallel()
	p := startPuppet(t)
	must(t, os.Chmod(p.path, 0))
	if output, err := childCommand(t, p.path).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
}
