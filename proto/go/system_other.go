// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

//go:build !linux

package rlock

import (
	"syscall"
	"time"
)

// bootTime lets programs compile on other systems, where rlockd does not run.
func bootTime() time.Duration {
	return time.Duration(time.Now().UnixNano())
}

func writeNow(syscall.RawConn, []byte) int {
	return 0
}
