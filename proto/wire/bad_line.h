/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Finds the id of a request in a line that the parser has refused, so that the error reaches the
 * caller who has sent that line.
 */

#include "proto/wire/rpc.h"

/* Returns the member "id" of the outermost object if its value is an integer, or a string of
 * printable ASCII without escapes. Otherwise the result has no text. The line can be any bytes, and
 * can end anywhere; the result points into it. */
struct rpc_id bad_line_find_id(const char *line, size_t len);
