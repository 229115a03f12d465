/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A Redis for the built daemon that answers as the test orders: fake_redis.h on its own thread. It
 * stores nothing; commands without an order are answered as if they had worked.
 *
 * Commands are named by their first word, those of the scripts "lock", "refresh" and "unlock". Each
 * order takes effect before its call returns.
 */

#include <stdbool.h>
#include <stddef.h>

struct evil_redis;

/* `unix_path` NULL: on a port of the loopback address. */
struct evil_redis *evil_redis_start(const char *unix_path);
int evil_redis_port(struct evil_redis *evil);
void evil_redis_stop(struct evil_redis *evil);

/* The next `times` commands of that name get this reply, later ones a good one. */
#define EVIL_ALWAYS (-1)
void evil_redis_answer(struct evil_redis *evil, const char *name, int times, const char *reply);
/* The same without a reply, so that later commands on that connection get none either; or with the
 * end of the connection. */
void evil_redis_ignore(struct evil_redis *evil, const char *name, int times);
void evil_redis_hang_up(struct evil_redis *evil, const char *name, int times);
void evil_redis_be_good(struct evil_redis *evil); /* no order stands any more */

/* Sends this text to each new connection at once. NULL: nothing. */
void evil_redis_greet(struct evil_redis *evil, const char *text);
/* More lines for INFO's reply, with \r\n. */
void evil_redis_set_info(struct evil_redis *evil, const char *lines);
/* Replies are sent in pieces of this length. 0: whole. */
void evil_redis_cut(struct evil_redis *evil, size_t piece_len);

int evil_redis_n(struct evil_redis *evil, const char *name); /* commands so far */
int evil_redis_n_evals(struct evil_redis *evil);             /* scripts that came with their text */
int evil_redis_n_clients(struct evil_redis *evil);           /* connections so far */
int evil_redis_n_values(struct evil_redis *evil); /* how many different values "lock" has had */
