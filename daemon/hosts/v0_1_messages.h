/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Questions and answers as daemons of version 0.1.0 (commit cb8b0c0) know them. While hosts are
 * upgraded, old and new daemons share one Redis.
 *
 *     today                                        0.1.0
 *     ask CALL, with the method `holder`           "INSTANCE NUMBER" KEY
 *     ask CALL, with a token                       TOKEN CALL
 *     answer NOW REPLY                             REPLY NOW
 *
 * All other messages are the same. This file can go when 0.1.0 need not be understood any more.
 */

#include <stddef.h>

struct buf;

/* Appends today's form of a message of 0.1.0, and a NUL; false: it is none of these. `text` is
 * NUL-terminated after its `len` bytes. */
bool v0_1_messages_read(const char *text, size_t len, struct buf *out);
/* Appends the 0.1.0 form of a message, if `instance` needs it; false: send it unchanged. */
bool v0_1_messages_write(const char *instance, const char *text, size_t len, struct buf *out);

/* Whether the daemon `instance` is sure to know the method. */
bool v0_1_messages_can_ask(const char *instance, const char *method);
