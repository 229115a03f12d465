// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Who reads the connection. Waking another goroutine or starting a timer wakes a thread, which can
// take as long as the daemon needs for a request. So a caller that is alone reads its own reply,
// and the session's goroutine stands by:
//
//	readerSession --(no reply is due)--> readerNobody <--> readerCaller
//	      ^                                   |
//	      +--(a reply is due, or no callers)--+

package rlock

import (
	"context"
	"time"
)

type reader int

const (
	readerSession reader = iota
	readerNobody
	readerCaller
)

// standbyTime is how long a caller reads without looking at its context. A notification stays
// unread for at most twice as long.
const standbyTime = 10 * time.Millisecond

// readAll is the work of the session's goroutine until the connection ends.
func (s *session) readAll(conn *connection) error {
	for {
		m, err := conn.receive()
		if err != nil {
			return err
		}
		s.mu.Lock()
		s.dispatch(m)
		if m.Method == "" && s.repliesDue == 0 && !s.isClosed {
			s.standBy(conn)
		}
		s.mu.Unlock()
	}
}

// standBy leaves the connection to the callers for as long as they keep reading it.
func (s *session) standBy(conn *connection) {
	s.reader = readerNobody
	for {
		s.mu.Unlock()
		receive[struct{}](context.Background(), s.wakeUp, standbyTime)
		s.mu.Lock()
		isNeeded := s.repliesDue > 0 || s.isClosed || time.Now().After(conn.deadline)
		if isNeeded && s.reader == readerNobody {
			break
		}
	}
	s.reader = readerSession
	conn.setDeadline(time.Time{})
}

// readBriefly reads until the caller's reply has arrived, if nobody else is reading. It gives up
// after standbyTime or an error, so the caller must still wait for the reply in the usual way.
func (s *session) readBriefly(hasArrived func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.reader != readerNobody {
		return
	}
	s.reader = readerCaller
	conn := s.conn
	if time.Until(conn.deadline) < standbyTime/4 { // many calls share one deadline
		conn.setDeadline(time.Now().Add(standbyTime))
	}
	for !hasArrived() {
		s.mu.Unlock()
		m, err := conn.receive()
		s.mu.Lock()
		if err != nil {
			break
		}
		s.dispatch(m)
	}
	s.reader = readerNobody
	if s.repliesDue > 0 {
		s.endStandby()
	}
}

func (s *session) endStandby() {
	select {
	case s.wakeUp <- struct{}{}:
	default: // the goroutine has not seen the previous signal yet
	}
}
