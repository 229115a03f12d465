/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Names the server that tests start: redis-server, or what $RLOCK_TEST_SERVER says, such as
 * valkey-server or /opt/redis-8.0/redis-server.
 */

#include <stdlib.h>

static inline const char *redis_program(void)
{
    const char *given = getenv("RLOCK_TEST_SERVER");
    return given != NULL && given[0] != '\0' ? given : "redis-server";
}
