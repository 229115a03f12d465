/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests a connection to Redis that is made again whenever it breaks: commands, breaks, silence, and
 * the ways to reconnect.
 */

#include "daemon/base/clock.h"
#include "tests/lib/await.h"
#include "tests/lib/fixtures/link_stage.h"
#include "tests/lib/port.h"
#include "tests/lib/skip.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* With UV_RUN_ONCE, a stall of the test could fire the timer twice without a read in between. */
#define STAY_UP_UNTIL(condition)                           \
    while (!(condition)) {                                 \
        (void)poll(NULL, 0, 1);                            \
        (void)uv_run(&link_stage.loop, UV_RUN_NOWAIT);     \
        ck_assert_int_eq(link_stage.state, LINK_STATE_UP); \
    }

START_TEST(test_commands_in_order)
{
    link_stage_open_fake();
    link_stage_open_up();
    uint64_t writes = link_stage.stats.redis_writes;
    ck_assert_int_eq(link_stage_ask("ECHO"), 0);
    ck_assert_int_eq(link_stage_ask("PING"), 0);
    ck_assert_int_eq(link_stage.n_replies, 0);
    link_flush(link_stage.link);
    ck_assert_int_eq(link_stage.n_replies, 0); /* never from inside */
    LINK_STAGE_UNTIL(link_stage.n_replies == 2);
    ck_assert_str_eq(link_stage.last, "PONG");
    ck_assert_str_eq(link_stage.log, "1 ECHO\n1 PING\n");
    ck_assert_uint_eq(link_stage.stats.redis_writes, writes + 1);
}
END_TEST

/* More commands than the ring holds at first, and more bytes than a socket takes. */
START_TEST(test_many_commands)
{
    static char large[200000];
    const char *argv[] = {"SET", large};
    const size_t argv_len[] = {3, sizeof(large)};
    link_stage_open_fake();
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){.command = "GET", .reply = "$1\r\nx\r\n"};
    for (int i = 0; i < 1000; i++) {
        ck_assert_int_eq(link_stage_ask("GET"), 0);
    }
    memset(large, 'x', sizeof(large));
    for (int i = 0; i < 20; i++) {
        ck_assert_int_eq(
            link_send(link_stage.link, 2, argv, argv_len, link_stage_on_reply, &link_stage), 0);
        link_flush(link_stage.link);
    }
    LINK_STAGE_UNTIL(link_stage.n_replies == 1020);
    ck_assert_int_eq(link_stage.n_nulls, 0);
}
END_TEST

/* The connection breaks in any way: every command gets its answer, and the link connects again. */
static const struct break_row {
    const char *reply;
    const char *want;
    bool is_tcp;
    int action;
} break_rows[] = {
    {NULL, "Redis closed the connection", false, HOOK_CLOSE},
    {NULL, "Redis closed the connection", true, HOOK_CLOSE},
    {NULL, "connection reset by peer", true, HOOK_RESET},
    {"HTTP/1.1 400 Bad Request\r\n", "Protocol error, got \"H\" as reply type byte", false,
     HOOK_REPLY},
    {"*2147483647\r\n", "a reply of Redis is too large", false, HOOK_REPLY},
    {"*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n", NULL, false, HOOK_REPLY},
};

START_TEST(test_break)
{
    const struct break_row *row = &break_rows[_i];
    if (row->is_tcp) {
        link_stage_open_tcp();
    } else {
        link_stage_open_fake();
    }
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){
        .command = "GET", .reply = row->reply, .client = 1, .action = row->action};
    for (int i = 0; i < 3; i++) {
        ck_assert_int_eq(link_stage_ask("GET"), 0);
    }
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.n_nulls == 3);
    ck_assert_int_eq(link_stage.n_replies, 0);
    ck_assert(row->want == NULL ||
              strcmp(link_stage.last, link_stage_failure("lost the connection to", row->want)) ==
                  0);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_CONNECTING);
    ck_assert_int_eq(link_stage_ask("GET"), LINK_E_DOWN);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert_int_eq(link_stage.n_downs, 0);
    ck_assert_int_eq(link_stage.n_nulls, 3);
    ck_assert_uint_eq(link_stage.stats.redis_failures, 1);
    link_stage.n_replies = 0;
    ck_assert_int_eq(link_stage_ask("PING"), 0);
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.n_replies == 1);
}
END_TEST

static const char *const surplus[] = {":1\r\n:2\r\n:3\r\n",
                                      ":1\r\n-ERR max number of clients reached\r\n", ":1\r\n:"};

/* Replies or bytes without a command break the connection; the reply before them still counts. */
START_TEST(test_surplus)
{
    link_stage_open_fake();
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){.command = "GET", .reply = surplus[_i], .client = 1};
    ck_assert_int_eq(link_stage_ask("GET"), 0);
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_CONNECTING);
    ck_assert_int_eq(link_stage.n_replies, 1);
    ck_assert_int_eq(link_stage.n_nulls, 0);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
}
END_TEST

START_TEST(test_unsolicited_while_idle)
{
    link_stage_open_fake();
    link_stage_open_up();
    LINK_STAGE_UNTIL(link_stage.client != NULL);
    fake_reply(link_stage.client, "-ERR max number of clients reached\r\n");
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_CONNECTING);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
}
END_TEST

/* Silence, and the header of a reply of two GiB with nothing behind it. */
START_TEST(test_no_answer)
{
    link_stage_open_fake();
    link_stage.config.timeout_ms = 100;
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){
        .command = "GET", .client = 1, .reply = _i == 1 ? "$2147483647\r\n" : NULL};
    int64_t sent_at_ms = clock_now_ms();
    ck_assert_int_eq(link_stage_ask("GET"), 0);
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.n_nulls == 1);
    ck_assert_str_eq(link_stage.last, link_stage_failure("lost the connection to",
                                                         "no answer from Redis within 100 ms"));
    ck_assert_int_ge(link_stage.null_at_ms - sent_at_ms, 100);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
}
END_TEST

/* The link keeps a server that is slow but answers, however long the last command has waited. */
START_TEST(test_slow_but_alive)
{
    enum { N = 6 };
    link_stage_open_fake();
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){.command = "GET", .reply = ""};
    for (int i = 0; i < N; i++) {
        ck_assert_int_eq(link_stage_ask("GET"), 0);
    }
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.log[0] != '\0');
    link_stage.config.timeout_ms = 60;
    link_reconfigure(link_stage.link, &link_stage.config);
    for (int i = 0; i < N; i++) { /* more than twice the timeout in all */
        (void)poll(NULL, 0, 25);
        fake_reply(link_stage.client, "$1\r\nx\r\n");
        STAY_UP_UNTIL(link_stage.n_replies == i + 1);
    }
}
END_TEST

/* The daemon was stopped for longer than the timeout, while the reply was in the socket: this does
 * not break the connection. */
START_TEST(test_answer_lay_there)
{
    link_stage_open_fake();
    link_stage.config.timeout_ms = 50;
    link_stage_open_up();
    for (int i = 0; i < 5; i++) {
        link_stage.hook = (struct link_stage_hook){.command = "GET", .reply = ""};
        ck_assert_int_eq(link_stage_ask("GET"), 0);
        link_flush(link_stage.link);
        fake_reply(link_stage.client, "$1\r\nx\r\n");
        (void)poll(NULL, 0, 60);
        STAY_UP_UNTIL(link_stage.n_replies == i + 1);
    }
    ck_assert_int_eq(link_stage.state, LINK_STATE_UP);
}
END_TEST

START_TEST(test_keepalive)
{
    link_stage_open_fake();
    link_stage.config.keepalive_ms = 20;
    link_stage.config.timeout_ms = 100;
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){
        .command = "PING", .reply = "-MISCONF Redis is configured to save RDB snapshots\r\n"};
    STAY_UP_UNTIL(strcmp(link_stage.log, "1 PING\n1 PING\n1 PING\n") == 0);
    ck_assert_int_eq(link_stage.state, LINK_STATE_UP);
    link_stage.hook = (struct link_stage_hook){.command = "PING", .client = 1};
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_CONNECTING);
}
END_TEST

/* A subscribing connection sends nothing by itself, so it has to ask to notice that the server is
 * gone. */
START_TEST(test_subscription)
{
    link_stage_open_fake();
    fake_redis_show_subscriptions(link_stage.fake);
    link_stage.config.channel = "channel";
    link_stage.config.keepalive_ms = 20;
    link_stage.config.timeout_ms = 100;
    link_stage.hook =
        (struct link_stage_hook){.command = "PING", .reply = "*2\r\n$4\r\npong\r\n$0\r\n\r\n"};
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    ck_assert_ptr_nonnull(strstr(link_stage.log, "1 SUBSCRIBE channel\n"));
    STAY_UP_UNTIL(strstr(link_stage.log, "1 PING\n1 PING\n") != NULL);
    fake_reply(link_stage.client, "*3\r\n$7\r\nmessage\r\n$7\r\nchannel\r\n$5\r\nhello\r\n");
    STAY_UP_UNTIL(link_stage.messages[0] != '\0');
    ck_assert_str_eq(link_stage.messages, "hello\n");
    ck_assert_int_eq(link_stage.state, LINK_STATE_UP);
    link_stage.hook = (struct link_stage_hook){.command = "PING", .client = 1};
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_CONNECTING);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
}
END_TEST

START_TEST(test_nobody_there)
{
    if (_i == 1) {
        link_stage_open_tcp();
        fake_redis_close(link_stage.fake);
        link_stage.fake = NULL;
    } else if (_i == 2) {
        link_stage.config.unix_path = NULL;
        link_stage.config.host = "no..name"; /* malformed, so no name server is asked */
        link_stage.config.port = 6379;
    } else if (_i == 3) {
        link_stage.config.unix_path = "/a/path/that/is/far/too/long/for/a/socket/address/of/unix/"
                                      "since/that/has/room/for/only/one"
                                      "/hundred/and/seven/bytes";
    }
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    ck_assert_uint_gt(strlen(link_stage.text), 0);
    ck_assert_int_eq(link_stage_ask("PING"), LINK_E_DOWN);
    if (_i == 0) {
        /* The link tries for ever, with at least the configured pauses. */
        LINK_STAGE_UNTIL(link_stage.stats.redis_failures >= 10);
        ck_assert_int_eq(link_stage.n_downs, 1);
        link_stage_open_fake();
        LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    }
}
END_TEST

/* "localhost" may first be ::1, without a listener: then the next address is tried. */
START_TEST(test_name_is_resolved)
{
    skip_unless_localhost();
    link_stage_open_tcp();
    link_stage.config.host = "localhost";
    link_stage_open_up();
    ck_assert_uint_eq(link_stage.stats.redis_failures, 0);
}
END_TEST

START_TEST(test_pauses_grow)
{
    link_stage.config.reconnect_min_ms = 10;
    link_stage.config.reconnect_max_ms = 80;
    int64_t start_ms = clock_now_ms();
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.stats.redis_failures >= 6);
    /* 10 + 20 + 40 + 80 + 80, each at least three quarters of that */
    ck_assert_int_ge(clock_now_ms() - start_ms, 165);
}
END_TEST

/* The link was up only for a moment, so the next pause is long, and requests must not wait for
 * it. */
START_TEST(test_up_for_a_moment)
{
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    link_stage_open_fake();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    link_stage.config.reconnect_min_ms = link_stage.config.reconnect_max_ms = 3600000;
    link_reconfigure(link_stage.link, &link_stage.config);
    fake_client_reset(link_stage.client);
    LINK_STAGE_UNTIL(link_stage.state != LINK_STATE_UP);
    ck_assert_int_eq(link_stage.state, LINK_STATE_DOWN);
    ck_assert_uint_gt(strlen(link_stage.text), 0);
}
END_TEST

/* The link's socket; -1: it has none. The fake's sockets have the fake's port as their own. */
static void find_socket(uv_handle_t *handle, void *ret_fd)
{
    struct sockaddr_in own = {0};
    int len = sizeof(own);
    if (handle->type == UV_TCP &&
        uv_tcp_getsockname((uv_tcp_t *)handle, (struct sockaddr *)&own, &len) == 0 &&
        ntohs(own.sin_port) != link_stage.config.port) {
        (void)uv_fileno(handle, ret_fd);
    }
}

static int socket_of_link(void)
{
    int fd = -1;
    uv_walk(&link_stage.loop, find_socket, &fd);
    return fd;
}

/* Points the link to a port that drops packets, because its queue of connections is full. */
static void use_silent_port(void)
{
    link_stage.config.unix_path = NULL;
    link_stage.config.host = "127.0.0.1";
    link_stage.config.port = port_reserve();
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                  .sin_port = htons((uint16_t)link_stage.config.port)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), filler = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    ck_assert_int_eq(bind(listener, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(listener, 0), 0);
    ck_assert_int_eq(connect(filler, (struct sockaddr *)&address, sizeof(address)), 0);
}

/* Otherwise the daemon would need longer than reconnect_max to find that the network is back. */
START_TEST(test_a_silent_attempt_counts_as_pause)
{
    use_silent_port();
    link_stage.config.connect_timeout_ms = 300;
    link_stage.config.reconnect_min_ms = link_stage.config.reconnect_max_ms = 200;
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    link_stage.config.connect_timeout_ms = 2 * AWAIT_MS_MAX;
    link_reconfigure(link_stage.link, &link_stage.config);
    for (int turn = 0; turn < 3; turn++) { /* the old socket closes, and the timer fires */
        (void)uv_run(&link_stage.loop, UV_RUN_NOWAIT);
    }
    ck_assert_int_ge(socket_of_link(), 0);
}
END_TEST

START_TEST(test_retry_now_ends_a_silent_attempt)
{
    const struct link_config of_fake = link_stage.config;
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    use_silent_port();
    link_reconfigure(link_stage.link, &link_stage.config);
    while (socket_of_link() < 0) {
        (void)uv_run(&link_stage.loop, UV_RUN_NOWAIT);
    }
    link_stage_open_fake();
    link_reconfigure(link_stage.link, &of_fake);
    link_retry_now(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
}
END_TEST

static const struct {
    bool is_stopping, has_attempt, resets;
} timeout_rows[] = {
    {.is_stopping = false, .has_attempt = false, .resets = true},
    {.is_stopping = true, .has_attempt = true, .resets = true},
    {.is_stopping = true, .has_attempt = false, .resets = false},
};

/* tests/system/servers/test_dropped_packets.py tests what the kernel then delivers. */
START_TEST(test_only_the_last_releases_outlast_a_timeout)
{
    link_stage_open_tcp();
    link_stage_open_up();
    int fd = dup(socket_of_link());
    ck_assert_int_eq(link_stage_ask("PING"), 0);
    link_note_lease(link_stage.link, 30000);
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.n_replies == 1);
    link_stage.hook = (struct link_stage_hook){.command = "RELEASE"};
    if (timeout_rows[_i].has_attempt) {
        link_stage.hook.command = "ATTEMPT";
        ck_assert_int_eq(link_stage_ask("ATTEMPT"), 0);
        link_note_lease(link_stage.link, 30000);
    }
    ck_assert_int_eq(link_stage_ask("RELEASE"), 0);
    link_flush(link_stage.link);
    if (timeout_rows[_i].is_stopping) {
        link_begin_stop(link_stage.link);
    }
    link_stage.config.timeout_ms = 1;
    link_reconfigure(link_stage.link, &link_stage.config);
    LINK_STAGE_UNTIL(link_stage.n_nulls > 0);
    struct linger linger = {0};
    socklen_t len = sizeof(linger);
    ck_assert_int_eq(getsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, &len), 0);
    ck_assert_int_eq(linger.l_onoff != 0, timeout_rows[_i].resets);
    close(fd);
}
END_TEST

START_TEST(test_close_answers_all)
{
    link_stage_open_fake();
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){.command = "GET"};
    ck_assert_int_eq(link_stage_ask("GET"), 0);
    link_flush(link_stage.link);
    ck_assert_int_eq(link_stage_ask("GET"), 0);
    int n_states = link_stage.n_states;
    link_close(link_stage.link);
    ck_assert_int_eq(link_stage.n_nulls, 2);
    ck_assert_int_eq(link_stage.n_states, n_states);
    link_stage.link = NULL;
}
END_TEST

static void on_reply_break(void *ctx, const struct resp_value *reply, const char *text)
{
    link_stage_on_reply(ctx, reply, text);
    link_break(link_stage.link, "it makes\nno sense");
}

static void on_reply_close(void *ctx, const struct resp_value *reply, const char *text)
{
    link_stage_on_reply(ctx, reply, text);
    link_close(link_stage.link);
    link_stage.link = NULL;
}

/* The link is closed from within the callback of a reply: the bytes behind that reply are
 * ignored. */
START_TEST(test_break_inside)
{
    const char *argv[] = {"GET"};
    const size_t argv_len[] = {3};
    link_stage_open_fake();
    link_stage_open_up();
    ck_assert_int_eq(link_send(link_stage.link, 1, argv, argv_len,
                               _i == 0 ? on_reply_break : on_reply_close, &link_stage),
                     0);
    ck_assert_int_eq(link_stage_ask("GET"), 0);
    link_flush(link_stage.link);
    LINK_STAGE_UNTIL(link_stage.n_nulls == 1);
    ck_assert_int_eq(link_stage.n_replies, 1);
    ck_assert_str_eq(link_stage.last,
                     _i == 0 ? link_stage_failure("lost the connection to", "it makes\\x0ano sense")
                             : "the daemon is stopping");
    if (_i == 0) {
        LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
    }
}
END_TEST

START_TEST(test_reconfigure)
{
    link_stage_open_fake();
    link_stage_set_password("old");
    link_stage_open_up();
    link_stage.hook = (struct link_stage_hook){.command = "GET", .client = 1};
    ck_assert_int_eq(link_stage_ask("GET"), 0);
    link_flush(link_stage.link);
    link_stage_set_password("new");
    link_stage.config.timeout_ms = 50;
    link_reconfigure(link_stage.link, &link_stage.config);
    LINK_STAGE_UNTIL(link_stage.n_nulls == 1);
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP &&
                     strstr(link_stage.log, "2 AUTH new\n") != NULL);
}
END_TEST

/* After a reload the next attempt need not wait for the pause of the old configuration. */
START_TEST(test_reconfigure_in_a_pause)
{
    link_stage.config.reconnect_min_ms = link_stage.config.reconnect_max_ms = 3600000;
    link_stage_open_link();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_DOWN);
    link_stage.config.reconnect_min_ms = link_stage.config.reconnect_max_ms = 10;
    link_reconfigure(link_stage.link, &link_stage.config);
    link_stage_open_fake();
    LINK_STAGE_UNTIL(link_stage.state == LINK_STATE_UP);
}
END_TEST

Suite *test_link_suite(void);
Suite *test_link_suite(void)
{
    Suite *suite = suite_create("link");
    TCase *tcase = tcase_create("link");
    tcase_add_checked_fixture(tcase, link_stage_open, link_stage_close);
    tcase_add_test(tcase, test_commands_in_order);
    tcase_add_test(tcase, test_many_commands);
    tcase_add_loop_test(tcase, test_break, 0, sizeof(break_rows) / sizeof(break_rows[0]));
    tcase_add_loop_test(tcase, test_surplus, 0, sizeof(surplus) / sizeof(surplus[0]));
    tcase_add_test(tcase, test_unsolicited_while_idle);
    tcase_add_loop_test(tcase, test_no_answer, 0, 2);
    tcase_add_test(tcase, test_slow_but_alive);
    tcase_add_test(tcase, test_answer_lay_there);
    tcase_add_test(tcase, test_keepalive);
    tcase_add_test(tcase, test_subscription);
    tcase_add_loop_test(tcase, test_nobody_there, 0, 4);
    tcase_add_test(tcase, test_name_is_resolved);
    tcase_add_test(tcase, test_pauses_grow);
    tcase_add_test(tcase, test_up_for_a_moment);
    tcase_add_test(tcase, test_a_silent_attempt_counts_as_pause);
    tcase_add_test(tcase, test_retry_now_ends_a_silent_attempt);
    tcase_add_loop_test(tcase, test_only_the_last_releases_outlast_a_timeout, 0,
                        sizeof(timeout_rows) / sizeof(timeout_rows[0]));
    tcase_add_test(tcase, test_close_answers_all);
    tcase_add_loop_test(tcase, test_break_inside, 0, 2);
    tcase_add_test(tcase, test_reconfigure);
    tcase_add_test(tcase, test_reconfigure_in_a_pause);
    suite_add_tcase(suite, tcase);
    return suite;
}
