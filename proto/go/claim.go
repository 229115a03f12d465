// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import (
	"context"
	"math"
	"time"
)

// claim is a request for a lock and, once it is granted, the lock. The client's mutex guards it.
// Its channels and its context are for everybody.
type claim struct {
	keys    []string
	terms   *terms
	session *session // nil: it waits for one, or is over
	id      int64    // of the lock request; 0: none was sent

	settled chan struct{} // closed when it is granted or refused
	err     error         // why it was refused
	held    map[string]*grant
	atLeast int64 // for the unlock

	over     context.Context // ends with the lock
	endOver  context.CancelFunc
	loss     error       // why it was lost
	timer    *time.Timer // until the lease has run out, or the program waits for the end no more
	wanted   chan struct{}
	isWanted bool

	isEnding bool        // for the program
	onEnd    func(error) // gets the daemon's error
}

func newClaim(t *terms) *claim {
	c := &claim{keys: t.Keys, terms: t, settled: make(chan struct{}), wanted: make(chan struct{})}
	if len(t.Keys) == 0 {
		c.keys = []string{t.Key}
	}
	c.over, c.endOver = context.WithCancel(context.Background())
	return c
}

func (c *claim) grant(held map[string]*grant) {
	c.held = held
	close(c.settled)
}

func (c *claim) refuse(err error) {
	if c.err == nil && c.held == nil {
		c.err = err
		c.endOver()
		close(c.settled)
	}
}

func (c *claim) lose(why string) {
	if c.held != nil && c.loss == nil && !c.isEnding {
		c.loss = lostError(why)
		c.endOver()
	}
}

func (c *claim) want() {
	if !c.isWanted {
		c.isWanted = true
		close(c.wanted)
	}
}

// compare is called after a reconnect with the keys that the daemon has for it.
func (c *claim) compare(found map[string]*grant, reasons map[string]string) {
	n := 0
	for key, held := range c.held {
		if each := found[key]; each != nil && held.Fence == each.Fence {
			held.validUntil = each.validUntil
			n++
		} else {
			held.isGone = true
		}
	}
	if n < len(c.keys) {
		why := "no_session"
		for _, key := range c.keys {
			if reasons[key] != "" {
				why = reasons[key]
			}
		}
		c.lose(why)
	}
}

// validUntil is the time until which all its keys are certainly held.
func (c *claim) validUntil() time.Duration {
	first := time.Duration(math.MaxInt64)
	for _, held := range c.held {
		if held.validUntil < first {
			first = held.validUntil
		}
	}
	return first
}

// isGone says whether the daemon has reported all its keys as lost.
func (c *claim) isGone() bool {
	for _, held := range c.held {
		if !held.isGone {
			return false
		}
	}
	return true
}

// why says why it is not held any more.
func (c *claim) why() error {
	if c.loss != nil {
		return c.loss
	}
	return &Error{Reason: "not_held", Message: "the lock was unlocked before"}
}

// finish is called when the session has forgotten it.
func (c *claim) finish(err error) {
	c.session = nil
	c.endOver()
	if c.timer != nil {
		c.timer.Stop()
	}
	if c.onEnd != nil {
		if c.loss != nil {
			err = c.loss
		}
		c.onEnd(err)
		c.onEnd = nil
	}
}
