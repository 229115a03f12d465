/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that sessions end whole, whatever clients do: some connections send requests by chance, and
 * break, come back and replace the program in between. When all are closed, nothing may be left.
 */

#include "tests/lib/fixtures/scene.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

Suite *test_sessions_random_suite(void);

enum { RANDOM_CONNS = 8, RANDOM_STEPS = 2500, RANDOM_LINE_CAP = 2048, RANDOM_TOKEN_CAP = 80 };

/* `%c` is a key or the end of a name, `%s` the last token that any client was told. Most calls
 * have the id 1 or 2. All waits are short, because a key can stay taken for a whole ttl after
 * `force_unlock`. */
static const char *const random_calls[] = {
    "\"id\":1,\"method\":\"lock\",\"params\":{\"key\":\"%c\",\"wait_ms\":200}",
    "\"id\":2,\"method\":\"lock\",\"params\":{\"key\":\"%c\",\"wait_ms\":0}",
    "\"id\":3,\"method\":\"lock\",\"params\":{\"keys\":[\"a\",\"%c\"],\"wait_ms\":50}",
    ("\"id\":4,\"method\":\"lock\",\"params\":{\"key\":\"%c\",\"detached\":true,"
     "\"max_hold_ms\":300,\"wait_ms\":500}"),
    "\"id\":2,\"method\":\"unlock\",\"params\":{\"key\":\"%c\"}",
    "\"method\":\"unlock\",\"params\":{\"key\":\"%c\"}",
    "\"id\":1,\"method\":\"unlock\",\"params\":{\"key\":\"%c\",\"token\":\"%s\"}",
    "\"id\":1,\"method\":\"force_unlock\",\"params\":{\"key\":\"%c\"}",
    "\"id\":5,\"method\":\"cancel\",\"params\":{\"id\":1}",
    "\"id\":6,\"method\":\"list\"",
    ("\"id\":7,\"method\":\"hello\",\"params\":{\"name\":\"the-session-named-%c\","
     "\"grace_ms\":300,\"closes_for_good\":false}"),
    ("\"id\":7,\"method\":\"hello\",\"params\":{\"name\":\"the-session-named-%c\","
     "\"grace_ms\":0}"),
    "\"id\":8,\"method\":\"bye\"",
};
enum { N_RANDOM_CALLS = sizeof(random_calls) / sizeof(random_calls[0]) };

static unsigned random_seed;
static char random_token[RANDOM_TOKEN_CAP];

static int random_below(int n)
{
    return rand_r(&random_seed) % n;
}

static int random_connect(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    snprintf(address.sun_path, sizeof(address.sun_path), "%s", scene.rlockd->socket_path);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

static void random_send(int fd, const char *text, size_t len)
{
    (void)!send(fd, text, len, MSG_DONTWAIT | MSG_NOSIGNAL); /* the daemon may have closed it */
}

/* Takes the last token of a detached lock. */
static void random_read(int fd)
{
    static const char name[] = "\"token\":\"";
    char text[RANDOM_LINE_CAP + 1];
    ssize_t len = recv(fd, text, RANDOM_LINE_CAP, MSG_DONTWAIT);
    text[len > 0 ? len : 0] = '\0';
    for (const char *at = text; (at = strstr(at, name)) != NULL;) {
        at += sizeof(name) - 1;
        snprintf(random_token, sizeof(random_token), "%.*s", (int)strcspn(at, "\""), at);
    }
}

static size_t random_print_call(char *room, size_t cap)
{
    char key = (char)('a' + random_below(4));
    const char *call = random_calls[random_below(N_RANDOM_CALLS)];
    size_t len = (size_t)snprintf(room, cap, "{\"jsonrpc\":\"2.0\",");
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
#pragma GCC diagnostic ignored "-Wformat-extra-args"
    len += (size_t)snprintf(room + len, cap - len, call, key, random_token);
#pragma GCC diagnostic pop
    return len + (size_t)snprintf(room + len, cap - len, "}");
}

/* A call on a line of its own, several in a batch, or a part of a line. */
static void random_ask(int fd)
{
    char line[RANDOM_LINE_CAP] = "[";
    int n_calls = random_below(3) == 0 ? 1 + random_below(5) : 0;
    size_t len = n_calls > 0;
    do {
        len += random_print_call(line + len, sizeof(line) - len);
        line[len++] = n_calls > 1 ? ',' : ']';
    } while (--n_calls > 0);
    line[line[0] == '[' ? len++ : len - 1] = '\n';
    random_send(fd, line, random_below(20) == 0 ? len / 2 : len);
}

static void random_resume(int fd)
{
    char line[RANDOM_LINE_CAP];
    int len = snprintf(line, sizeof(line),
                       "{\"jsonrpc\":\"2.0\",\"id\":9,\"method\":\"hello\","
                       "\"params\":{\"name\":\"the-session-named-%c\",\"grace_ms\":300,"
                       "\"closes_for_good\":false}}\n",
                       'a' + random_below(4));
    random_send(fd, line, (size_t)len);
}

static void random_step(int *fd)
{
    static const char replace[] = "{\"jsonrpc\":\"2.0\",\"id\":10,\"method\":\"replace\"}\n";
    int choice = random_below(100);
    if (choice < 8) {
        close(*fd);
        *fd = random_connect();
    } else if (choice < 14) {
        close(*fd);
        *fd = random_connect();
        random_resume(*fd);
    } else if (choice < 17) {
        shutdown(*fd, choice == 14 ? SHUT_RD : SHUT_WR);
    } else if (choice == 17 && random_below(5) == 0) {
        random_send(*fd, replace, sizeof(replace) - 1);
    } else {
        random_ask(*fd);
    }
    random_read(*fd);
}

START_TEST(test_nothing_is_left)
{
    int fds[RANDOM_CONNS];
    random_seed = (unsigned)_i;
    for (int i = 0; i < RANDOM_CONNS; i++) {
        fds[i] = random_connect();
    }
    for (int i = 0; i < RANDOM_STEPS; i++) {
        random_step(&fds[random_below(RANDOM_CONNS)]);
    }
    for (int i = 0; i < RANDOM_CONNS; i++) {
        close(fds[i]);
    }
    AWAIT(scene_stat("connections") == 1 && scene_stat("detached") == 0);
    AWAIT(scene_stat("keys") == 0);
}
END_TEST

/* A detached lock that was forced open lasts until its lease expires, which the test waits for. */
static void random_open(void)
{
    scene_open("[lease]\nttl = 10s\n");
}

Suite *test_sessions_random_suite(void)
{
    Suite *suite = suite_create("sessions_random");
    TCase *tcase = scene_case(suite, "sessions_random", random_open);
    tcase_add_loop_test(tcase, test_nothing_is_left, 0, 8);
    return suite;
}
