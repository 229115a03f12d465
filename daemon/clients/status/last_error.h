/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the cause of a failure in its text, which is an error of Redis or contains one.
 */

enum { LAST_ERROR_MESSAGE_CAP = 80 };

/* Returns `why` for an error with this `last_error`: "not_a_lock", "redis_denied" or "outage". */
const char *last_error_classify(const char *last_error);

/* The message for a key that is neither a string nor expires, from the error that
 * lua/parts/request.lua raises for such a key. NULL: `last_error` is another error. */
const char *last_error_describe_data(const char *last_error, char ret[LAST_ERROR_MESSAGE_CAP]);
