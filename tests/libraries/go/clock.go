// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package main

// #include <time.h>
// static void *libc_clock(void) { return (void *)clock_gettime; }
import "C"

import (
	"time"
	_ "unsafe" // for go:linkname
)

// The function of the kernel that the runtime calls for the time.
//
//go:linkname runtimeClock runtime.vdsoClockgettimeSym
var runtimeClock uintptr

// init makes the runtime read the clock through the C library, where a test can replace it.
func init() {
	runtimeClock = uintptr(C.libc_clock())
	// The runtime sleeps in real time until its next timer, so a near one makes it notice a jump.
	go func() {
		for {
			time.Sleep(4 * time.Millisecond)
		}
	}()
}
