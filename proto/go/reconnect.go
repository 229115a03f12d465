// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// The goroutine that keeps a session connected, and reads the daemon's messages.

package rlock

import (
	"crypto/rand"
	"encoding/hex"
	"time"
)

const (
	minRetryPause = 5 * time.Millisecond
	maxRetryPause = 500 * time.Millisecond
)

// run connects again and again, until the session is closed or the daemon has been away for too
// long. After that, the next request begins a session with another name.
func (s *session) run() {
	name, lastOpen := randomName(), time.Now()
	for {
		err := s.serve(name)

		s.mu.Lock()
		if s.isOpen {
			lastOpen = time.Now()
		}
		away, patience := time.Since(lastOpen), startTime
		if s.isDurable {
			patience = graceTime
		}
		s.onBreak(err)
		if s.isClosed || err == errTooOld || away > patience {
			s.abandon(unreachableError(s.path, err), "disconnected")
			s.isRunning = false
			s.mu.Unlock()
			return
		}
		s.mu.Unlock()

		pause := minRetryPause + away/4
		if pause > maxRetryPause {
			pause = maxRetryPause
		}
		time.Sleep(pause)
	}
}

// serve makes one connection, and returns why it has ended.
//
// There is no time limit for `hello`: closing the connection would end the session, and with it the
// locks that a slow daemon still holds. Locks and callers have time limits of their own.
func (s *session) serve(name string) error {
	conn, err := dial(s.path)
	if err != nil {
		return err
	}
	defer conn.close()

	s.mu.Lock()
	if s.isClosed {
		s.mu.Unlock()
		return errClosed
	}
	s.conn, s.failure = conn, nil
	s.lastID++
	askedAt := bootTime()
	conn.send(s.lastID, "hello", helloParams{Name: name, GraceMS: millis(graceTime)})
	s.mu.Unlock()

	m, err := conn.receive()
	switch {
	case err != nil:
		return err
	case m.reason() == "invalid_params":
		return errTooOld
	case m.Error != nil:
		return m.Error
	}
	s.mu.Lock()
	s.onOpen(&m.Result, askedAt)
	s.mu.Unlock()
	return s.readAll(conn)
}

// randomName returns the name of a session, which is a secret.
func randomName() string {
	var random [16]byte
	if _, err := rand.Read(random[:]); err != nil {
		panic(err) // the kernel has no source of randomness
	}
	return hex.EncodeToString(random[:])
}
