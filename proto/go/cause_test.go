// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

//go:build go1.20

package rlock_test

import (
	"context"
	"testing"

	"rlock"
)

func TestCloseIsTheCauseOfTheCancellation(t *testing.T) {
	for key, run := range functionForms {
		c := open(t)
		_ = run(c, "cause"+key, func(work context.Context, l *rlock.Lock) error {
			must(t, c.Close())
			mustSay(t, context.Cause(work), "the client was closed")
			mustSay(t, context.Cause(l.Context()), "the client was closed")
			return nil
		})
	}
}
