// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Recognizes a request that waits for a lock of its own caller. Goroutines have no identity, so the
// only evidence is that the request's context comes from that lock. A context can have the lock's
// values and still outlast it, so the mistake is certain only if both have the same Done channel.

package rlock

import (
	"context"
	"fmt"
)

// lockContext is a context that ends with a lock. Contexts that are derived from it lead back to
// the lock through Value.
type lockContext struct {
	context.Context
	lock   *Lock
	parent context.Context // the argument of Do; nil for Lock.Context, which has no parent
}

// A *conflictQuery is the key for Value that finds a held lock which excludes the request. It is a
// pointer, because a context can use its keys in a map.
type conflictQuery struct {
	path   string
	params *lockParams

	// If this is set, a lock counts only if its end certainly ends this context.
	mustEnd context.Context
}

// conflict is the answer to a conflictQuery: the key that both locks have.
type conflict string

func (c lockContext) Value(key any) any {
	query, ok := key.(*conflictQuery)
	if !ok {
		return c.Context.Value(key)
	}
	if query.mustEnd != nil && query.mustEnd.Done() != c.Done() {
		return nil
	}
	if key, ok := c.lock.excludes(query); ok {
		return conflict(key)
	}
	outer := *query
	if outer.mustEnd != nil {
		outer.mustEnd = c.parent
	}
	return c.Context.Value(&outer)
}

func (c lockContext) String() string {
	return fmt.Sprint(c.Context)
}

// excludes returns a key that the request cannot get while the lock is held.
func (l *Lock) excludes(query *conflictQuery) (key string, ok bool) {
	own, other := l.params, query.params
	hasPermitsLeft := own.Limit > 1 && permitsOf(own)+permitsOf(other) <= other.Limit
	canShare := (own.Mode != "" && other.Mode != "") || hasPermitsLeft
	if canShare || l.session.path != query.path || isClosed(l.notHeld) {
		return "", false
	}
	for _, key := range other.keys() {
		if _, ok := l.fences[key]; ok {
			return key, true
		}
	}
	return "", false
}

func permitsOf(params *lockParams) int {
	if params.Permits == 0 {
		return 1
	}
	return params.Permits
}

// nestedKey returns a key of the request that is held by a lock whose end also ends the context.
// Such a request can never be granted.
func (c *Client) nestedKey(ctx context.Context, params *lockParams) (key string, ok bool) {
	found, ok := ctx.Value(&conflictQuery{c.session.path, params, ctx}).(conflict)
	return string(found), ok
}

func nestedError(key string) *Error {
	return &Error{
		Reason:  "already_held",
		Message: "the lock is nested in one that holds the key, and would wait for itself",
		Data:    map[string]any{"key": key},
	}
}

// describeOwnHolder returns the end of the message for a timeout, if the holder is in this program.
func (c *Client) describeOwnHolder(ctx context.Context, params *lockParams, key any) string {
	if ctx.Value(&conflictQuery{path: c.session.path, params: params}) != nil {
		return ": the caller itself, because this lock is nested in one that holds the key"
	}
	if key, ok := key.(string); ok && c.session.holds(key) {
		return ": this client itself, in another goroutine or around this call"
	}
	return ""
}

func (s *session) holds(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.requests {
		if r.lock != nil && r.lock.state == lockHeld && r.lock.fences[key] != 0 {
			return true
		}
	}
	return s.rawLocks[key] != 0
}
