// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
)

// Test for these errors with errors.Is.
var (
	// ErrHeld means that others held the lock, at an attempt with NoWait or until the deadline.
	ErrHeld = errors.New("rlock: the lock is held by others")
	// ErrLost means that the lock ended before it was released.
	ErrLost = errors.New("rlock: the lock was lost")
	// ErrUnavailable means that the daemon or Redis could not be reached, or grants no locks.
	ErrUnavailable = errors.New("rlock: the lock service is unavailable")
)

// The errors of redis-lock. TryLock, Lock, SingleflightLock and the methods of their locks return
// these very values, so == works, too. Other calls return errors that match them with errors.Is.
var (
	// ErrFailedToPreemptLock means that others held the lock at the last attempt.
	ErrFailedToPreemptLock error = &Error{Reason: "held", Message: "somebody else holds the lock"}
	// ErrLockNotHold means that the lock was lost or released.
	ErrLockNotHold error = &Error{Reason: "not_held", Message: "the lock is not held"}
)

var (
	errClosed       = &Error{Reason: "unavailable", Message: "the client was closed"}
	errDisconnected = &Error{Reason: "disconnected", Message: "the connection to rlockd has broken"}
	errReleased     = &Error{
		Reason:  "not_held",
		Message: "the lock was released before",
		Data:    map[string]any{"why": "released"},
	}
	errNoCooldown = &Error{
		Reason:  "unavailable",
		Message: "rlockd has not confirmed that the key stays locked after its release",
	}
)

// The values of "cause" in the data of a timeout.
const (
	causeHeld        = "held"
	causeUnavailable = "unavailable"
)

// Error is a failure with the reason and the data that rlock-protocol(7) describes. A mock can
// build one with only a Reason.
//
// If the failure concerns a lock, Data["key"] is its key. For several keys, it is the one that the
// daemon has named, or else the first, and Data["keys"] is a []string of all.
type Error struct {
	Reason  string
	Message string
	Data    map[string]any
}

func (e *Error) Error() string {
	if e == nil || (e.Message == "" && e.Reason == "") {
		return "rlock: unknown error"
	}
	return e.appendKeys(e.describe())
}

// describe returns the text of the error without its keys.
func (e *Error) describe() string {
	text := "rlock: " + e.Message
	if e.Message == "" {
		text += e.Reason
	}
	if last, ok := e.Data["last_error"]; ok {
		return fmt.Sprintf("%s: %s", text, last)
	}
	if holder, ok := e.Data["holder"].(map[string]any); ok && holder["user"] != nil {
		process := ""
		if pid, ok := holder["pid"].(float64); ok {
			process = fmt.Sprintf("pid %.0f of ", pid)
		}
		return fmt.Sprintf("%s (%s%s on %s)", text, process, holder["user"], holder["host"])
	}
	return text
}

// Is lets errors.Is match the errors of this package, and context.DeadlineExceeded for a timeout.
func (e *Error) Is(target error) bool {
	if e == nil {
		return false
	}
	switch target {
	case ErrHeld:
		return e.Reason == "held" || e.Data["cause"] == causeHeld
	case ErrLost:
		return e.Reason == "not_held" && e.why() != "released" && e.why() != "never"
	case ErrUnavailable:
		return e.Reason == "unavailable" || e.Reason == "disconnected" ||
			e.Data["cause"] == causeUnavailable
	case ErrFailedToPreemptLock:
		return e.Reason == "held"
	case ErrLockNotHold:
		return e.Reason == "not_held"
	case context.DeadlineExceeded:
		return e.Reason == "timeout"
	}
	return false
}

// Timeout reports whether a deadline has passed, for os.IsTimeout and net.Error.
func (e *Error) Timeout() bool {
	return e != nil && e.Reason == "timeout"
}

// Temporary is the same as Timeout. It completes net.Error, as in context.DeadlineExceeded.
func (e *Error) Temporary() bool {
	return e.Timeout()
}

// why returns why a lock is not held. It is empty for other errors, and for nil.
func (e *Error) why() string {
	if e == nil {
		return ""
	}
	why, _ := e.Data["why"].(string)
	return why
}

func lostError(why string) *Error {
	return &Error{
		Reason:  "not_held",
		Message: "the lock was lost: " + why,
		Data:    map[string]any{"why": why},
	}
}

// lossDuringWork is the error of Do if the lock was lost and the work has failed, too.
type lossDuringWork struct {
	loss *Error
	work error
}

func (e *lossDuringWork) Error() string {
	return e.loss.appendKeys(fmt.Sprintf("%s (the work returned: %v)", e.loss.describe(), e.work))
}

func (e *lossDuringWork) Unwrap() error {
	return e.loss
}

// timeoutError describes a wait that has timed out, with data as in the daemon's error.
func timeoutError(key string, data map[string]any) *Error {
	message := fmt.Sprintf("timed out waiting for %q", key)
	if data["foreign"] == true {
		message += ": the key is held by another program, without rlockd"
	} else if data["cause"] == causeHeld {
		message += ": somebody else holds the lock"
	}
	return &Error{Reason: "timeout", Message: message, Data: data}
}

func unavailableData(lastError string) map[string]any {
	return map[string]any{"cause": causeUnavailable, "last_error": lastError}
}

// refusedHello is the failure of a connection on which the daemon's first message is an error.
type refusedHello struct {
	reply *Error
}

func (e *refusedHello) Error() string {
	return e.reply.Message
}

// isFinalRefusal reports whether the daemon has refused `hello`, and would refuse a retry, too.
func isFinalRefusal(err error) bool {
	var refusal *refusedHello
	if !errors.As(err, &refusal) {
		return false
	}
	return refusal.reply.Reason != "limit" && refusal.reply.Reason != "shutting_down"
}

// unreachableError describes why the daemon at the path cannot be used. A nil cause means that the
// connection works, but the daemon is silent.
func unreachableError(path string, cause error) *Error {
	e := &Error{Reason: "unavailable"}
	var refusal *refusedHello
	var failure *net.OpError
	switch {
	case cause == nil:
		e.Message = fmt.Sprintf("rlockd at %s or its Redis does not respond", path)
	case errors.As(cause, &refusal):
		e.Message = fmt.Sprintf("rlockd at %s refuses the connection: %s", path, refusal)
		if limit, ok := refusal.reply.Data["limit"]; ok {
			e.Data = map[string]any{"limit": limit}
		}
	case errors.As(cause, &failure) && failure.Op == "dial":
		e.Message = fmt.Sprintf("no rlockd at %s: %s (%s)", path, cause, dialAdvice(cause))
	default:
		e.Message = fmt.Sprintf("no rlockd at %s: %s", path, cause)
	}
	return e
}

// dialAdvice says what to do about a socket that cannot be opened.
func dialAdvice(cause error) string {
	switch {
	case runtime.GOOS != "linux":
		return `rlockd runs only on Linux: use a container, or see "Testing" in rlock's README`
	case errors.Is(cause, os.ErrPermission):
		return "is the user in group rlockd?"
	default:
		return "start rlockd, or set RLOCK_SOCKET to its socket; for tests, use `rlock sandbox`"
	}
}
