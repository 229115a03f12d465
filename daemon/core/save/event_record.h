/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes an event of a client's request as bytes, and reads it back, if the program is replaced
 * before the core has carried it out.
 */

#include "daemon/base/buf.h"
#include "daemon/base/record.h"

struct event;

void event_record_write(const struct event *event, struct buf *out);
/* Texts are borrowed from the input. */
void event_record_read(struct event *ret, struct record_input *in);
