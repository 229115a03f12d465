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

// canWait reports whether a request with this method can wait, and is withdrawn by an `unlock`.
func canWait(method string) bool {
	return method == "lock" || method == "try_lock" || method == "watch"
}

// Call calls any method of rlock-protocol(7), with its names and units. Unless result is nil, the
// reply is stored in it as by json.Unmarshal. A lock that is acquired in this way survives a
// restart of the daemon, but its loss is not reported.
//
// If the connection breaks before the reply, inspect, list, ping, refresh, stats and watch are sent
// again. Other methods fail with the reason "disconnected".
//
// Pass the fence to an `unlock`. With only a key, it releases the client's oldest request for that
// key, which can be the lock of another goroutine.
func (c *Client) Call(ctx context.Context, method string, params map[string]any, result any) error {
	encoded, err := encodeParams(method, params)
	if err != nil {
		return err
	}
	reply := make(chan *message, 1)
	r := &request{method: method, params: encoded, isRepeatable: repeatableMethods[method]}
	r.onReply = func(m *message) { reply <- m }
	r.hasCooldown = params["at_least_ms"] != nil || params["job"] != nil
	var target unlockParams
	_ = json.Unmarshal(encoded, &target) // the daemon reports parameters of the wrong type
	fences := c.session.rawFences(&target)
	if err := c.submit(ctx, r); err != nil {
		return withKeys(err, target.keys())
	}

	c.session.readBriefly(func() bool { return len(reply) > 0 })
	select {
	case m := <-reply:
		if m.Error == errDisconnected || (method == "unlock" && !m.isFromDaemon()) {
			c.session.settleRawCall(r, reply, &target, fences)
		}
		if method == "unlock" {
			c.session.loseUnlocked(m)
		}
		if m.Error != nil {
			return withKeys(m.Error, target.keys())
		}
		c.session.recordRawCall(method, m, fences)
		runtime.KeepAlive(c) // until the session knows of the lock
		return m.decodeResult(result)
	case <-ctx.Done():
		c.session.settleRawCall(r, reply, &target, fences)
		return ctx.Err()
	}
}

// IsHeld reports whether a process on any host holds the key. It acquires nothing, so the answer
// can change at any moment. A key in its cooldown is not held.
//
// In an outage, the error matches ErrUnavailable. IsHeld waits at most 5 seconds for the daemon.
func (c *Client) IsHeld(ctx context.Context, key string) (bool, error) {
	bounded, cancel := context.WithTimeout(ctx, replyTime)
	defer cancel()
	var result struct {
		Holder    *struct{}
		LastError string `json:"last_error"`
	}
	// Unlike `inspect`, `watch` tells a holder on another host from a lease that only lingers.
	err := c.Call(bounded, "watch", map[string]any{"key": key, "wait_ms": 0}, &result)
	switch {
	case err == context.DeadlineExceeded && ctx.Err() != nil:
		err = timeoutError(key, unavailableData(c.session.unreachable().Message))
	case err == context.DeadlineExceeded:
		err = c.session.unreachable()
	case err != nil:
		return false, err
	case result.LastError != "":
		err = &Error{Reason: "unavailable", Message: "it is unknown whether the key is held",
			Data: map[string]any{"last_error": result.LastError}}
	}
	return result.Holder != nil, withKeys(err, []string{key})
}

func encodeParams(method string, params map[string]any) (json.RawMessage, error) {
	texts := []string{method}
	for _, value := range params {
		if text, ok := value.(string); ok {
			texts = append(texts, text)
		}
	}
	if err := checkTexts(texts...); err != nil {
		return nil, err
	}
	return json.Marshal(params)
}

// rawFences returns the fencing tokens of the locks of Call that the parameters name.
func (s *session) rawFences(target *unlockParams) map[string]int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	fences := map[string]int64{}
	for _, key := range append(target.Keys, target.Key) {
		fence, ok := s.rawLocks[key]
		if ok && target.Token == "" && (target.Fence == 0 || target.Fence == fence) {
			fences[key] = fence
		}
	}
	return fences
}

// recordRawCall updates rawLocks after a call has succeeded.
func (s *session) recordRawCall(method string, m *message, fences map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, fence := range fences {
		if method == "unlock" && s.rawLocks[key] == fence {
			delete(s.rawLocks, key)
		}
	}
	if m.Result.Token == "" { // a detached lock does not belong to the session
		for key, fence := range m.Result.Fences {
			s.rawLocks[key] = fence
		}
	}
}

// loseUnlocked notifies the holder of a Lock that an `unlock` of Call has released. That happens if
// a goroutine unlocks a key that another goroutine of the client holds.
func (s *session) loseUnlocked(m *message) {
	type grant struct {
		Key   string
		Fence int64
	}
	var released struct {
		grant
		Grants []grant
	}
	if m.Error != nil || m.decodeResult(&released) != nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range append(released.Grants, released.grant) {
		if g.Fence == 0 || s.rawLocks[g.Key] == g.Fence {
			continue
		}
		for _, r := range s.requests {
			if r.lock != nil && r.lock.fences[g.Key] == g.Fence {
				r.lock.loseKey("unlocked", g.Key)
			}
		}
	}
}

// settleRawCall makes sure that a call without a known result leaves no lock behind.
func (s *session) settleRawCall(r *request, reply <-chan *message, target *unlockParams,
	fences map[string]int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.isLeaving:
		s.forget(r)
	case r.method == "unlock":
		s.forget(r)
		// Without the fencing token, this could release a newer grant of the key.
		for key, fence := range fences {
			s.unlock(unlockParams{Key: key, Fence: fence, AtLeastMS: target.AtLeastMS}, nil)
			if s.rawLocks[key] == fence {
				delete(s.rawLocks, key)
			}
		}
	case !r.isSent:
		s.forget(r)
	case canWait(r.method):
		s.unlock(r.withdrawal(), nil)
		// A detached lock has no id once it is granted, so only its token releases it.
		r.isRepeatable = false
		r.onReply = func(m *message) {
			if token := m.Result.Token; token != "" {
				params := r.withdrawal()
				params.Lock, params.Token = 0, token
				params.Key, params.Keys = target.Key, target.Keys
				s.unlock(params, nil)
			}
		}
		if len(reply) > 0 {
			r.onReply(<-reply)
		}
	default:
		s.forget(r)
	}
}
