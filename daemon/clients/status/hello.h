/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Answers `hello`, by which a client asks about the daemon, and begins or resumes a session.
 */

#include "daemon/clients/session/session.h"

/* Prints the whole response, without the newline. */
void hello_print(struct buf *out, const struct request *request);
