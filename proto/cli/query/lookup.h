/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Questions to the daemon that a command can do without, so a failure prints nothing. These
 * functions block, and are not to be called from an event function.
 */

#include "proto/rlock.h"

#include <jansson.h>

/* Calls the method with the key, or without parameters (NULL). Returns the result, which the caller
 * frees, or NULL after any error. */
json_t *lookup_call(struct rlock_client *client, const char *method, const char *key,
                    int timeout_ms);
/* Like lookup_call(), for the record of the job with that key. NULL also if there is no record. */
json_t *lookup_job(struct rlock_client *client, const char *key, int timeout_ms);
