// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// How a session ends. `bye` ends all locks, so it waits for the functions that run under a lock:
//
//	open --(Close)--> isClosed --(no function is running)--> isLeaving --(`bye`)--> ended

package rlock

// pendingRelease is an `unlock` for whose reply Close waits.
type pendingRelease struct {
	keys          []string
	reply         <-chan *message
	needsCooldown bool // the keys are to stay locked, so Close reports a failure
}

// close refuses further requests, and ends all that no running function needs. It returns the
// releases to wait for, and a channel that is closed when the session has ended. The channel is nil
// if there is no reason to wait for that.
func (s *session) close() (done <-chan struct{}, releases []pendingRelease) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		return nil, nil
	}
	s.isClosed = true
	defer s.endStandby()
	hadLocks := s.mightHaveLocks()

	// Waiting requests end first, so that none of them gets a key that is released below.
	for _, r := range s.sortedRequests() {
		s.endCall(r)
	}
	for _, r := range s.sortedRequests() {
		if l := r.lock; l != nil {
			needsCooldown := l.state == lockHeld && l.needsCooldown()
			if reply := l.onClose(); reply != nil {
				releases = append(releases, pendingRelease{l.params.keys(), reply, needsCooldown})
			}
		}
	}
	if s.working > 0 {
		return nil, append(releases, s.releaseRawLocks()...)
	}
	return s.leave(hadLocks), releases
}

// endCall fails a request whose caller has not got its result.
func (s *session) endCall(r *request) {
	switch l := r.lock; {
	case l != nil && !l.isHandedOver:
		l.refuse(errClosed)
	case l != nil:
		// onClose decides.
	case s.refreshesWork(r):
		// The lock stays, so its function can wait for the reply.
	default:
		if r.isSent && canWait(r.method) {
			s.unlock(r.withdrawal(), nil)
		}
		s.failCaller(r, errClosed)
	}
}

// refreshesWork reports whether the request is a refresh of a lock that a function runs under.
func (s *session) refreshesWork(r *request) bool {
	params, ok := r.params.(refreshParams)
	if !ok {
		return false
	}
	target := s.requests[params.Lock]
	return target != nil && target.lock.isWorking
}

// onClose handles the closing of the client for a lock that its caller has got. It returns a
// channel for the reply if the lock needs an `unlock` of its own, and otherwise nil.
func (l *Lock) onClose() <-chan *message {
	l.cancelContexts(l.closedError())
	var needsUnlock bool
	switch {
	case l.isWorking:
		// The function releases the lock when it ends.
		return nil
	case l.params.isDropIn():
		// The key stays locked until its expiration, which only Rest can postpone.
		restsUntil := l.grantedAt + duration(l.atLeastMS)
		needsUnlock = l.state == lockHeld && restsUntil > l.lease.expiresAt
	case l.session.working > 0:
		// `bye` comes only after the other locks' work.
		needsUnlock = true
	default:
		// `bye` cannot carry a cooldown.
		needsUnlock = l.state == lockHeld && l.needsCooldown()
	}
	l.lose("closed")
	if needsUnlock {
		return l.release()
	}
	l.end()
	return nil
}

// checkNotCancelled fails if Close has cancelled the lock's work.
func (l *Lock) checkNotCancelled() error {
	if l.state == lockHeld && l.session.isClosed {
		return l.closedError()
	}
	return nil
}

func (l *Lock) closedError() error {
	return withKeys(errClosed, l.params.keys())
}

// releaseRawLocks releases the locks of Call.
func (s *session) releaseRawLocks() (releases []pendingRelease) {
	for key, fence := range s.rawLocks {
		reply := make(chan *message, 1)
		s.unlock(unlockParams{Key: key, Fence: fence}, func(m *message) { reply <- m })
		releases = append(releases, pendingRelease{reply: reply})
	}
	s.rawLocks = map[string]int64{}
	return releases
}

// endWork is called when a function has ended and its lock has been released.
func (s *session) endWork() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.working--; s.working == 0 && s.isClosed {
		s.leave(s.mightHaveLocks())
	}
}

// leave sends `bye`. It returns a channel that is closed when the daemon has released the locks, or
// nil if there is nothing to wait for.
func (s *session) leave(hasLocks bool) <-chan struct{} {
	s.isLeaving = true
	s.rawLocks = map[string]int64{}
	if !s.isRunning {
		return nil
	}

	// Unlike a closed socket, `bye` does not trigger lock.rest_after_loss. Only its reply shows
	// that it has arrived, because a daemon that is stopping discards requests.
	s.submit(&request{
		method: "bye", params: struct{}{}, isRepeatable: true, isRelease: hasLocks,
		onReply: func(*message) { s.isDurable = false },
	})
	switch {
	case s.conn == nil || s.isDurable:
		// The session's goroutine delivers `bye`, if necessary to the next daemon.
	case s.isOpen:
		s.conn.endAfter(replyTime)
	default:
		s.conn.endAfter(0)
	}

	if hasLocks {
		return s.ended
	}
	if s.isOpen {
		return s.conn.closed
	}
	return nil
}
