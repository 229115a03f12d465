/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads members of the daemon's JSON objects. Each may be missing or have the wrong type.
 */

#include "proto/rlock.h"

#include <jansson.h>
#include <stdint.h>

/* An integer; `absent` where there is none. */
int64_t field_int(const json_t *object, const char *name, int64_t absent);
/* An integer that is not negative. False: there is none. */
bool field_count(const json_t *object, const char *name, int64_t *ret);
/* An instant of the daemon, by our own clock. In a container that was restored from an image, that
 * clock differs from the host's. */
bool field_instant(const json_t *object, const char *name, int64_t ahead_ms, int64_t *ret);
/* The fence of a grant. False: there is no valid one. */
bool field_fence(const json_t *object, int64_t *ret);
/* A string, borrowed from the object; "" where there is none. */
const char *field_text(const json_t *object, const char *name);
/* A process that holds a key or waits for it; its texts are borrowed. */
struct rlock_holder field_holder(const json_t *object);
