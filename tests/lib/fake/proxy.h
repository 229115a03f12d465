/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A bad network: a proxy on a Unix socket between the daemon and Redis that delays, cuts or refuses
 * connections on demand. Each call takes effect before it returns.
 */

#include <stdbool.h>
#include <stddef.h>

struct proxy;

struct proxy *proxy_start(const char *listen_path, const char *redis_path);
void proxy_stop(struct proxy *proxy);

void proxy_hold_requests(struct proxy *proxy, bool hold); /* false: delivers what it has held */
void proxy_hold_replies(struct proxy *proxy, bool hold);
/* true: ends all connections, and accepts no new ones */
void proxy_refuse(struct proxy *proxy, bool refuse);
void proxy_cut(struct proxy *proxy); /* ends all connections; new ones are accepted */

/* delays each of these; 0: not at all */
void proxy_delay_replies(struct proxy *proxy, int delay_ms);

/* Ends every connection for the daemon only. Redis does not notice, and requests that were held
 * back are kept, like packets on their way. proxy_deliver_orphans() sends them to Redis, if that
 * still listens. */
void proxy_orphan(struct proxy *proxy);
void proxy_deliver_orphans(struct proxy *proxy);

size_t proxy_held_requests(struct proxy *proxy); /* how many bytes it holds back now */
bool proxy_holds_request(struct proxy *proxy, const char *text); /* these bytes have the text */
