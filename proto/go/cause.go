// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

//go:build go1.20

package rlock

import "context"

func withCancelCause(parent context.Context) (context.Context, func(cause error)) {
	return context.WithCancelCause(parent)
}
