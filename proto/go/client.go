// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import (
	"context"
	"errors"
	"os"
	"runtime"
	"sync"
	"time"
)

const defaultSocket = "/run/rlockd/rlockd.sock"

// Socket is the path of a daemon's socket. The empty string stands for $RLOCK_SOCKET, or else
// /run/rlockd/rlockd.sock.
type Socket string

// Client has one connection to a daemon, which it opens for the first request. It is safe for
// concurrent use. Goroutines that ask for the same key exclude each other, as processes do, and are
// served in order.
type Client struct {
	session *session

	closing sync.Once
	probes  chan struct{} // has an element for each monitor that is asking the daemon

	mu       sync.Mutex          // guards the maps
	flights  map[string]*flight  // by key
	monitors map[string]*monitor // by key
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
	c := &Client{
		session:  newSession(path),
		probes:   make(chan struct{}, maxProbes),
		flights:  map[string]*flight{},
		monitors: map[string]*monitor{},
	}
	runtime.SetFinalizer(c, (*Client).finalize)
	return c
}

// Options describe a lock. A zero value stands for the daemon's default. A lock can have up to 32
// different keys, and a repeated key counts once.
type Options struct {
	Keys    []string      // further keys, which are acquired together or not at all
	TTL     time.Duration // the expiry of the lease: how long others wait if this host dies
	NoWait  bool          // fail at once if the lock is held
	Shared  bool          // acquire a shared (read) lock
	Limit   int           // use the key as a semaphore with this many permits, across all hosts
	Permits int           // how many permits of the semaphore to acquire
	AtLeast time.Duration // keep the key locked for this long after the grant, even if released
	MaxHold time.Duration // take the lock away after this time; others wait up to one TTL longer
	Note    string        // a text that `rlock list` shows
	Wanted  bool          // close the channel Lock.Wanted when others begin to wait

	FailFast bool // fail with ErrUnavailable instead of waiting for Redis or for the end of a stall
}

// Acquire waits until the lock is granted or the context ends. The daemon renews the lock until
// Unlock. The options can be nil.
//
// If the context's deadline passes, the error matches context.DeadlineExceeded, and also ErrHeld or
// ErrUnavailable. Acquire waits up to half a second longer for the daemon to report that cause.
//
// Locks are not re-entrant. If the context is that of Do or Lock.Context for a lock that excludes
// this one, and has neither a deadline nor a cancellation of its own, Acquire fails at once with
// the reason "already_held". With a deadline, the error of the timeout reports that mistake.
func (c *Client) Acquire(ctx context.Context, key string, options *Options) (*Lock, error) {
	if options == nil {
		options = &Options{}
	}
	params := lockParamsOf(key, options)
	params.Wait.deadline, _ = ctx.Deadline()
	if params.Wait.deadline.IsZero() && !options.NoWait {
		if key, ok := c.nestedKey(ctx, params); ok && ctx.Err() == nil {
			return nil, withKeys(nestedError(key), params.keys())
		}
	}
	return c.acquire(ctx, params)
}

// Do acquires the lock with the default options, calls work, and releases the lock, also if work
// panics. The context of work is cancelled when ctx ends or the lock is lost.
//
// If the lock was lost, the error matches ErrLost, whatever work has returned. Otherwise it is the
// error of Acquire or of work, or else the failure of a call of Lock.Rest.
func (c *Client) Do(ctx context.Context, key string,
	work func(context.Context, *Lock) error) error {
	return c.DoWithOptions(ctx, key, nil, work)
}

// DoWithOptions is like Do, with the options of Acquire. They can be nil.
func (c *Client) DoWithOptions(ctx context.Context, key string, options *Options,
	work func(context.Context, *Lock) error) error {
	l, err := c.Acquire(ctx, key, options)
	if err != nil {
		return err
	}
	return l.runAndRelease(ctx, work)
}

// runAndRelease is the part of Do that follows the grant.
func (l *Lock) runAndRelease(ctx context.Context,
	work func(context.Context, *Lock) error) (err error) {
	parent := ctx
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		<-l.ctx.Done() // at the latest when the lock is released below
		cancel()
	}()
	defer func() {
		switch ended := l.unlock(context.Background()); {
		case errors.Is(ended, ErrLost) && err != nil:
			err = &lossDuringWork{loss: l.publicError(ended).(*Error), work: err}
		case ended == errReleased || (errors.Is(ended, ErrUnavailable) && ended != errNoCooldown):
			// The work was protected, and the lock has ended all the same.
		case err == nil:
			err = l.publicError(ended)
		}
	}()
	return work(lockContext{Context: ctx, lock: l, parent: parent}, l)
}

// Close releases all locks of the client, fails its pending calls, and closes the connection. It
// waits at most 5 seconds for a daemon that is restarting. After that, the client delivers the
// releases in the background, and the end of the program releases the locks, too. Close returns an
// error only if the daemon has not confirmed the cooldown of a call of Lock.Rest.
//
// Close cancels the contexts of the locks, but does not wait for their work, so stop that work
// first. A job that still runs counts as failed.
//
// A client that is dropped without Close keeps its locks. Once it has none, the garbage collector
// closes it.
func (c *Client) Close() (err error) {
	c.closing.Do(func() {
		done, cooldowns := c.session.close()
		if done != nil {
			receive(context.Background(), done, replyTime)
		}
		for _, pending := range cooldowns {
			if len(pending.reply) == 0 {
				err = withKeys(errNoCooldown, pending.keys)
			} else if m := <-pending.reply; m.Error != nil && !m.awaitsRedis() {
				err = withKeys(m.Error, pending.keys)
			}
		}
	})
	return err
}

// finalize closes a client that the program has dropped. While the session has locks, the decision
// is left to a later collection.
func (c *Client) finalize() {
	if c.session.isIdle() {
		c.session.close()
	} else {
		runtime.SetFinalizer(c, (*Client).finalize)
	}
}

// submit opens a request of the program, unless the context has ended or the client is closed.
func (c *Client) submit(ctx context.Context, r *request) error {
	defer runtime.KeepAlive(c) // the session looks idle until it has the request
	if err := ctx.Err(); err != nil {
		return err
	}
	c.session.mu.Lock()
	defer c.session.mu.Unlock()
	if c.session.isClosed {
		return errClosed
	}
	c.session.submit(r)
	return nil
}
