// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// How errors and locks name their keys.

package rlock

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

const maxKeysShown = 5

// String returns the keys and the state of the lock. It does not ask the daemon.
func (l *Lock) String() string {
	if l == nil || l.session == nil {
		return "rlock.Lock: not acquired"
	}
	l.session.mu.Lock()
	defer l.session.mu.Unlock()
	state := "released"
	if l.loss != nil {
		state = fmt.Sprintf("lost (%s)", l.loss.why())
	} else if l.state == lockHeld {
		state = fmt.Sprint("held with fencing token ", l.Fence())
	}
	return fmt.Sprintf("rlock.Lock %s: %s", formatKeys(l.params.keys()), state)
}

// withKeys returns a copy of an *Error that has the keys in its data. Other errors are returned as
// they are, because programs compare those of a context with ==.
func withKeys(err error, keys []string) error {
	e, ok := err.(*Error)
	if !ok || len(keys) == 0 {
		return err
	}
	data := map[string]any{"key": keys[0]}
	if len(keys) > 1 {
		data["keys"] = append([]string(nil), keys...)
	}
	for name, value := range e.Data {
		data[name] = value
	}
	return &Error{Reason: e.Reason, Message: e.Message, Data: data}
}

// appendKeys ends a text with the keys in the error's data, unless the text quotes the only key.
func (e *Error) appendKeys(text string) string {
	if keys, _ := e.Data["keys"].([]string); len(keys) > 0 {
		return text + " " + formatKeys(keys)
	}
	key, ok := e.Data["key"].(string)
	if !ok || strings.Contains(text, quoteKey(key)) || strings.Contains(text, strconv.Quote(key)) {
		return text
	}
	return text + " " + formatKeys([]string{key})
}

func formatKeys(keys []string) string {
	if len(keys) == 1 {
		return "[key " + quoteKey(keys[0]) + "]"
	}
	var shown []string
	for i, key := range keys {
		if i == maxKeysShown {
			shown = append(shown, fmt.Sprintf("and %d more", len(keys)-i))
			break
		}
		shown = append(shown, quoteKey(key))
	}
	return "[keys " + strings.Join(shown, ", ") + "]"
}

// quoteKey returns the key as a JSON string.
func quoteKey(key string) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(key) // cannot fail for a string
	return strings.TrimSuffix(text.String(), "\n")
}
