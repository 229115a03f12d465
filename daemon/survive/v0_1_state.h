/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Translates the state that version 0.1.0 leaves for the program that replaces it.
 *
 * The release after the next one can drop this file: it need not replace a running 0.1.0.
 */

#include "daemon/base/buf.h"
#include "daemon/base/record.h"

enum { V0_1_STATE_VERSION = 2 };

/* Reads what follows the counters, and writes it as today's programs do (replace.c). Input that is
 * not valid sets in->is_bad. */
void v0_1_state_translate(struct record_input *in, struct buf *out);
