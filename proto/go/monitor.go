// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// Ends the wait of redis-lock's calls when Redis is down. Their requests do not use fail_fast,
// because the first failed attempt would cost them their place in the queue.

package rlock

import (
	"context"
	"errors"
	"time"
)

const (
	outageTime = 3 * time.Second // for which Redis must be unusable to end a wait
	probePause = 500 * time.Millisecond

	// maxProbes keeps the monitors of many keys far below the daemon's limit of pending queries.
	maxProbes = 64

	outageMessage = "Redis has been unusable for 3 seconds"
)

// monitor asks the daemon about Redis for as long as calls wait for one key.
type monitor struct {
	failed chan struct{} // closed when Redis has been unusable for outageTime
	err    *Error        // set before failed is closed

	stop    context.CancelFunc
	waiters int // the client's mutex guards it
}

// startMonitor returns the monitor of a key. The caller must pass it to stopMonitor.
func (c *Client) startMonitor(key string) *monitor {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := c.monitors[key]
	if m == nil || isClosed(m.failed) {
		ctx, stop := context.WithCancel(context.Background())
		m = &monitor{failed: make(chan struct{}), stop: stop}
		c.monitors[key] = m
		go c.runMonitor(ctx, key, m)
	}
	m.waiters++
	return m
}

func (c *Client) stopMonitor(key string, m *monitor) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if m.waiters--; m.waiters > 0 {
		return
	}
	m.stop()
	if c.monitors[key] == m {
		delete(c.monitors, key)
	}
}

func (c *Client) runMonitor(ctx context.Context, key string, m *monitor) {
	var downFor time.Duration
	for wasDown := false; ; {
		began := time.Now()
		if receive[struct{}](ctx, nil, probePause); ctx.Err() != nil {
			return
		}
		c.probes <- struct{}{}
		failure := c.probe(ctx, key)
		<-c.probes

		switch elapsed := time.Since(began); {
		case failure == "" || !wasDown:
			downFor = 0
		case elapsed > 2*probePause:
			// The daemon might have been away meanwhile, which says nothing about Redis.
			downFor += 2 * probePause
		default:
			downFor += elapsed
		}
		wasDown = failure != ""
		if downFor >= outageTime {
			m.err = &Error{Reason: "unavailable", Message: outageMessage,
				Data: unavailableData(failure)}
			close(m.failed)
			return
		}
	}
}

// probe returns why the daemon cannot use Redis for the key, or the empty string. A stall is no
// failure, because it ends by itself.
func (c *Client) probe(ctx context.Context, key string) string {
	var found struct {
		State     string
		LastError string `json:"last_error"`
		Stall     any
	}
	err := c.Call(ctx, "inspect", map[string]any{"key": key, "limit": 0}, &found)
	var refusal *Error
	switch {
	case found.Stall != nil:
		return ""
	case found.State == "held":
		// The daemon does not ask Redis about a key that is held on this host.
		return c.probeConnection(ctx)
	case errors.As(err, &refusal) && refusal.Data["stall"] == nil:
		return lastErrorOf(err)
	default:
		return found.LastError
	}
}

// probeConnection is like probe, but only asks whether the daemon is connected to Redis.
func (c *Client) probeConnection(ctx context.Context) string {
	var gauges struct {
		RedisUp int `json:"redis_up"`
		Stalled int
	}
	if c.Call(ctx, "stats", nil, &gauges) != nil || gauges.RedisUp == 1 || gauges.Stalled == 1 {
		return ""
	}
	return "rlockd cannot reach Redis"
}

// lastErrorOf returns why the daemon could not use Redis, and is empty for other errors.
func lastErrorOf(err error) string {
	var refusal *Error
	if !errors.As(err, &refusal) || refusal.Reason != "unavailable" {
		return ""
	}
	text, _ := refusal.Data["last_error"].(string)
	return text
}

// isOutage reports whether the error comes from a monitor.
func isOutage(err error) bool {
	var failure *Error
	return errors.As(err, &failure) && failure.Message == outageMessage
}
