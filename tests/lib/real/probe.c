/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Asks Redis with hiredis's blocking client. Each failure fails the test.
 */

#include "tests/lib/real/probe.h"

#include <check.h>
#include <hiredis/hiredis.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct redisContext *probe_open(const char *redis_socket)
{
    redisContext *probe = redisConnectUnix(redis_socket);
    ck_assert_ptr_nonnull(probe);
    ck_assert_msg(probe->err == 0, "no Redis at %s: %s", redis_socket, probe->errstr);
    if (getenv("RLOCK_TEST_RIGHTS") != NULL) {
        /* see redis.c; this fails if there is no such user */
        freeReplyObject(redisCommand(probe, "AUTH probe any"));
    }
    return probe;
}

void probe_close(struct redisContext *probe)
{
    redisFree(probe);
}

static redisReply *probe_reply(redisContext *probe, const char *fmt, va_list args)
{
    redisReply *reply = redisvCommand(probe, fmt, args);
    ck_assert_msg(reply != NULL, "Redis does not answer '%s': %s", fmt, probe->errstr);
    ck_assert_msg(reply->type != REDIS_REPLY_ERROR, "Redis to '%s': %s", fmt, reply->str);
    return reply;
}

int64_t probe_do(struct redisContext *probe, const char *fmt, ...)
{
    va_list args;
    redisReply *reply;
    int64_t value;
    va_start(args, fmt);
    reply = probe_reply(probe, fmt, args);
    va_end(args);
    value = reply->type == REDIS_REPLY_INTEGER ? reply->integer : reply->type != REDIS_REPLY_NIL;
    freeReplyObject(reply);
    return value;
}

void probe_post(struct redisContext *probe, const char *command)
{
    char line[256];
    int is_done = 0;
    snprintf(line, sizeof(line), "%s\r\n", command); /* as people type it */
    ck_assert_int_eq(redisAppendFormattedCommand(probe, line, strlen(line)), REDIS_OK);
    while (!is_done) {
        ck_assert_int_eq(redisBufferWrite(probe, &is_done), REDIS_OK);
    }
}

static char *probe_text(redisContext *probe, const char *fmt, ...)
{
    va_list args;
    redisReply *reply;
    char *text;
    va_start(args, fmt);
    reply = probe_reply(probe, fmt, args);
    va_end(args);
    text = reply->type == REDIS_REPLY_NIL ? NULL : strndup(reply->str, reply->len);
    freeReplyObject(reply);
    return text;
}

char *probe_get(struct redisContext *probe, const char *key)
{
    return probe_text(probe, "GET %s", key);
}

bool probe_has(struct redisContext *probe, const char *key)
{
    return probe_do(probe, "EXISTS %s", key) == 1;
}

int64_t probe_ttl_ms(struct redisContext *probe, const char *key)
{
    return probe_do(probe, "PTTL %s", key);
}

int64_t probe_n_listening(redisContext *probe)
{
    return probe_do(probe, "EVAL %s 0", "return #redis.call('PUBSUB', 'CHANNELS', 'rlockd:*-*')");
}

static int64_t probe_calls(struct redisContext *probe, const char *name)
{
    char *info = probe_text(probe, "INFO commandstats");
    const char *at = strstr(info, name);
    int64_t calls = at != NULL ? strtoll(at + strlen(name), NULL, 10) : 0;
    free(info);
    return calls;
}

int64_t probe_digest_calls(struct redisContext *probe)
{
    return probe_calls(probe, "cmdstat_evalsha:calls=");
}

int64_t probe_text_calls(struct redisContext *probe)
{
    return probe_calls(probe, "cmdstat_eval:calls=");
}

int64_t probe_script_calls(struct redisContext *probe)
{
    return probe_text_calls(probe) + probe_digest_calls(probe);
}

int probe_version(struct redisContext *probe)
{
    int major = 0, minor = 0;
    char *info = probe_text(probe, "INFO server");
    const char *at = strstr(info, "redis_version:");
    ck_assert(at != NULL && sscanf(at, "redis_version:%d.%d", &major, &minor) == 2);
    free(info);
    return 100 * major + minor;
}

void probe_set_user(struct redisContext *probe, const char *words)
{
    enum { WORDS_MAX = 48 };
    const char *argv[WORDS_MAX] = {"ACL", "SETUSER"};
    char *copy = strdup(words), *rest = NULL;
    int argc = 2;
    bool has_channels = probe_version(probe) >= 602;
    for (char *word = strtok_r(copy, " ", &rest); word; word = strtok_r(NULL, " ", &rest)) {
        ck_assert_int_lt(argc, WORDS_MAX);
        if (word[0] != '&' || has_channels) {
            argv[argc++] = word;
        }
    }
    redisReply *reply = redisCommandArgv(probe, argc, argv, NULL);
    ck_assert_msg(reply != NULL && reply->type == REDIS_REPLY_STATUS, "Redis to 'ACL SETUSER %s'",
                  words);
    freeReplyObject(reply);
    free(copy);
}
