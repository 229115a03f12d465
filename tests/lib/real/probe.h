/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A connection of the test to its Redis, past the daemon: it reads keys and counts commands. It
 * also plays another program that uses the same keys.
 */

#include <stdbool.h>
#include <stdint.h>

struct redisContext;

struct redisContext *probe_open(const char *redis_socket);
void probe_close(struct redisContext *probe);

/* Sends one command, as redisCommand() does; an error reply fails the test. Returns an integer
 * reply, 1 for a status or text, and 0 for nil. */
int64_t probe_do(struct redisContext *probe, const char *fmt, ...);

/* Sends a command and does not wait for its reply. This must be the last use of the probe. */
void probe_post(struct redisContext *probe, const char *command);

/* The version of the server: 602 is 6.2. Valkey reports that of the Redis with which it is
 * compatible. */
int probe_version(struct redisContext *probe);

/* ACL SETUSER with a name and rights. Rights for channels are left out if the server has none. */
void probe_set_user(struct redisContext *probe, const char *words);

/* The text at a key; NULL: none. The caller frees it. */
char *probe_get(struct redisContext *probe, const char *key);
bool probe_has(struct redisContext *probe, const char *key);
int64_t probe_ttl_ms(struct redisContext *probe, const char *key);

/* How many daemons are subscribed to their channels. */
int64_t probe_n_listening(struct redisContext *probe);

/* How often scripts have been called since the server was started (or CONFIG RESETSTAT). */
int64_t probe_script_calls(struct redisContext *probe);
int64_t probe_digest_calls(struct redisContext *probe); /* of those, by their digests */
int64_t probe_text_calls(struct redisContext *probe);   /* and with their texts */
