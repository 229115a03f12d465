// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package main

/*
#include <pthread.h>
#include <stdint.h>
#include <time.h>
#include <unistd.h>

static void *libc_clock(void) { return (void *)clock_gettime; }

static void *write_ticks(void *fd) {
	for (;;) {
		struct timespec now;
		clock_gettime(CLOCK_MONOTONIC, &now);
		if (write((intptr_t)fd, "", 1) != 1) {
			return NULL;
		}
		int64_t ns = now.tv_sec * INT64_C(1000000000) + now.tv_nsec + 1000000;
		struct timespec next = {ns / 1000000000, ns % 1000000000};
		clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &next, NULL);
	}
}

static void start_ticks(intptr_t fd) {
	pthread_t thread;
	pthread_create(&thread, NULL, write_ticks, (void *)fd);
}
*/
import "C"

import (
	"io"
	"os"
	_ "unsafe" // for go:linkname
)

// The function of the kernel that the runtime calls for the time.
//
//go:linkname runtimeClock runtime.vdsoClockgettimeSym
var runtimeClock uintptr

// The garbage collector would close a local file.
var tickWriter *os.File

// init makes the runtime read the clock through the C library, where a test can replace it.
//
// The runtime sleeps in real time until its next timer. So a thread in C writes to a pipe whenever
// the clock has advanced, and the runtime checks its timers when it reads that byte.
func init() {
	runtimeClock = uintptr(C.libc_clock())
	reader, writer, err := os.Pipe()
	if err != nil {
		panic(err)
	}
	tickWriter = writer
	C.start_ticks(C.intptr_t(writer.Fd()))
	go io.Copy(io.Discard, reader)
}
