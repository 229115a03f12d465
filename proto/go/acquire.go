// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// The life of a lock up to its grant.

package rlock

import (
	"context"
	"time"
)

// holder is who gets a lock and releases it.
type holder int

const (
	holderCaller   holder = iota
	holderFunction        // the lock must be passed to runAndRelease
)

// acquire asks for a lock and waits for it. If it returns an error, the request has ended.
func (c *Client) acquire(ctx context.Context, params *lockParams, h holder) (*Lock, error) {
	l, err := c.request(ctx, params)
	if err != nil {
		return nil, err
	}
	c.session.readBriefly(func() bool { return isClosed(l.settled) })
	if params.Wait.isTry {
		receive[struct{}](ctx, l.settled, l.tryTime()+replyTime)
	} else {
		select {
		case <-l.settled:
		case <-ctx.Done():
		}
	}

	// The daemon has the same deadline, and its error says what was in the way.
	isTimeout := ctx.Err() == context.DeadlineExceeded && !params.isDropIn()
	if isTimeout && !c.session.isDown() {
		receive[struct{}](context.Background(), l.settled, answerTime)
	}

	switch isSettled := l.stopWaiting(ctx.Err() != nil, h) == nil; {
	case isSettled && l.refusal != nil && l.refusal.Reason == "timeout":
		// The daemon can be a moment early, but callers expect the error to agree with ctx.Err().
		if receive(ctx, ctx.Done(), answerTime); ctx.Err() == context.Canceled {
			return nil, ctx.Err()
		}
		err := timeoutError(params.keys()[0], l.refusal.Data)
		if err.Data["cause"] == causeHeld && err.Data["foreign"] != true {
			err.Message += c.describeOwnHolder(ctx, params, err.Data["key"])
		}
		return nil, l.publicError(err)
	case isSettled:
		return l.outcome()
	case isTimeout:
		data := unavailableData(c.session.unreachable().Message)
		if wasGranted := l.fences != nil; wasGranted && !params.Wait.isTry && params.Job == nil {
			data = map[string]any{"cause": causeHeld} // most likely until just before the deadline
		}
		return nil, l.publicError(timeoutError(params.keys()[0], data))
	case ctx.Err() != nil:
		return nil, ctx.Err()
	default:
		return nil, l.publicError(c.session.unreachable())
	}
}

// request asks for a lock, and returns it in the state lockWaiting.
func (c *Client) request(ctx context.Context, params *lockParams) (*Lock, error) {
	if err := checkTexts(append([]string{params.Key, params.Note}, params.Keys...)...); err != nil {
		return nil, err
	}
	l := newLock(c.session, params)
	if err := c.submit(ctx, l.request); err != nil {
		return nil, l.publicError(err)
	}
	return l, nil
}

// tryTime is how long the daemon can take for a request that does not wait for a holder.
func (l *Lock) tryTime() time.Duration {
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	attempt := l.session.attemptTime
	if l.params.AttemptTimeoutMS != 0 {
		attempt = duration(l.params.AttemptTimeoutMS)
	}
	return attempt * time.Duration(len(l.params.keys()))
}

// outcome returns the result of a request that was granted or refused.
func (l *Lock) outcome() (*Lock, error) {
	if l.refusal != nil {
		return nil, l.publicError(l.refusal)
	}
	return l, nil
}

// stopWaiting hands the grant or the refusal to the caller, and returns nil. Otherwise it withdraws
// the request, and returns a channel for the daemon's reply. isLate means that the caller's context
// has ended.
func (l *Lock) stopWaiting(isLate bool, h holder) <-chan *message {
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	switch {
	case l.refusal != nil:
		return nil
	case l.state == lockWaiting:
		return l.release()
	case isLate && l.request.hasCooldown:
		// The work would not begin, but the cooldown would keep others from doing it.
		return l.release()
	}
	l.isHandedOver = true
	if h == holderFunction {
		l.isWorking = true
		l.session.working++
	}
	return nil
}
