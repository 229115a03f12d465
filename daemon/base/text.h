/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Makes text from strangers safe to show in logs and messages, and prints numbers fast.
 */

#include <stddef.h>
#include <stdint.h>

/*
 * Copies foreign text for a message or a log line into `ret` (an array of TEXT_SAFE_CAP bytes):
 * cut to 64 bytes, everything outside printable ASCII as \xNN, the result NUL-terminated.
 */
#define TEXT_SAFE_CAP (64 * 4 + 1)
const char *text_safe(const char *bytes, size_t len, char ret[TEXT_SAFE_CAP]);
/* The same for a value in quotes: quotes and backslashes are also escaped, so that the value cannot
 * end early. */
const char *text_quotable(const char *bytes, size_t len, char ret[TEXT_SAFE_CAP]);

/* The same for errors of a server: cut to 512 bytes, because the cause can follow a host name. */
#define TEXT_REASON_CAP (512 * 4 + 1)
const char *text_reason(const char *text, char ret[TEXT_REASON_CAP]);

/* Writes the decimal digits of a number, without NUL; returns how many. Each command to Redis has
 * several numbers, and printf() would cost more than everything else. */
enum { TEXT_NUMBER_CAP = 20 };
size_t text_number(uint64_t number, char ret[TEXT_NUMBER_CAP]);
