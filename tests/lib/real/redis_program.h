/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Names the server that tests start: redis-server, or what $RLOCK_TEST_SERVER says, such as
 * valkey-server or /opt/redis-8.0/redis-server.
 */

#include <stdio.h>
#include <stdlib.h>

static inline const char *redis_program(void)
{
    const char *given = getenv("RLOCK_TEST_SERVER");
    return given != NULL && given[0] != '\0' ? given : "redis-server";
}

/* Whether a node of a cluster needs `REDIS_PROGRAM_BUS_OPTION no`, as the script explains. */
#define REDIS_PROGRAM_BUS_OPTION "--cluster-bus-port-protected-mode"
static inline bool redis_program_protects_bus(void)
{
    FILE *output = popen("tests/lib/scripts/cluster_bus.sh", "re");
    if (output == NULL) {
        return false;
    }
    bool has_line = fgetc(output) != EOF;
    (void)pclose(output);
    return has_line;
}
