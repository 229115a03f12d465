/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Calls lua/jobs.lua, which keeps the records of scheduled jobs in one key for each prefix. In a
 * cluster, that key is in slot 0. These calls bypass the core, and their failure affects no lock.
 */

#include "daemon/redis/connection/resp.h"

struct server;

struct job_table {
    struct server *server; /* borrowed, like the prefix */
    const char *prefix;
};

enum { JOB_TABLE_ARGS_MAX = 24 };

/*
 * Runs the script with these arguments, which are copied, and follows the redirects of a cluster.
 * Calls on_done once, perhaps before this returns. Its value is a list, an error of the server, or
 * NULL if Redis is unreachable. In the last two cases, its text is the printable reason.
 */
void job_table_call(const struct job_table *table, const char *const *args, size_t n_args,
                    reply_fn on_done, void *ctx);

/* Whether the table's master is connected, and has answered a roll call, if only with an error. */
bool job_table_is_connected(const struct job_table *table);
/* Whether records might be missing, because a recovery is running or has not been ruled out. */
bool job_table_is_in_doubt(const struct job_table *table);
/* Whether that doubt is only the first contact with a Redis that might be new. */
bool job_table_is_first_contact(const struct job_table *table);
/* How long the last reply of the table's master has taken, to whichever command. */
int64_t job_table_round_trip_ms(const struct job_table *table);
/* The route to the master that has the table. */
uint32_t job_table_route_id(const struct job_table *table);
