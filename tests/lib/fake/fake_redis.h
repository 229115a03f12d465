/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A fake Redis on the test's own loop, on a Unix socket or, for what only TCP can do, on a port of
 * the loopback address. Commands that the test does not answer itself are answered as a healthy
 * master would. The second connection of a daemon, which subscribes, is answered too, but neither
 * counted nor shown, unless the test asks for it. The same goes for the calls by which a handshake
 * asks for scripts: the fake has none.
 */

#include <stdbool.h>
#include <stddef.h>
#include <uv.h>

struct fake_redis;
struct fake_client;

/* Called for each command, with NUL-terminated arguments. Returns true if the test has sent the
 * reply, or wants none. */
typedef bool (*fake_redis_fn)(void *ctx, struct fake_client *client, int argc, char **argv);

/* `unix_path` NULL: TCP, see fake_redis_port(). */
struct fake_redis *fake_redis_open(uv_loop_t *loop, const char *unix_path, fake_redis_fn on_command,
                                   void *ctx);
/* Connections that subscribe are shown and counted as well. */
void fake_redis_show_subscriptions(struct fake_redis *fake);
/* Calls of scripts without keys are shown as well. */
void fake_redis_show_probes(struct fake_redis *fake);
void fake_redis_on_client(struct fake_redis *fake,
                          void (*on_client)(void *ctx, struct fake_client *client));
/* closes all connections, too; the memory is freed when libuv has closed the handles */
void fake_redis_close(struct fake_redis *fake);
int fake_redis_port(const struct fake_redis *fake);
/* connections that have sent something so far */
int fake_redis_n_clients(const struct fake_redis *fake);
void fake_redis_set_run_id(struct fake_redis *fake, const char *run_id);
/* Appended to INFO's reply, lines with \r\n. */
void fake_redis_set_info(struct fake_redis *fake, const char *lines);

int fake_client_number(
    const struct fake_client *client); /* 1: the first connection; also its CLIENT ID, plus 100 */
void fake_reply(struct fake_client *client, const char *text);
void fake_reply_bytes(struct fake_client *client, const char *bytes, size_t len);
/* Sends nothing more to this client, as a server that hangs: later commands get no reply either. */
void fake_client_hang(struct fake_client *client);
void fake_client_close(struct fake_client *client);
void fake_client_reset(struct fake_client *client); /* TCP only: RST */
