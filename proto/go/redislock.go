// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// The calls of gotomicro's redis-lock module, for programs that were written for it.

package rlock

import (
	"context"
	"errors"
	"time"
)

// RetryStrategy decides how long Client.Lock waits for a lock that others hold.
type RetryStrategy interface {
	// Next returns the time until the next attempt, or false if no attempt is left.
	Next() (time.Duration, bool)
}

// FixIntervalRetry allows Max attempts after the first one, with the same pause before each.
type FixIntervalRetry struct {
	Interval time.Duration
	Max      int
	count    int
}

// Next implements RetryStrategy.
func (r *FixIntervalRetry) Next() (time.Duration, bool) {
	r.count++
	return r.Interval, r.count <= r.Max
}

// TryLock is redis-lock's call, and its lock is not renewed: it ends after the expiration (100 ms
// to 24 hours) unless the program calls Refresh or AutoRefresh. New programs should use Acquire
// with Options.NoWait. If others hold the lock, the error is ErrFailedToPreemptLock.
//
// Without Unlock, the key stays locked until the expiration, even if the client is closed or the
// process ends.
//
// While Redis is down, TryLock fails at once with ErrUnavailable, and so do Refresh and Unlock of
// its lock.
func (c *Client) TryLock(ctx context.Context, key string, expiration time.Duration) (*Lock, error) {
	return c.try(ctx, key, expiration, 0)
}

// Lock is redis-lock's call, and its lock is not renewed: it ends after the expiration unless the
// program calls Refresh or AutoRefresh. New programs should use Acquire or Do.
//
// Lock waits until the context ends or the strategy allows no more attempts. An attempt in Redis
// can take as long as the timeout. Between the attempts the request is in the daemon's queue, so it
// is granted in order, and as soon as the lock is free.
//
// The error is ErrFailedToPreemptLock if others held the lock until the end. It matches
// context.DeadlineExceeded if the context or the attempts have timed out. It matches
// ErrUnavailable once Redis has been unusable for 3 seconds, whatever the strategy allows.
func (c *Client) Lock(ctx context.Context, key string, expiration time.Duration,
	retry RetryStrategy, timeout time.Duration) (granted *Lock, err error) {
	granted, err = c.try(ctx, key, expiration, timeout)
	mightSucceed := err == ErrFailedToPreemptLock || errors.Is(err, context.DeadlineExceeded) ||
		lastErrorOf(err) != ""
	if !mightSucceed || ctx.Err() != nil {
		return granted, err
	}
	firstErr, queuedAt := err, time.Now()
	pause, isWaiting := retry.Next()
	if !isWaiting {
		return nil, firstErr
	}
	l, err := c.request(ctx, dropInParams(key, expiration, timeout))
	if err != nil {
		return nil, err
	}
	defer func() {
		if granted == nil { // needed only if the strategy panics
			_ = l.Unlock(ctx)
		}
	}()
	redis := c.startMonitor(key)
	defer c.stopMonitor(key, redis)
	for isWaiting && awaitNextAttempt(ctx, l, redis, pause) {
		pause, isWaiting = retry.Next()
	}
	reply := l.stopWaiting(ctx.Err() != nil, holderCaller)
	if reply == nil {
		return l.outcome()
	}

	if isClosed(redis.failed) && ctx.Err() == nil {
		return nil, l.publicError(redis.err)
	}

	// The reply to the withdrawal says what was in the way.
	switch m := receive(ctx, reply, replyTime); {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case m == nil || c.session.isDown():
		return nil, l.publicError(c.session.unreachable())
	case m.Result.Cause == "":
		// The daemon has restarted, or has just answered the request.
		return nil, firstErr
	case m.Result.Cause != causeUnavailable:
		return nil, ErrFailedToPreemptLock
	case firstErr != ErrFailedToPreemptLock || time.Since(queuedAt) < answerTime:
		// Redis has not answered since the first attempt, or has had no time to.
		return nil, firstErr
	default:
		data := unavailableData(m.Result.LastError)
		failure := &Error{Reason: "unavailable", Message: "no attempts are left", Data: data}
		return nil, l.publicError(failure)
	}
}

// awaitNextAttempt waits for the pause between two attempts. It returns false if the wait for the
// lock has ended before.
func awaitNextAttempt(ctx context.Context, l *Lock, redis *monitor, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-l.settled:
	case <-redis.failed:
	case <-ctx.Done():
	}
	return !isClosed(l.settled) && !isClosed(redis.failed) && ctx.Err() == nil
}

// flight is the call of SingleflightLock that asks the daemon for a key.
type flight struct {
	ended chan struct{}
	err   error // the result of the call, once ended is closed
}

// SingleflightLock is like Lock, but of the goroutines that want a key, only one at a time asks the
// daemon and uses up its attempts. If Redis is unusable, they all fail together.
func (c *Client) SingleflightLock(ctx context.Context, key string, expiration time.Duration,
	retry RetryStrategy, timeout time.Duration) (*Lock, error) {
	for {
		c.mu.Lock()
		f := c.flights[key]
		if f == nil {
			f = &flight{ended: make(chan struct{})}
			c.flights[key] = f
			c.mu.Unlock()
			defer c.endFlight(key)
			l, err := c.Lock(ctx, key, expiration, retry, timeout)
			f.err = err
			return l, err
		}
		c.mu.Unlock()
		select {
		case <-f.ended:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if isOutage(f.err) {
			return nil, f.err
		}
	}
}

func (c *Client) endFlight(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.flights[key].ended)
	delete(c.flights, key)
}

// try makes one attempt.
func (c *Client) try(ctx context.Context, key string,
	expiration, timeout time.Duration) (*Lock, error) {
	params := dropInParams(key, expiration, timeout)
	params.Wait.isTry = true
	began := time.Now()
	l, err := c.acquire(ctx, params, holderCaller)

	// In redis-lock, an attempt that Redis does not answer ends with context.DeadlineExceeded.
	var refusal *Error
	if errors.As(err, &refusal) && refusal.Reason == "unavailable" &&
		refusal.Data["last_error"] != nil && timeout > 0 && time.Since(began) >= timeout {
		refusal.Reason, refusal.Data["cause"] = "timeout", causeUnavailable
	}
	return l, err
}

// AutoRefresh refreshes the lock after each interval. It returns nil when the lock is released, and
// ErrLockNotHold when it is lost. A refresh can take as long as the timeout. If one fails,
// AutoRefresh continues for as long as the lock lasts.
func (l *Lock) AutoRefresh(interval, timeout time.Duration) error {
	if interval <= 0 {
		return errors.New("rlock: the interval of AutoRefresh must be positive")
	}
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for !isClosed(l.notHeld) {
		select {
		case <-l.notHeld:
		case <-ticker.C:
			ctx, cancel := context.WithTimeout(context.Background(), timeout)
			_ = l.Refresh(ctx) // a loss ends the loop
			cancel()
		}
	}
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	if l.loss == nil {
		return nil
	}
	return l.publicError(l.loss)
}

func dropInParams(key string, expiration, timeout time.Duration) *lockParams {
	return &lockParams{
		Key:              key,
		TTLMS:            millis(expiration),
		LifetimeMS:       millis(expiration),
		AttemptTimeoutMS: millis(timeout),
	}
}

// isDropIn reports whether the request comes from a call of redis-lock. Only those are not renewed.
func (p *lockParams) isDropIn() bool {
	return !p.AutoRefresh
}

// publicError adds the lock's keys to an error. Callers of redis-lock's calls, however, get the
// very values that they compare with ==.
func (l *Lock) publicError(err error) error {
	switch {
	case err == nil:
		return nil
	case l.params.isDropIn() && errors.Is(err, ErrFailedToPreemptLock):
		return ErrFailedToPreemptLock
	case l.params.isDropIn() && errors.Is(err, ErrLockNotHold):
		return ErrLockNotHold
	}
	return withKeys(err, l.params.keys())
}
