// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import "time"

// SetGraceTime spares a test the minute for which callers wait for a daemon to come back.
func (c *Client) SetGraceTime(d time.Duration) {
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	c.session.graceTime = d
}

// PassIfWaiting shortens all waits for a missing daemon by d, if this many requests are waiting.
func (c *Client) PassIfWaiting(requests int, d time.Duration) bool {
	s := c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil || len(s.requests) != requests {
		return false
	}
	s.giveUpAt = s.giveUpAt.Add(-d)
	for _, r := range s.requests {
		if !r.giveUpAt.IsZero() {
			r.giveUpAt = r.giveUpAt.Add(-d)
		}
	}
	return true
}

// IsIdle reports whether the client has no requests or locks in its tables.
func (c *Client) IsIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.flights) == 0 && len(c.monitors) == 0 && c.session.isIdle()
}

// UTCOffsetOfTick spares a test a change of time.Local, which other goroutines read.
func UTCOffsetOfTick(t time.Time) int64 {
	return tickAt(t).UTCOffsetMS
}
