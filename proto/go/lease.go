// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import "time"

// timerSlack is how late a timer can be in a program that was not paused.
const timerSlack = 20 * time.Millisecond

// lease tracks a held lock with the client's own clock, so that the holder is notified in time even
// if the daemon hangs. The daemon normally renews after a third of the span. If it does not:
//
//	0%  last renewal      50%  ask the daemon      60%  warn      100%  the lock is lost
//
// The session's mutex must be held for all functions in this file, except onTimer.
type lease struct {
	validUntil time.Duration // the bootTime until which all keys are certainly held
	span       time.Duration // the longest validity that the lock has had: usually about its ttl
	checkAt    time.Duration // the bootTime of the next check; 0 if there is none
	expiresAt  time.Duration // the bootTime by which the lifetime has ended; 0 if there is none
	atRisk     chan struct{}
}

func (e *lease) askAt() time.Duration  { return e.validUntil - e.span/2 }
func (e *lease) warnAt() time.Duration { return e.validUntil - e.span*2/5 }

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
	if l.params.LifetimeMS != 0 {
		e.expiresAt = bootTime() + duration(l.params.LifetimeMS)
	}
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
	l.session.setTimer(at)
}

// setTimer makes the timer fire no later than at the given time.
func (s *session) setTimer(at time.Duration) {
	if s.checkAt != 0 && s.checkAt <= at {
		return
	}
	s.checkAt = at
	wait := at - bootTime()
	if wait < time.Millisecond {
		// After a pause, each outdated renewal would otherwise cause a pass over all locks.
		wait = time.Millisecond
	}
	if s.timer == nil {
		s.timer = time.AfterFunc(wait, s.onTimer)
	} else {
		s.timer.Reset(wait)
	}
}

func (s *session) onTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkAt = 0
	defer s.endStandby() // for the answers to the questions of check
	now := bootTime()
	for _, r := range s.requests {
		switch l := r.lock; {
		case l == nil || l.lease.checkAt == 0:
		case l.lease.checkAt > now:
			s.setTimer(l.lease.checkAt)
		default:
			l.check(now)
		}
	}
}

func (l *Lock) check(now time.Duration) {
	e := &l.lease
	delay := now - e.checkAt
	e.checkAt = 0
	switch {
	case l.state == lockLost && now < e.validUntil:
		// The holder can use the rest of the lease to stop.
		l.scheduleCheck(e.validUntil)
	case l.state == lockLost && now < e.expiresAt:
		// The validity ends a little before the lifetime, and `unlock` would free the key early.
		l.scheduleCheck(e.expiresAt)
	case l.state == lockLost && len(l.params.Keys) > 0:
		// The keys that were not lost stay locked until Unlock.
	case l.state == lockLost:
		// A program need not call Unlock for a lock that has expired.
		l.release()
	case delay > e.span/20 || (now >= e.validUntil && delay > timerSlack):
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
		// The daemon might come back and renew the keys, so they need an `unlock`.
		l.lose("expired")
		if now < e.expiresAt {
			l.scheduleCheck(e.expiresAt)
		} else {
			l.release()
		}
	}
}
