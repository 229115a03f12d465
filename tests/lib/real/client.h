/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * One raw connection to the daemon, for tests: lines out, lines in, parsed by jansson.
 *
 * Functions that take a format write ' as ", so that JSON is readable in C. The result of an expect
 * function is borrowed from the client, and good until its next message is read. Each expectation
 * is about the very next message; the test fails if none comes in time.
 */

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct client;

struct client *client_open(const char *socket_path); /* fails the test if there is no daemon */
void client_close(struct client *client);
void client_close_all(void);
int client_fd(const struct client *client);
bool client_can_connect(const char *socket_path);
int client_connect(const char *socket_path); /* a bare descriptor; -1: nobody listens */

void client_send_bytes(struct client *client, const void *bytes, size_t len);
void client_send(struct client *client, const char *fmt, ...) __attribute__((format(printf, 2, 3)));

/* The next line, without its end, or NULL: the daemon has closed the connection. */
const char *client_line(struct client *client);
json_t *client_message(struct client *client); /* the same, parsed; there must be one */
/* Whether the next line has begun to arrive, or does so within `wait_ms`. */
bool client_has_input(const struct client *client, int wait_ms);

json_t *client_expect_result(struct client *client, int id); /* the result */
/* its data */
json_t *client_expect_error(struct client *client, int id, int code, const char *reason);
json_t *client_expect_error_of_null(struct client *client, int code);    /* id null: the error */
json_t *client_expect_notice(struct client *client, const char *method); /* the params */
/* Expects the result and the notification in either order, because the daemon receives Redis's
 * replies and published messages on separate connections. */
void client_expect_result_and_notice(struct client *client, int id, const char *method);
void client_expect_end(struct client *client);
/* Shows with a ping that nothing else has come. */
void client_expect_nothing(struct client *client);

/* Requests with ids of the client's own, from 1001 upwards. */
int client_ask(struct client *client, const char *method, const char *params, ...)
    __attribute__((format(printf, 3, 4))); /* the id */
void client_tell(struct client *client, const char *method, const char *params, ...)
    __attribute__((format(printf, 3, 4))); /* as a notification */
json_t *client_call(struct client *client, const char *method, const char *params, ...)
    __attribute__((format(printf, 3, 4))); /* send a request, and expect its result */
json_t *client_query(struct client *client, const char *method); /* the same without params */

int64_t client_lock(struct client *client, const char *key); /* the fence */
int client_ask_lock(struct client *client, const char *key); /* the id; the daemon has read it */
int64_t client_stat(struct client *client, const char *name);

/* A member that must be there. (jansson's json_is_...() are macros that evaluate their argument
 * twice, so do not read messages in it.) */
int64_t member_int(const json_t *object, const char *name);
const char *member_text(const json_t *object, const char *name);
bool member_bool(const json_t *object, const char *name);
bool member_is(const json_t *object, const char *name, const char *text);
bool member_is_null(const json_t *object, const char *name);
