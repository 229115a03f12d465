// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock

import (
	"context"
	"encoding/json"
	"runtime"
)

// repeatableMethods have the same effect if they are carried out twice.
var repeatableMethods = map[string]bool{
	"inspect": true, "list": true, "ping": true, "refresh": true, "stats": true, "watch": true,
}

// Call calls any method of rlock-protocol(7), with its names and units. Unless result is nil, the
// reply is stored in it as by json.Unmarshal. A lock that is acquired in this way survives a
// restart of the daemon, but its loss is not reported.
//
// If the connection breaks before the reply, inspect, list, ping, refresh, stats and watch are sent
// again. Other methods fail with the reason "disconnected".
func (c *Client) Call(ctx context.Context, method string, params map[string]any, result any) error {
	defer runtime.KeepAlive(c) // the session looks idle until it has the request
	call, err := newRawCall(c.session, method, params)
	if err != nil {
		return err
	}
	if err := call.submit(ctx); err != nil {
		return err
	}
	select {
	case m := <-call.reply:
		if m.Error != nil || result == nil {
			return m.err()
		}
		var reply struct{ Result json.RawMessage }
		if err := json.Unmarshal(m.line, &reply); err != nil {
			return err
		}
		return json.Unmarshal(reply.Result, result)
	case <-ctx.Done():
		call.withdraw()
		return ctx.Err()
	}
}

// rawCall is a request of Call. If it acquires or releases a lock, neither the end of the context
// nor a broken connection leaves a lock behind that the program does not know about.
type rawCall struct {
	request
	session   *session
	reply     chan *message
	target    unlockParams     // the keys and tokens among the parameters
	releasing map[string]int64 // for `unlock`: the entries of session.rawLocks that it ends
}

func newRawCall(s *session, method string, params map[string]any) (*rawCall, error) {
	if err := checkText("the method", method); err != nil {
		return nil, err
	}
	for name, value := range params {
		if text, ok := value.(string); ok {
			if err := checkText(name, text); err != nil {
				return nil, err
			}
		}
	}
	if params == nil {
		params = map[string]any{}
	}
	encoded, err := json.Marshal(params)
	if err != nil {
		return nil, err
	}
	c := &rawCall{session: s, reply: make(chan *message, 1)}
	c.request = request{
		method:       method,
		params:       json.RawMessage(encoded),
		isRepeatable: repeatableMethods[method],
		onReply:      c.deliver,
	}
	_ = json.Unmarshal(encoded, &c.target) // the daemon reports parameters of the wrong type
	return c, nil
}

func (c *rawCall) isLock() bool {
	return c.method == "lock" || c.method == "try_lock"
}

func (c *rawCall) submit(ctx context.Context) error {
	s := c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isClosed {
		return errClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	// By the time of the reply, a key can have a newer grant. So the tokens are recorded here.
	if c.method == "unlock" && c.target.Token == "" {
		c.releasing = map[string]int64{}
		for _, key := range append(c.target.Keys, c.target.Key) {
			fence, ok := s.rawLocks[key]
			if ok && (c.target.Fence == 0 || c.target.Fence == fence) {
				c.releasing[key] = fence
			}
		}
	}
	s.submit(&c.request)
	return nil
}

// deliver handles the reply. The session's mutex is held.
func (c *rawCall) deliver(m *message) {
	s := c.session
	isCut := m.Error == errDisconnected
	if c.isLock() && isCut {
		s.call("unlock", unlockParams{Lock: c.id}, nil)
	}
	if c.isLock() && m.Result.Token == "" {
		for key, fence := range m.Result.Fences {
			s.rawLocks[key] = fence
		}
	}
	for key, fence := range c.releasing {
		if isCut {
			s.call("unlock", unlockParams{Key: key, Fence: fence}, nil)
		}
		if !m.isRefusedUnlock() {
			s.forgetRawLock(key, fence)
		}
	}
	c.reply <- m
}

// withdraw ends a call whose caller has stopped waiting.
func (c *rawCall) withdraw() {
	s := c.session
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isClosed:
	case !c.isSent:
		s.forget(&c.request)
	case c.isLock():
		// The grant can be in the channel already, or arrive before the unlock takes effect.
		s.call("unlock", unlockParams{Lock: c.id}, nil)
		c.onReply = c.discardGrant
		if len(c.reply) > 0 {
			c.discardGrant(<-c.reply)
		}
	case c.method == "watch":
		s.forget(&c.request)
		s.call("unlock", unlockParams{Lock: c.id}, nil)
	case c.isRepeatable:
		s.forget(&c.request)
	}
}

// discardGrant handles the reply to a withdrawn lock request. A detached lock has no id once it is
// granted, so only its token releases it.
func (c *rawCall) discardGrant(m *message) {
	for key, fence := range m.Result.Fences {
		c.session.forgetRawLock(key, fence)
	}
	if token := m.Result.Token; token != "" {
		params := unlockParams{Key: c.target.Key, Keys: c.target.Keys, Token: token}
		c.session.call("unlock", params, nil)
	}
}

func (s *session) forgetRawLock(key string, fence int64) {
	if s.rawLocks[key] == fence {
		delete(s.rawLocks, key)
	}
}
