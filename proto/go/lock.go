// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import (
	"context"
	"time"
)

// Lock is a lock that was granted. It is safe for concurrent use.
type Lock struct {
	session *session
	request *request // stays open until lockEnded; its id identifies the lock
	params  *lockParams
	ctx     context.Context
	cancel  func(cause error)
	wanted  chan struct{}
	notHeld chan struct{} // closed when the lock is lost or has ended

	settled chan struct{} // closed when the request has been granted or refused
	refusal *Error        // final after stopWaiting
	fences  map[string]int64

	// The session's mutex guards the remaining members.
	isHandedOver bool              // the caller has got the grant
	isWorking    bool              // the grant was handed over to a function, which releases it
	cancelWork   func(cause error) // cancels the context of that function; nil before it begins

	state     lockState
	lease     lease
	loss      *Error        // why the lock was lost, or nil
	grantedAt time.Duration // the bootTime at which the daemon sent the grant
	atLeastMS int64         // set by Rest

	exitStatus int // of a job that was granted: exitFailure until its work has succeeded
}

func newLock(s *session, params *lockParams) *Lock {
	l := &Lock{
		session: s,
		params:  params,
		wanted:  make(chan struct{}),
		notHeld: make(chan struct{}),
		settled: make(chan struct{}),
		lease:   lease{atRisk: make(chan struct{})},
	}
	l.request = &request{method: "lock", params: params, isRepeatable: true, lock: l}
	l.request.hasCooldown = params.AtLeastMS != 0 || params.Job != nil
	if params.Job != nil {
		l.request.giveUpAt = time.Now().Add(params.Job.waitForDaemon())
	}
	l.ctx, l.cancel = withCancelCause(context.Background())
	return l
}

// Context returns a context that is cancelled when the lock is lost or released, or its client is
// closed. It does not inherit from the context that was passed to Acquire; Do joins the two.
func (l *Lock) Context() context.Context {
	return lockContext{Context: l.ctx, lock: l}
}

// Valid reports whether the lock is certainly held at this moment. It does not ask the daemon.
// After a long pause of the program, it is false until the daemon has confirmed the lock.
func (l *Lock) Valid() bool {
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	return l.state == lockHeld && bootTime() < l.lease.validUntil
}

// Fence returns the fencing token. With several keys, it is that of the key argument of Acquire.
func (l *Lock) Fence() int64 {
	return l.fences[l.params.keys()[0]]
}

// Fences returns the fencing token of each key.
func (l *Lock) Fences() map[string]int64 {
	fences := make(map[string]int64, len(l.fences))
	for key, fence := range l.fences {
		fences[key] = fence
	}
	return fences
}

// AtRisk returns a channel that is closed when the lease has only 40% of its ttl left, because
// Redis or the daemon does not respond. Use the remaining time to stop the work. The channel is
// also closed by a loss that comes without a warning. If the lock is renewed after a warning, later
// calls return a new channel.
func (l *Lock) AtRisk() <-chan struct{} {
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	return l.lease.atRisk
}

// Wanted returns a channel that is closed when others, on any host, begin to wait for the lock. It
// requires Options.Wanted.
func (l *Lock) Wanted() <-chan struct{} {
	return l.wanted
}

// Refresh renews the lease in Redis, and waits for the reply. The error matches ErrLockNotHold if
// the lock was lost or released, and ErrUnavailable if there is no reply within 30 seconds, or within
// Options.TTL if that is longer.
func (l *Lock) Refresh(ctx context.Context) error {
	return l.publicError(l.refresh(ctx, nil))
}

// SetNote changes the text that `rlock list` shows. It waits as Refresh does.
func (l *Lock) SetNote(ctx context.Context, note string) error {
	if err := checkTexts(note); err != nil {
		return err
	}
	return l.publicError(l.refresh(ctx, &note))
}

func (l *Lock) refresh(ctx context.Context, note *string) error {
	s := l.session
	reply := make(chan error, 1)
	r := &request{method: "refresh", isRepeatable: true, onReply: func(m *message) {
		l.onMessage(m)
		reply <- m.err()
	}}
	s.mu.Lock()
	if l.state == lockHeld && ctx.Err() == nil {
		params := refreshParams{Lock: l.request.id, Note: note}
		if l.params.isDropIn() {
			// With only a lifetime, the daemon would not renew the lease in Redis.
			params.TTLMS, params.LifetimeMS = l.params.TTLMS, l.params.LifetimeMS
		}
		r.params = params
		s.submit(r)
	}
	s.mu.Unlock()

	s.readBriefly(func() bool { return !r.isSent || len(reply) > 0 })
	limit := time.Duration(l.params.TTLMS) * time.Millisecond
	if limit < refreshTime {
		limit = refreshTime
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case err := <-reply:
		return err
	case <-l.notHeld:
	case <-ctx.Done():
	case <-timer.C:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.forget(r)
	switch {
	case l.state != lockHeld:
		return l.whyNotHeld()
	case ctx.Err() != nil:
		return ctx.Err()
	default:
		return unreachableError(s.path, s.failure)
	}
}

// Rest keeps the key locked for atLeast after the grant, even if the lock is released earlier. It
// takes effect with Unlock or Client.Close. Call it when the work has succeeded, so that another
// host can retry work that has failed. For a scheduled job, use Client.RunJob instead.
func (l *Lock) Rest(atLeast time.Duration) {
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	l.atLeastMS = millis(atLeast)
}

// Unlock releases the lock, whatever it returns. The error matches ErrLockNotHold if the lock was
// lost or released before.
//
// Unlock waits at most 5 seconds for the daemon's reply. A context that has already ended is
// ignored, so that a deferred Unlock reports its result. If the context ends during the wait, the
// daemon has another half second. Without a reply, the client delivers the release in the
// background. If the cooldown of Rest depends on that, the error matches ErrUnavailable. Unlock
// also fails then if the lock might have expired. The cooldown is lost if the program exits before
// the daemon is back. The end of the process releases the lock, but syscall.Exec does not.
//
// Unlock does not always wait for Redis, so it can miss a key that was deleted or overwritten
// there. Refresh reports that, and so does Unlock if the daemon has lease.linger = 0.
func (l *Lock) Unlock(ctx context.Context) error {
	if ctx.Err() != nil {
		ctx = context.Background()
	}
	return l.publicError(l.unlock(ctx))
}

func (l *Lock) unlock(ctx context.Context) error {
	l.session.mu.Lock()
	if l.state == lockEnded {
		defer l.session.mu.Unlock()
		return l.whyNotHeld()
	}
	loss, wasValid := l.loss, bootTime() < l.lease.validUntil
	needsCooldown := l.needsCooldown()
	reply := l.release()
	l.session.mu.Unlock()

	l.session.readBriefly(func() bool { return len(reply) > 0 })
	m := receive(ctx, reply, replyTime)
	if m == nil && ctx.Err() != nil {
		m = receive(context.Background(), reply, answerTime)
	}
	switch {
	case loss != nil:
		return loss
	case !m.isFromDaemon() && !wasValid:
		return lostError("expired")
	case !m.isFromDaemon() && needsCooldown && (m != nil || ctx.Err() == nil):
		// The cooldown is dropped if the program exits before the daemon is back.
		return errNoCooldown
	case m == nil:
		// The request stays open, so the daemon releases the lock when it is back.
		return ctx.Err()
	case wasValid && m.Error.why() == "unknown" && needsCooldown:
		// No daemon is known to have carried out the request.
		return errNoCooldown
	case wasValid && m.Error.why() == "unknown":
		// A daemon that has restarted does not know that it has already released the lock.
		return nil
	default:
		return m.err()
	}
}
