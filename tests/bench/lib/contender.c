/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/bench/lib/contender.h"

#include <err.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { CONTENDER_RETRY_MS = 10, CONTENDER_START_MS_MAX = 10000, CONTENDER_REQUEST_SIZE = 160 };

#define CONTENDER_UNLOCK                                                                           \
    "if redis.call('get',KEYS[1]) == ARGV[1] then return redis.call('del',KEYS[1]) else return 0 " \
    "end"

/*
 * Clients wait in poll(), as the libraries do. A process that sleeps in recv() on a Unix socket is
 * also woken when its peer reads the request. That wake-up costs both sides processor time, and it
 * does not exist with a Redis on another host.
 */
static void contender_await_input(int fd)
{
    if (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, -1) < 0) {
        err(1, "poll");
    }
}

/* -- through the daemon -- */

static int contender_connect(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    strncpy(address.sun_path, path, sizeof(address.sun_path) - 1);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0) {
        close(fd);
        fd = -1;
    }
    return fd;
}

static void contender_send(const struct contender *contender, const char *text)
{
    size_t len = strlen(text);
    if (send(contender->fd, text, len, MSG_NOSIGNAL) != (ssize_t)len) {
        err(1, "send");
    }
}

/* Reads one line, which must be a successful reply. */
static void contender_answer(struct contender *contender)
{
    char *end;
    while (!(end = memchr(contender->bytes, '\n', contender->len))) {
        contender_await_input(contender->fd);
        ssize_t got = recv(contender->fd, contender->bytes + contender->len,
                           sizeof(contender->bytes) - 1 - contender->len, 0);
        if (got <= 0) {
            err(1, "recv");
        }
        contender->len += (size_t)got;
    }
    *end = '\0';
    if (!strstr(contender->bytes, "\"result\":")) {
        errx(1, "the daemon says: %s", contender->bytes);
    }
    contender->len -= (size_t)(end + 1 - contender->bytes);
    memmove(contender->bytes, end + 1, contender->len);
}

/* Writes the unlock of the held key into `text`, and returns its length. */
static int contender_write_unlock(const struct contender *contender, char *text)
{
    return snprintf(text, CONTENDER_REQUEST_SIZE,
                    "{\"jsonrpc\":\"2.0\",%s\"method\":\"unlock\",\"params\":{\"key\":\"%s\"}}\n",
                    contender->manner == MANNER_NOTIFIED ? "" : "\"id\":2,", contender->held_key);
}

static void contender_open_here(struct contender *contender, const char *path)
{
    if ((contender->fd = contender_connect(path)) < 0) {
        err(1, "connect");
    }
    char hello[128];
    snprintf(hello, sizeof(hello),
             "{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"hello\","
             "\"params\":{\"name\":\"contender-%08d-%d\"}}\n",
             (int)contender->run_id, contender->self);
    contender_send(contender, hello);
    contender_answer(contender);
}

static void contender_lock_here(struct contender *contender)
{
    char text[2 * CONTENDER_REQUEST_SIZE];
    bool unlocks = contender->manner != MANNER_AWAITED && contender->has_locked;
    int len = unlocks ? contender_write_unlock(contender, text) : 0;
    snprintf(text + len, CONTENDER_REQUEST_SIZE,
             "{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"lock\","
             "\"params\":{\"key\":\"%s\",\"wait_ms\":null}}\n",
             contender->key);
    contender_send(contender, text);
    if (contender->manner == MANNER_PAIRED && contender->has_locked) {
        contender_answer(contender);
    }
    contender_answer(contender);
}

static void contender_unlock_here(struct contender *contender)
{
    if (contender->manner == MANNER_AWAITED) {
        char text[CONTENDER_REQUEST_SIZE];
        (void)contender_write_unlock(contender, text);
        contender_send(contender, text);
        contender_answer(contender);
    } /* else it goes with the next lock */
}

/* -- directly -- */

/* As redisGetReply(), except that it waits in poll(). */
static redisReply *contender_redis_reply(redisContext *redis)
{
    void *reply = NULL;
    for (int is_sent = 0; !is_sent && redis->err == 0;) {
        (void)redisBufferWrite(redis, &is_sent);
    }
    while (redis->err == 0 && redisGetReplyFromReader(redis, &reply) == REDIS_OK && reply == NULL) {
        contender_await_input(redis->fd);
        (void)redisBufferRead(redis);
    }
    if (reply == NULL) {
        errx(1, "Redis: %s", redis->errstr);
    }
    return reply;
}

/* Reads the reply to the oldest open command. Returns whether it is a status, OK. */
static bool contender_redis_says_ok(struct contender *contender)
{
    redisReply *reply = contender_redis_reply(contender->redis);
    if (reply->type == REDIS_REPLY_ERROR) {
        errx(1, "Redis: %s", reply->str);
    }
    bool is_ok = reply->type == REDIS_REPLY_STATUS;
    if (reply->type == REDIS_REPLY_STRING) { /* SCRIPT LOAD */
        snprintf(contender->digest, sizeof(contender->digest), "%s", reply->str);
    }
    freeReplyObject(reply);
    return is_ok;
}

static void contender_open_direct(struct contender *contender, const char *path)
{
    contender->redis = redisConnectUnix(path);
    if (!contender->redis || contender->redis->err) {
        errx(1, "cannot connect to Redis at %s", path);
    }
    snprintf(contender->value, sizeof(contender->value), "client-%d", contender->self);
    redisAppendCommand(contender->redis, "SCRIPT LOAD %s", CONTENDER_UNLOCK);
    (void)contender_redis_says_ok(contender);
    /* The last holder of a run is killed, and its lock stays. Call this before any client locks. */
    redisAppendCommand(contender->redis, "DEL %s", contender->key);
    (void)contender_redis_says_ok(contender);
}

static void contender_send_unlock(struct contender *contender)
{
    redisAppendCommand(contender->redis, "EVALSHA %s 1 %s %s", contender->digest,
                       contender->held_key, contender->value);
}

static void contender_lock_direct(struct contender *contender)
{
    bool is_ours, unlocks = contender->manner == MANNER_PIPED && contender->has_locked;
    if (unlocks) {
        contender_send_unlock(contender);
    }
    do {
        redisAppendCommand(contender->redis, "SET %s %s NX PX 30000", contender->key,
                           contender->value);
        if (unlocks) {
            (void)contender_redis_says_ok(contender);
            unlocks = false;
        }
        is_ours = contender_redis_says_ok(contender);
    } while (!is_ours && poll(NULL, 0, CONTENDER_RETRY_MS) == 0);
}

static void contender_unlock_direct(struct contender *contender)
{
    if (contender->manner == MANNER_DIRECT) {
        contender_send_unlock(contender);
        (void)contender_redis_says_ok(contender);
    } /* else it goes with the next lock */
}

/* -- both -- */

static bool contender_is_direct(const struct contender *contender)
{
    return contender->manner == MANNER_DIRECT || contender->manner == MANNER_PIPED;
}

void contender_set_key(struct contender *contender, const char *key)
{
    snprintf(contender->key, sizeof(contender->key), "%s", key);
}

void contender_open(struct contender *contender, const char *path)
{
    if (contender_is_direct(contender)) {
        contender_open_direct(contender, path);
    } else {
        contender_open_here(contender, path);
    }
}

void contender_lock(struct contender *contender)
{
    if (contender_is_direct(contender)) {
        contender_lock_direct(contender);
    } else {
        contender_lock_here(contender);
    }
    memcpy(contender->held_key, contender->key, sizeof(contender->key));
    contender->has_locked = true;
}

void contender_unlock(struct contender *contender)
{
    if (contender_is_direct(contender)) {
        contender_unlock_direct(contender);
    } else {
        contender_unlock_here(contender);
    }
}

void contender_await_server(const char *path)
{
    for (int i = 0; i < CONTENDER_START_MS_MAX / 10; i++) {
        int fd = contender_connect(path);
        if (fd >= 0) {
            close(fd);
            return;
        }
        (void)poll(NULL, 0, 10);
    }
    err(1, "%s", path);
}

enum manner contender_manner(const char *name)
{
    static const char *const names[] = {
        [MANNER_AWAITED] = "awaited", [MANNER_PAIRED] = "paired", [MANNER_NOTIFIED] = "notified",
        [MANNER_DIRECT] = "direct",   [MANNER_PIPED] = "piped",
    };
    int manner = MANNER_PIPED;
    while (manner > 0 && strcmp(name, names[manner]) != 0) {
        manner--;
    }
    return (enum manner)manner;
}
