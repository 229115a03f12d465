// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import (
	"syscall"
	"time"
	"unsafe"
)

const clockBoottime = 7

var programStart = time.Now()

// bootTime reads the clock that the daemon uses. It keeps running while the machine sleeps. If a
// sandbox denies that clock, Go's monotonic clock replaces it, with another clockOffset.
func bootTime() time.Duration {
	var now syscall.Timespec
	_, _, err := syscall.RawSyscall(syscall.SYS_CLOCK_GETTIME, clockBoottime,
		uintptr(unsafe.Pointer(&now)), 0)
	if err != 0 {
		return time.Since(programStart)
	}
	return time.Duration(now.Nano())
}

// writeNow writes what the socket accepts without blocking, and returns the number of bytes.
func writeNow(conn syscall.RawConn, bytes []byte) int {
	n := 0
	err := conn.Write(func(fd uintptr) bool {
		n, _ = syscall.Write(int(fd), bytes)
		return true
	})
	if err != nil || n < 0 {
		return 0
	}
	return n
}
