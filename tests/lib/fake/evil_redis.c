/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the fake Redis on its own thread, which has the loop. The mutex protects the orders. The
 * digests of the scripts are made up from their numbers in script.h, so that this file needs no
 * script's text.
 */

#include "tests/lib/fake/evil_redis.h"

#include "daemon/redis/connection/script.h"
#include "tests/lib/fake/fake_redis.h"
#include "tests/lib/fake/script_reply.h"
#include "tests/lib/fake/verb.h"

#include <check.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

enum { EVIL_NAMES_MAX = 32, EVIL_VALUES_MAX = 64, EVIL_NAME_CAP = 16, EVIL_VALUE_CAP = 80 };

enum evil_manner { EVIL_GOOD, EVIL_REPLY, EVIL_SILENCE, EVIL_END };

struct evil_row { /* for one name */
    char name[EVIL_NAME_CAP];
    int n; /* commands so far */
    enum evil_manner manner;
    int times;
    const char *reply;
};

struct evil_redis {
    pthread_t thread;
    pthread_mutex_t lock;
    uv_loop_t loop;
    uv_async_t stop;
    struct fake_redis *fake;
    struct script scripts[N_SCRIPTS];
    struct evil_row rows[EVIL_NAMES_MAX];
    char values[EVIL_VALUES_MAX][EVIL_VALUE_CAP];
    const char *greeting;
    size_t piece_len;
    int n_rows, n_values, n_evals;
    int64_t next_fence;
};

static struct evil_row *evil_row(struct evil_redis *evil, const char *name)
{
    for (int i = 0; i < evil->n_rows; i++) {
        if (strcmp(evil->rows[i].name, name) == 0) {
            return &evil->rows[i];
        }
    }
    ck_assert_int_lt(evil->n_rows, EVIL_NAMES_MAX);
    snprintf(evil->rows[evil->n_rows].name, EVIL_NAME_CAP, "%s", name);
    return &evil->rows[evil->n_rows++];
}

static void evil_say(struct evil_redis *evil, struct fake_client *client, const char *text)
{
    size_t len = strlen(text), piece = evil->piece_len != 0 ? evil->piece_len : len;
    for (size_t at = 0; at < len; at += piece) {
        fake_reply_bytes(client, text + at, len - at < piece ? len - at : piece);
    }
}

/* Which script a digest or a text is; N_SCRIPTS: none. */
static int evil_script(const struct evil_redis *evil, const char *text)
{
    int i = 0;
    while (i < N_SCRIPTS && strcmp(text, evil->scripts[i].text) != 0 &&
           strcmp(text, evil->scripts[i].digest) != 0) {
        i++;
    }
    return i;
}

/* The script that is called; N_SCRIPTS: the command is another one. */
static int evil_called(const struct evil_redis *evil, int argc, char **argv)
{
    return argc > 2 && strncmp(argv[0], "EVAL", 4) == 0 ? evil_script(evil, argv[1]) : N_SCRIPTS;
}

static const char *evil_name(struct evil_redis *evil, int argc, char **argv)
{
    int script = evil_called(evil, argc, argv);
    evil->n_evals += strcmp(argv[0], "EVAL") == 0;
    return script < N_SCRIPTS ? verb_names[verb_of((enum script_name)script)]
           : strcmp(argv[0], "CLIENT") == 0 && argc > 1 ? argv[1]
                                                        : argv[0];
}

static void evil_note_value(struct evil_redis *evil, const char *value)
{
    for (int i = 0; i < evil->n_values; i++) {
        if (strcmp(evil->values[i], value) == 0) {
            return;
        }
    }
    if (evil->n_values < EVIL_VALUES_MAX) {
        snprintf(evil->values[evil->n_values++], EVIL_VALUE_CAP, "%s", value);
    }
}

/* The answers of the scripts when all is well. */
static void evil_answer_script(struct evil_redis *evil, struct fake_client *client, int argc,
                               char **argv)
{
    char reply[256];
    int script = evil_called(evil, argc, argv);
    if (script == SCRIPT_HOSTS) { /* this daemon is on the list, and no other */
        snprintf(reply, sizeof(reply),
                 "*10\r\n:0\r\n:1\r\n:0\r\n:1\r\n:0\r\n$%zu\r\n%s\r\n:0\r\n:0\r\n:1\r\n$0\r\n\r\n",
                 strlen(argv[7]), argv[7]);
    } else if (script == N_SCRIPTS) { /* one of doctor's, which finds nothing */
        snprintf(reply, sizeof(reply), "$-1\r\n");
    } else if (script == SCRIPT_INSPECT) { /* there is nothing */
        snprintf(reply, sizeof(reply), "*4\r\n$4\r\nnone\r\n:-2\r\n:0\r\n:0\r\n");
    } else {
        evil_say(evil, client,
                 script_reply_success((enum script_name)script, argc, argv, &evil->next_fence));
        return;
    }
    evil_say(evil, client, reply);
}

static bool evil_answer_well(struct evil_redis *evil, struct fake_client *client, int argc,
                             char **argv)
{
    char reply[64];
    if (strcmp(argv[0], "SCRIPT") == 0) {
        snprintf(reply, sizeof(reply), "$40\r\n%s\r\n",
                 evil->scripts[evil_script(evil, argv[2])].digest);
        evil_say(evil, client, reply);
    } else if (strncmp(argv[0], "EVAL", 4) == 0) {
        evil_answer_script(evil, client, argc, argv);
    } else {
        return false;
    }
    return true;
}

static bool evil_on_command(void *ctx, struct fake_client *client, int argc, char **argv)
{
    struct evil_redis *evil = ctx;
    bool is_answered = true;
    pthread_mutex_lock(&evil->lock);
    struct evil_row *row = evil_row(evil, evil_name(evil, argc, argv));
    row->n++;
    if (strcmp(row->name, "lock") == 0) {
        enum script_name script = (enum script_name)evil_called(evil, argc, argv);
        for (int i = 0; i < verb_n_locks(script, argc, argv); i++) {
            evil_note_value(evil, verb_arguments(script, argc, argv, i)[0]);
        }
    }
    enum evil_manner manner = row->times != 0 ? row->manner : EVIL_GOOD;
    row->times -= row->times > 0;
    if (manner == EVIL_REPLY) {
        evil_say(evil, client, row->reply);
    } else if (manner == EVIL_SILENCE) {
        fake_client_hang(client);
    } else if (manner == EVIL_END) {
        fake_client_close(client);
    } else if (manner == EVIL_GOOD) {
        is_answered = evil_answer_well(evil, client, argc, argv);
    }
    pthread_mutex_unlock(&evil->lock);
    return is_answered;
}

static void evil_on_client(void *ctx, struct fake_client *client)
{
    struct evil_redis *evil = ctx;
    pthread_mutex_lock(&evil->lock);
    if (evil->greeting != NULL) {
        evil_say(evil, client, evil->greeting);
    }
    pthread_mutex_unlock(&evil->lock);
}

static void evil_on_stop(uv_async_t *stop)
{
    struct evil_redis *evil = stop->data;
    fake_redis_close(evil->fake);
    uv_close((uv_handle_t *)stop, NULL);
}

static void *evil_run(void *ctx)
{
    struct evil_redis *evil = ctx;
    (void)uv_run(&evil->loop, UV_RUN_DEFAULT);
    return NULL;
}

struct evil_redis *evil_redis_start(const char *unix_path)
{
    struct evil_redis *evil = calloc(1, sizeof(*evil));
    ck_assert_ptr_nonnull(evil);
    evil->next_fence = 1000;
    script_table(evil->scripts);
    for (int i = 0; i < N_SCRIPTS; i++) {
        memset(evil->scripts[i].digest, 'a' + i, sizeof(evil->scripts[i].digest) - 1);
    }
    pthread_mutex_init(&evil->lock, NULL);
    ck_assert_int_eq(uv_loop_init(&evil->loop), 0);
    ck_assert_int_eq(uv_async_init(&evil->loop, &evil->stop, evil_on_stop), 0);
    evil->stop.data = evil;
    evil->fake = fake_redis_open(&evil->loop, unix_path, evil_on_command, evil);
    fake_redis_on_client(evil->fake, evil_on_client);
    ck_assert_int_eq(pthread_create(&evil->thread, NULL, evil_run, evil), 0);
    return evil;
}

int evil_redis_port(struct evil_redis *evil)
{
    return fake_redis_port(evil->fake); /* which does not change */
}

void evil_redis_stop(struct evil_redis *evil)
{
    ck_assert_int_eq(uv_async_send(&evil->stop), 0);
    pthread_join(evil->thread, NULL);
    ck_assert_int_eq(uv_loop_close(&evil->loop), 0);
    free(evil);
}

static void evil_order(struct evil_redis *evil, const char *name, enum evil_manner manner,
                       int times, const char *reply)
{
    pthread_mutex_lock(&evil->lock);
    struct evil_row *row = evil_row(evil, name);
    row->manner = manner;
    row->times = times;
    row->reply = reply;
    pthread_mutex_unlock(&evil->lock);
}

void evil_redis_answer(struct evil_redis *evil, const char *name, int times, const char *reply)
{
    evil_order(evil, name, EVIL_REPLY, times, reply);
}

void evil_redis_ignore(struct evil_redis *evil, const char *name, int times)
{
    evil_order(evil, name, EVIL_SILENCE, times, NULL);
}

void evil_redis_hang_up(struct evil_redis *evil, const char *name, int times)
{
    evil_order(evil, name, EVIL_END, times, NULL);
}

void evil_redis_be_good(struct evil_redis *evil)
{
    pthread_mutex_lock(&evil->lock);
    for (int i = 0; i < evil->n_rows; i++) {
        evil->rows[i].times = 0;
    }
    evil->greeting = NULL;
    pthread_mutex_unlock(&evil->lock);
}

void evil_redis_greet(struct evil_redis *evil, const char *text)
{
    pthread_mutex_lock(&evil->lock);
    evil->greeting = text;
    pthread_mutex_unlock(&evil->lock);
}

void evil_redis_set_info(struct evil_redis *evil, const char *lines)
{
    pthread_mutex_lock(&evil->lock);
    fake_redis_set_info(evil->fake, lines);
    pthread_mutex_unlock(&evil->lock);
}

void evil_redis_cut(struct evil_redis *evil, size_t piece_len)
{
    pthread_mutex_lock(&evil->lock);
    evil->piece_len = piece_len;
    pthread_mutex_unlock(&evil->lock);
}

int evil_redis_n(struct evil_redis *evil, const char *name)
{
    pthread_mutex_lock(&evil->lock);
    int n = evil_row(evil, name)->n;
    pthread_mutex_unlock(&evil->lock);
    return n;
}

static int evil_look(struct evil_redis *evil, const int *number)
{
    pthread_mutex_lock(&evil->lock);
    int n = *number;
    pthread_mutex_unlock(&evil->lock);
    return n;
}

int evil_redis_n_evals(struct evil_redis *evil)
{
    return evil_look(evil, &evil->n_evals);
}

int evil_redis_n_values(struct evil_redis *evil)
{
    return evil_look(evil, &evil->n_values);
}

int evil_redis_n_clients(struct evil_redis *evil)
{
    pthread_mutex_lock(&evil->lock);
    int n = fake_redis_n_clients(evil->fake);
    pthread_mutex_unlock(&evil->lock);
    return n;
}
