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

// TimeUntilWarning spares a test the wait for a warning of AtRisk that must not come.
func (l *Lock) TimeUntilWarning() time.Duration {
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	return l.lease.warnAt() - bootTime()
}
