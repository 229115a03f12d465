/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Plays the daemon on a socket, with blocking calls. A timeout on the socket ends a wait that would
 * last for ever.
 */

#include "tests/lib/fake/fake_daemon.h"

#include "tests/lib/await.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/un.h>
#include <unistd.h>

void fake_daemon_start_again(struct fake_daemon *fake)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    struct timeval limit = {.tv_sec = AWAIT_MS_MAX / 1000};
    fake->fd = -1;
    fake->listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", fake->path);
    (void)unlink(fake->path);
    ck_assert_int_eq(bind(fake->listen_fd, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(fake->listen_fd, 1), 0);
    ck_assert_int_eq(setsockopt(fake->listen_fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)),
                     0);
}

void fake_daemon_open(struct fake_daemon *fake)
{
    (void)scratch_path(fake->path, "fake.sock");
    fake->has_sessions = false;
    fake_daemon_start_again(fake);
}

void fake_daemon_accept(struct fake_daemon *fake)
{
    struct timeval limit = {.tv_sec = AWAIT_MS_MAX / 1000};
    fake->fd = accept4(fake->listen_fd, NULL, NULL, SOCK_CLOEXEC);
    ck_assert_int_ge(fake->fd, 0);
    ck_assert_int_eq(setsockopt(fake->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)), 0);
}

void fake_daemon_hang_up(struct fake_daemon *fake)
{
    close(fake->fd);
    fake->fd = -1;
}

void fake_daemon_die(struct fake_daemon *fake)
{
    if (fake->fd >= 0) {
        fake_daemon_hang_up(fake);
    }
    close(fake->listen_fd);
}

void fake_daemon_close(struct fake_daemon *fake)
{
    fake_daemon_die(fake);
}

/* Leaves later lines in the socket, which tests poll and read themselves. */
static void fake_daemon_read(struct fake_daemon *fake)
{
    enum { PEEK_LEN = 256 };
    size_t len = 0;
    do {
        ck_assert_uint_lt(len, sizeof(fake->request) - 1);
        char *rest = fake->request + len;
        size_t room = sizeof(fake->request) - 1 - len;
        ssize_t n = recv(fake->fd, rest, room < PEEK_LEN ? room : PEEK_LEN, MSG_PEEK);
        ck_assert_int_gt(n, 0);
        const char *end = memchr(rest, '\n', (size_t)n);
        n = end != NULL ? end + 1 - rest : n;
        ck_assert_int_eq(recv(fake->fd, rest, (size_t)n, 0), n);
        len += (size_t)n;
    } while (fake->request[len - 1] != '\n');
    fake->request[len] = '\0';
    /* It does not matter here whether the client is one process or several. */
    static const char shared[] = ",\"until_closed\":true";
    char *found = strstr(fake->request, shared);
    if (found != NULL) {
        memmove(found, found + strlen(shared), strlen(found + strlen(shared)) + 1);
    }
}

int64_t fake_daemon_hear(struct fake_daemon *fake)
{
    const char *id;
    fake_daemon_read(fake);
    if (!fake->has_sessions && strstr(fake->request, "\"method\":\"hello\"") != NULL) {
        fake_daemon_reply_to_hello(fake, "\"error\":{\"code\":-32602,\"message\":\"no name\"}");
        fake_daemon_read(fake);
    }
    id = strstr(fake->request, "\"id\":");
    return id != NULL ? strtoll(id + strlen("\"id\":"), NULL, 10) : 0;
}

int64_t fake_daemon_expect(struct fake_daemon *fake, const char *text)
{
    int64_t id = fake_daemon_hear(fake);
    ck_assert_msg(strstr(fake->request, text) != NULL, "not %s, but: %s", text, fake->request);
    return id;
}

void fake_daemon_reply_to_hello(struct fake_daemon *fake, const char *reply)
{
    static const char session[] = "\"result\":{\"session\":{\"grace_ms\":60000}}";
    char text[1024];
    (void)snprintf(text, sizeof(text), "{\"jsonrpc\":\"2.0\",\"id\":\"session\",%s}\n",
                   reply != NULL ? reply : session);
    fake_daemon_say(fake, text);
}

void fake_daemon_greet(struct fake_daemon *fake)
{
    static const char hello[] = "\"method\":\"hello\",\"params\":{\"name\":\"";
    fake->has_sessions = true;
    (void)fake_daemon_expect(fake, hello);
    const char *name = strstr(fake->request, hello) + strlen(hello);
    (void)snprintf(fake->name, sizeof(fake->name), "%.*s", (int)strcspn(name, "\""), name);
    ck_assert_uint_ge(strlen(fake->name), 32);
    fake_daemon_reply_to_hello(fake, NULL);
}

void fake_daemon_greet_again(struct fake_daemon *fake, const char *reply)
{
    char text[128];
    (void)snprintf(text, sizeof(text), "\"hello\",\"params\":{\"name\":\"%s\"}}\n", fake->name);
    fake_daemon_accept(fake);
    (void)fake_daemon_expect(fake, text);
    fake_daemon_reply_to_hello(fake, reply);
}

void fake_daemon_say(struct fake_daemon *fake, const char *text)
{
    ck_assert_int_eq(send(fake->fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t)strlen(text));
}

void fake_daemon_reply(struct fake_daemon *fake, int64_t id, const char *reply)
{
    char text[1024];
    (void)snprintf(text, sizeof(text), "{\"jsonrpc\":\"2.0\",\"id\":%lld,%s}\n", (long long)id,
                   reply);
    fake_daemon_say(fake, text);
}

void fake_daemon_grant(struct fake_daemon *fake, int64_t id, int64_t ttl_ms, int64_t valid_until_ms)
{
    char reply[256];
    (void)snprintf(reply, sizeof(reply),
                   "\"result\":{\"key\":\"k\",\"fence\":7,\"ttl_ms\":%lld,\"valid_until_ms\":%lld,"
                   "\"waited_ms\":0}",
                   (long long)ttl_ms, (long long)valid_until_ms);
    fake_daemon_reply(fake, id, reply);
}
