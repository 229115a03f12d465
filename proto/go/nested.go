// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Recognizes a request that waits for a lock of its own caller. Goroutines have no identity, so the
// only evidence is that the request's context comes from that lock.

package rlock

import "context"

// lockContext is a context that ends with a lock. Contexts that are derived from it lead back to
// the lock through Value.
type lockContext struct {
	context.Context
	lock *Lock

	// The parent cannot be cancelled, so this context does not end with the parent's locks.
	isDetached bool
}

// conflictQuery is the key for Value that finds a held lock which excludes the request.
type conflictQuery struct {
	path   string
	params *lockParams
}

// conflict is the answer to a conflictQuery: the key that both locks have.
type conflict string

func (c lockContext) Value(key any) any {
	query, ok := key.(conflictQuery)
	if !ok {
		return c.Context.Value(key)
	}
	if key, ok := c.lock.excludes(query); ok {
		return conflict(key)
	}
	if c.isDetached {
		return nil
	}
	return c.Context.Value(key)
}

// excludes returns a key that the request cannot get while the lock is held.
func (l *Lock) excludes(query conflictQuery) (key string, ok bool) {
	own, other := l.params, query.params
	canShare := (own.Mode != "" && other.Mode != "") || (own.Limit > 1 && other.Limit > 1)
	if canShare || l.session.path != query.path || l.ctx.Err() != nil {
		return "", false
	}
	for _, key := range other.keys() {
		if _, ok := l.fences[key]; ok {
			return key, true
		}
	}
	return "", false
}

// nestedKey returns a key of the request that is held by a lock whose end also ends the context.
// Such a request can never be granted.
func (c *Client) nestedKey(ctx context.Context, params *lockParams) (key string, ok bool) {
	found, ok := ctx.Value(conflictQuery{c.session.path, params}).(conflict)
	// A context that cannot end has only the values of its parents.
	return string(found), ok && ctx.Done() != nil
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
	if _, ok := c.nestedKey(ctx, params); ok {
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
