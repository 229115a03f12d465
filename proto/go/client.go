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
// With Options.AtLeast, a grant that comes after the context has ended is released without its
// cooldown.
//
// Locks are not re-entrant. If the context is that of Do or Lock.Context for a lock that excludes
// this one, and has neither a deadline nor a cancellation of its own, Acquire fails at once with
// the reason "already_held". With a deadline, the error of the timeout reports that mistake.
func (c *Client) Acquire(ctx context.Context, key string, options *Options) (*Lock, error) {
	return c.acquireWithOptions(ctx, key, options, holderCaller)
}

func (c *Client) acquireWithOptions(ctx context.Context, key string, options *Options,
	h holder) (*Lock, error) {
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
	return c.acquire(ctx, params, h)
}

// Do acquires the lock with the default options, calls work, and releases the lock, also if work
// panics. The context of work is cancelled when ctx ends, the lock is lost, or the client is
// closed.
//
// If the lock was lost, the error matches ErrLost, whatever work has returned. Otherwise it is the
// error of Acquire or of work, or else the failure of a call of Lock.Rest. Work that returns nil
// after Close might have stopped early, so the error then matches ErrUnavailable.
func (c *Client) Do(ctx context.Context, key string,
	work func(context.Context, *Lock) error) error {
	return c.DoWithOptions(ctx, key, nil, work)
}

// DoWithOptions is like Do, with the options of Acquire. They can be nil.
func (c *Client) DoWithOptions(ctx context.Context, key string, options *Options,
	work func(context.Context, *Lock) error) error {
	l, err := c.acquireWithOptions(ctx, key, options, holderFunction)
	if err != nil {
		return err
	}
	return l.runAndRelease(ctx, func(workCtx context.Context, l *Lock) error {
		if err := work(workCtx, l); err != nil {
			return err
		}
		l.session.mu.Lock()
		defer l.session.mu.Unlock()
		return l.checkNotCancelled()
	})
}

// runAndRelease is the part of Do that follows the grant.
func (l *Lock) runAndRelease(ctx context.Context,
	work func(context.Context, *Lock) error) (err error) {
	defer l.session.endWork()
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
	return work(l.workContext(ctx), l)
}

// workContext returns a context that ends with its parent or with Lock.Context.
func (l *Lock) workContext(parent context.Context) context.Context {
	ctx, cancel := withCancelCause(parent)
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	l.cancelWork = cancel
	if l.state != lockHeld {
		cancel(nil)
	} else if l.session.isClosed {
		cancel(l.closedError())
	}
	return lockContext{Context: ctx, lock: l, parent: parent}
}

// Close fails the client's pending and later calls, and cancels the contexts of its locks. What
// becomes of a lock depends on the call that has acquired it:
//
//   - A lock of Do, DoWithOptions or RunJob stays held until its function ends. Close does not wait
//     for that, so the function can call it. Since Go 1.20, context.Cause reports the closing.
//   - A lock of Acquire or Call is released.
//   - A lock of TryLock, Lock or SingleflightLock stays until its expiration.
//
// The connection ends with the last function. Close waits at most 5 seconds for a daemon that is
// restarting. After that, the client delivers the releases in the background, and the end of the
// program releases the locks, too. Close returns an error only if the daemon has not confirmed the
// cooldown of a call of Lock.Rest.
//
// A client that is dropped without Close keeps its locks. Once it has none, the garbage collector
// closes it.
func (c *Client) Close() (err error) {
	c.closing.Do(func() {
		done, releases := c.session.close()
		limited, cancel := context.WithTimeout(context.Background(), replyTime)
		defer cancel()
		if done != nil {
			receive(limited, done, replyTime)
		}
		for _, pending := range releases {
			switch m := receive(limited, pending.reply, replyTime); {
			case !pending.needsCooldown:
			case m == nil:
				err = withKeys(errNoCooldown, pending.keys)
			case m.Error != nil && !m.awaitsRedis():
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
