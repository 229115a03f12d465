// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import (
	"bufio"
	"net"
	"sync"
	"syscall"
	"time"
)

// connection sends and receives lines of JSON. Sending never blocks, so that a daemon that hangs
// cannot keep a caller from seeing the end of its context.
type connection struct {
	socket *net.UnixConn
	raw    syscall.RawConn
	reader *bufio.Reader
	closed chan struct{}

	partial  []byte    // the beginning of a line that the deadline has interrupted
	deadline time.Time // for reading; the session's mutex guards it

	mu         sync.Mutex
	backlog    []byte // what the socket has not accepted yet
	isFlushing bool   // a goroutine is writing the backlog
}

func dial(path string) (*connection, error) {
	socket, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return nil, err
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	reader := bufio.NewReader(socket)
	return &connection{socket: socket, raw: raw, reader: reader, closed: make(chan struct{})}, nil
}

// send writes a request. A failure is reported by receive.
func (c *connection) send(id int64, method string, params any) {
	line := encode(id, method, params)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isFlushing {
		line = line[writeNow(c.raw, line):]
	}
	c.backlog = append(c.backlog, line...)
	if len(c.backlog) > 0 && !c.isFlushing {
		c.isFlushing = true
		go c.flush()
	}
}

func (c *connection) flush() {
	for {
		c.mu.Lock()
		lines := c.backlog
		c.backlog, c.isFlushing = nil, len(lines) > 0
		c.mu.Unlock()
		if len(lines) == 0 {
			return
		}
		if _, err := c.socket.Write(lines); err != nil {
			_ = c.socket.CloseRead() // receive still gets what has arrived, such as a refusal
			return
		}
	}
}

func (c *connection) receive() (*message, error) {
	line, err := c.reader.ReadBytes('\n')
	if len(c.partial) > 0 {
		line, c.partial = append(c.partial, line...), nil
	}
	if err != nil {
		c.partial = line
		return nil, err
	}
	return decode(line)
}

func (c *connection) setDeadline(deadline time.Time) {
	c.deadline = deadline
	_ = c.socket.SetReadDeadline(deadline)
}

// endAfter makes receive fail if the daemon has not closed the connection within the time.
func (c *connection) endAfter(patience time.Duration) {
	time.AfterFunc(patience, func() { _ = c.socket.Close() })
}

func (c *connection) close() {
	_ = c.socket.Close()
	close(c.closed)
}
