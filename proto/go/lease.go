// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import "time"

// lease tracks a held lock with the client's own clock, so that the holder is notified in time even
// if the daemon hangs. The daemon normally renews after a third of the span. If it does not:
//
//	0%  last renewal      50%  ask the daemon      60%  warn      100%  the lock is lost
//
// The session's mutex must be held for all functions in this file, except onTimer.
type lease struct {
	validUntil time.Duration // the bootTime until which all keys are certainly held
	span       time.Duration // the longest validity that the lock has had: usually about its ttl
	checkAt    time.Duration // the bootTime at which the timer is due
	timer      *time.Timer
	atRisk     chan struct{}
}

func (e *lease) askAt() time.Duration  { return e.validUntil - e.span/2 }
func (e *lease) warnAt() time.Duration { return e.validUntil - e.span*2/5 }

func (e *lease) stop() {
	if e.timer != nil {
		e.timer.Stop()
	}
}

// extend records a grant or a renewal.
func (l *Lock) extend(v validity) {
	e := &l.lease
	validUntil := duration(v.ValidUntilMS) - l.session.clockOffset
	if l.state != lockHeld || validUntil == e.validUntil {
		return
	}
	if validUntil > e.validUntil && isClosed(e.atRisk) {
		e.atRisk = make(chan struct{})
	}
	e.validUntil = validUntil
	span := duration(v.ValidForMS)
	if span == 0 { // notifications have only the instant
		span = validUntil - bootTime()
	}
	if span > e.span {
		e.span = span
	}
	l.scheduleCheck(e.askAt())
}

func (l *Lock) scheduleCheck(at time.Duration) {
	l.lease.checkAt = at
	if l.lease.timer == nil {
		l.lease.timer = time.AfterFunc(at-bootTime(), l.onTimer)
	} else {
		l.lease.timer.Reset(at - bootTime())
	}
}

func (l *Lock) onTimer() {
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	if l.state == lockHeld {
		l.check(bootTime())
	}
	// A program need not call Unlock for a lock that has expired. A lock with several keys is kept,
	// because the keys that were not lost stay locked until Unlock.
	if l.state == lockLost && len(l.params.Keys) == 0 {
		if bootTime() < l.lease.validUntil {
			l.scheduleCheck(l.lease.validUntil) // the holder can use this time to stop
		} else {
			l.release()
		}
	}
}

func (l *Lock) check(now time.Duration) {
	e := &l.lease
	switch delay := now - e.checkAt; {
	case delay < 0:
		// A renewal has moved the check while the timer was firing.
		l.scheduleCheck(e.checkAt)
	case delay > e.span/20:
		// The program was paused, so renewals might be unread, or left out for a full socket. The
		// wait for the answer is no longer than the pause, so a short pause delays little.
		if delay > answerTime {
			delay = answerTime
		}
		l.session.send(l.request)
		l.scheduleCheck(now + delay)
	case now < e.warnAt():
		// A key that other holders keep for a longer ttl is valid without frequent renewals.
		l.session.send(l.request)
		l.scheduleCheck(e.warnAt())
	case now < e.validUntil:
		closeOnce(e.atRisk)
		l.scheduleCheck(e.validUntil)
	default:
		l.lose("expired")
	}
}
