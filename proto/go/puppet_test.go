// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rlock"
)

// puppet is a daemon that a test plays message by message. It accepts a connection only when the
// test asks for one, and its clock stands at 1 ms.
type puppet struct {
	t        *testing.T
	path     string
	listener *net.UnixListener
	conn     net.Conn
	requests *json.Decoder
	name     any // of the session, from the first `hello`
}

type puppetRequest struct {
	ID     int64
	Method string
	Params sentParams
}

func startPuppet(t *testing.T) *puppet {
	directory, err := os.MkdirTemp("", "rlock-") // that of t.TempDir is too long for a socket
	must(t, err)
	p := &puppet{t: t, path: filepath.Join(directory, "socket")}
	p.start()
	t.Cleanup(func() {
		p.stop()
		must(t, os.RemoveAll(directory))
	})
	return p
}

// openPuppet returns a puppet and its client, which has the lock "k".
func openPuppet(t *testing.T, options *rlock.Options) (*puppet, *rlock.Client, *rlock.Lock) {
	p := startPuppet(t)
	c := rlock.NewClient(rlock.Socket(p.path))
	var l *rlock.Lock
	acquired := inBackground(func() (err error) {
		l, err = c.Acquire(ctx, "k", options)
		return err
	})
	p.greet()
	p.reply(p.expect("lock"), mockGrant)
	must(t, receive(t, acquired))
	return p, c, l
}

func inBackground(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	return result
}

func (p *puppet) start() {
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: p.path, Net: "unix"})
	must(p.t, err)
	p.listener = listener
}

func (p *puppet) stop() {
	_ = p.listener.Close()
	if p.conn != nil {
		_ = p.conn.Close()
	}
}

// accept waits for a connection, and returns its `hello`, which must name the same session.
func (p *puppet) accept() puppetRequest {
	p.t.Helper()
	must(p.t, p.listener.SetDeadline(time.Now().Add(long)))
	conn, err := p.listener.Accept()
	must(p.t, err)
	must(p.t, conn.SetDeadline(time.Now().Add(long)))
	p.conn, p.requests = conn, json.NewDecoder(conn)
	hello := p.expect("hello")
	if p.name != nil && p.name != hello.Params["name"] {
		p.t.Fatal("the client has begun another session")
	}
	p.name = hello.Params["name"]
	return hello
}

func (p *puppet) greet() {
	p.t.Helper()
	p.reply(p.accept(), mockHello)
}

func (p *puppet) next() (request puppetRequest) {
	p.t.Helper()
	must(p.t, p.requests.Decode(&request))
	return request
}

func (p *puppet) expect(method string) puppetRequest {
	p.t.Helper()
	request := p.next()
	if request.Method != method {
		p.t.Fatalf("the client has sent %v, and not %s", request, method)
	}
	return request
}

// skipTo returns the next request with this method.
func (p *puppet) skipTo(method string) puppetRequest {
	p.t.Helper()
	for {
		if request := p.next(); request.Method == method {
			return request
		}
	}
}

func (p *puppet) reply(request puppetRequest, members string) {
	fmt.Fprintf(p.conn, `{"id":%d,%s}`+"\n", request.ID, members)
}

// notify sends a notification about the client's first lock.
func (p *puppet) notify(method string, validUntil time.Duration) {
	fmt.Fprintf(p.conn, `{"method":%q,"params":{"lock":%d,"valid_until_ms":%d}}`+"\n",
		method, firstID, validUntil.Milliseconds())
}
