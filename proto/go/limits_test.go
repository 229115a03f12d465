// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

package rlock_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"rlock"
)

func TestErrorNamesTheLimitOnce(t *testing.T) {
	data := map[string]any{"limit": "locks_per_user"}
	message := "too many (limits.locks_per_user)"
	text := (&rlock.Error{Reason: "limit", Message: message, Data: data}).Error()
	if strings.Count(text, "locks_per_user") != 1 {
		t.Error(text)
	}
}

// The daemon sends its refusal and closes the connection, often before the client has written.
func TestRefusedConnectionNamesTheLimit(t *testing.T) {
	t.Parallel() // the client retries for five seconds
	c := openMock(t, func(connection net.Conn) {
		fmt.Fprintln(connection, `{"jsonrpc":"2.0","id":null,"error":{"code":7,`+
			`"message":"too many (limits.connections)",`+
			`"data":{"reason":"limit","limit":"connections"}}}`)
	})
	err := c.Call(ctx, "ping", nil, nil)
	var failure *rlock.Error
	if !errors.As(err, &failure) {
		t.Fatal(err)
	}
	if failure.Reason != "unavailable" || failure.Data["limit"] != "connections" ||
		strings.Count(err.Error(), "connections") != 1 {
		t.Fatal(err)
	}
}
