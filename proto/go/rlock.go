// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Package rlock takes locks from the rlockd of this host. A lock holds on all hosts that share a
// Redis.
//
//	client := rlock.NewClient(rlock.Socket(""))
//
//	l, err := client.Acquire(ctx, "nightly-backup", nil)
//	if err != nil {
//		return err
//	}
//	defer l.Unlock(ctx)
//	return backUp(l.Context(), l.Fence())
//
// The daemon renews such a lock for as long as the program runs, also across a restart of the
// daemon. If the lock is lost nevertheless, its context is cancelled in time. The fence is a number
// that grows with every grant of the key: storage that refuses smaller ones is safe even from a
// program that has slept.
//
// Programs written for the redis-lock module of gotomicro need another import and another argument
// of NewClient. TryLock, Lock and SingleflightLock do what they do there: the lock ends by itself
// unless Refresh or AutoRefresh is called.
//
// One client serves all goroutines of a program.
package rlock

import (
	"context"
	"encoding/json"
	"os"
	"sync"
	"time"
)

const (
	defaultSocket = "/run/rlockd/rlockd.sock"
	sessionsMax   = 256
	idleTime      = 10 * time.Second // then a session without locks may be closed
)

// Socket is the path of a daemon's socket. "" is the one in $RLOCK_SOCKET, or else that of the
// daemon of this host.
type Socket string

// Client talks to one daemon. It connects with the first request.
//
// A session can hold a key only once. So there are several sessions if goroutines request a key
// that the program already holds. If there are sessionsMax, requests wait here, in order.
type Client struct {
	path string

	mu       sync.Mutex // guards all that follows, and all sessions and claims
	sessions []*session
	queue    []*claim                 // requests that wait for a session
	flights  map[string]chan struct{} // by key: closed when SingleflightLock has ended
	isClosed bool
}

// NewClient returns a client of the daemon at the socket.
func NewClient(socket Socket) *Client {
	path := string(socket)
	if path == "" {
		path = os.Getenv("RLOCK_SOCKET")
	}
	if path == "" {
		path = defaultSocket
	}
	return &Client{path: path, flights: map[string]chan struct{}{}}
}

// Options of a lock. Zero stands for the daemon's configuration.
type Options struct {
	Keys    []string      // further keys: all or none
	TTL     time.Duration // how long the others wait for the lock if this host crashes
	NoWait  bool          // fail at once if the lock is taken
	Shared  bool          // held together with others who share it, and with nobody else
	Limit   int           // the number of permits, on all hosts
	Permits int           // how many of them this lock takes
	AtLeast time.Duration // it stays taken for this long after the grant, even if it is unlocked
	MaxHold time.Duration // the daemon takes it away after this time
	Note    string        // a text that others see in `rlock list`
	Wanted  bool          // close the channel Wanted() when others begin to wait for the lock
}

// Acquire waits for the lock until the context ends. The daemon renews the lock until Unlock.
// Without options, nil will do.
func (c *Client) Acquire(ctx context.Context, key string, options *Options) (*Lock, error) {
	if options == nil {
		options = &Options{}
	}
	claim, err := c.begin(ctx, termsOf(key, options))
	if err != nil {
		return nil, err
	}
	return c.await(ctx, claim)
}

// Call calls any method of rlock-protocol(7), with its names and units. The result is stored in
// *result, as by json.Unmarshal, unless that is nil. A lock that is taken in this way survives a
// restart of the daemon, but nothing reports its loss.
func (c *Client) Call(ctx context.Context, method string, params map[string]any, result any) error {
	raw, err := checkCall(method, params)
	if err != nil {
		return err
	}
	answer := make(chan *reply, 1)
	c.mu.Lock()
	if c.isClosed {
		c.mu.Unlock()
		return errClosed
	}
	if len(c.sessions) == 0 {
		c.sessions = append(c.sessions, newSession(c))
	}
	s := c.sessions[0]
	ending := s.fencesOf(method, raw)
	onReply := func(r *reply) { answer <- r }
	request := &call{ctx: ctx, method: method, params: raw, onReply: func(r *reply) {
		s.keep(method, ending, r)
		onReply(r)
	}}
	s.ask(request)
	c.mu.Unlock()
	select {
	case r := <-answer:
		if r.err != nil || result == nil {
			return r.error()
		}
		return json.Unmarshal(r.result, result)
	case <-ctx.Done():
		c.mu.Lock()
		defer c.mu.Unlock()
		onReply = func(r *reply) { s.giveBack(method, r) }
		s.cancel(request.id) // a `watch`, for example
		select {
		case r := <-answer: // it came at the same moment
			onReply(r)
		default:
		}
		return ctx.Err()
	}
}

// Close gives back all locks of the client, and ends its connections. If the daemon is away, the
// locks end with the program, or after a minute.
func (c *Client) Close() error {
	c.mu.Lock()
	c.isClosed = true
	sessions := c.sessions
	c.sessions = nil
	for _, claim := range c.queue {
		claim.refuse(errClosed)
	}
	c.queue = nil
	for _, s := range sessions {
		s.close()
	}
	c.mu.Unlock()
	for _, s := range sessions {
		<-s.ended
	}
	return nil
}

var errClosed = &Error{Reason: "unavailable", Message: "the client was closed"}

// begin requests a lock.
func (c *Client) begin(ctx context.Context, t *terms) (*claim, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := t.check(); err != nil {
		return nil, err
	}
	claim := newClaim(t)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosed {
		return nil, errClosed
	}
	for _, s := range c.sessions {
		if s.isFree(claim) {
			s.add(claim)
			return claim, nil
		}
	}
	if len(c.sessions) == sessionsMax {
		if t.Wait != nil { // a single attempt
			return nil, &Error{Reason: "held", Message: "this program has or wants the lock"}
		}
		c.queue = append(c.queue, claim)
		return claim, nil
	}
	s := newSession(c)
	c.sessions = append(c.sessions, s)
	s.add(claim)
	return claim, nil
}

// await waits for the reply to the request, and withdraws it if the context ends before.
func (c *Client) await(ctx context.Context, claim *claim) (*Lock, error) {
	select {
	case <-claim.settled:
	case <-ctx.Done():
		c.end(claim, func(error) {})
		return nil, ctx.Err()
	}
	if claim.err != nil {
		return nil, claim.err
	}
	return &Lock{client: c, claim: claim}, nil
}

// end gives the lock back or withdraws the request. onEnd gets the daemon's error.
func (c *Client) end(claim *claim, onEnd func(error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, queued := range c.queue {
		if queued == claim {
			c.queue = append(c.queue[:i], c.queue[i+1:]...)
			onEnd(nil)
			return
		}
	}
	if claim.session == nil || claim.isEnding {
		onEnd(claim.why())
		return
	}
	claim.onEnd = onEnd
	claim.session.end(claim)
}

// placeNext is called for each key that the session has given back.
func (c *Client) placeNext(s *session) {
	for i, claim := range c.queue {
		if s.isFree(claim) {
			c.queue = append(c.queue[:i], c.queue[i+1:]...)
			s.add(claim)
			return
		}
	}
	last := len(c.sessions) - 1
	if last > 0 && c.sessions[last].isIdle() {
		c.sessions[last].close()
		c.sessions = c.sessions[:last]
	}
}
