/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Commands for the channel of a daemon.
 *
 * `instance` need not be NUL-terminated. The callback is called once, perhaps before the function
 * returns; its value is NULL if the link is down or breaks. In a cluster, both commands count only
 * the connections to the node that executes them.
 */

#include "daemon/redis/connection/resp.h"

#include <stdint.h>

struct link;

/* PUBLISH. The number of receivers in the reply includes pattern subscribers, so only 0 is proof of
 * anything. */
void channel_publish(struct link *link, const char *instance, const char *text, size_t len,
                     reply_fn on_reply, void *ctx);

/* PUBSUB NUMSUB, which does not count pattern subscribers. */
void channel_count(struct link *link, const char *instance, reply_fn on_reply, void *ctx);
/* Reads the reply to channel_count(). Returns false if there is none, or Redis has refused. */
bool channel_read_count(const struct resp_value *value, int64_t *ret);
