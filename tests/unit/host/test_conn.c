/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the order in which connections are read and written. The clients run in this process, so
 * they can act between any two system calls of the daemon, as they do on a busy machine.
 */

#include "daemon/clients/socket/conn.h"

#include <check.h>
#include <sys/socket.h>
#include <unistd.h>

Suite *test_conn_suite(void);

/* A line is one letter. The daemon answers "?", and only records the others. "w" causes more
 * work than one visit allows, but less than a turn. Two "h" use up a visit. */
static struct client {
    int fd;
    struct conn *conn;
    struct buf out;
} first, second;

static uv_loop_t loop;
static struct conn_set set;
static struct user_set users = {.bytes_max = SIZE_MAX};
static char lines[8];
static size_t n_lines;
static int n_open;

static void on_open(void *owner)
{
    (void)owner;
    n_open++;
}

static void on_read(void *owner, size_t len, bool is_late)
{
    (void)owner;
    (void)len;
    (void)is_late;
}

static bool on_line(void *owner, const char *line, size_t len)
{
    struct client *client = owner;
    ck_assert_uint_eq(len, 1);
    lines[n_lines++] = line[0];
    if (line[0] == '?') {
        buf_append(&client->out, "!\n", 2);
        conn_flush_later(client->conn);
    } else if (line[0] == 'w') {
        conn_set_spend(&set, 31000);
    } else if (line[0] == 'h') {
        conn_set_spend(&set, 16000);
    }
    return true;
}

/* The first client has its reply. The second one asks, and then the first one again. */
static void on_flushed(void *owner)
{
    char reply[2];
    ck_assert_ptr_eq(owner, &first);
    ck_assert_int_eq(read(first.fd, reply, sizeof(reply)), 2);
    ck_assert_int_eq(write(second.fd, "a\n", 2), 2);
    ck_assert_int_eq(write(first.fd, "b\n", 2), 2);
}

static void open_client(struct client *client, struct user *user)
{
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    client->fd = fds[0];
    client->conn = conn_open(&set, fds[1], user, &client->out, client);
}

static void turn(void)
{
    conn_set_flush(&set);
    (void)uv_run(&loop, UV_RUN_NOWAIT);
}

static void open_clients(uid_t second_uid, void (*flushed)(void *owner))
{
    const struct conn_sinks sinks = {
        .on_open = on_open, .on_read = on_read, .on_line = on_line, .on_flushed = flushed};
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    set = (struct conn_set){.users = &users, .line_max = 100, .output_max = 100};
    conn_set_init(&set, &loop, &sinks);
    open_client(&first, user_open(&users, 0));
    open_client(&second, user_open(&users, second_uid));
    while (n_open < 2) {
        turn();
    }
}

static void set_up(void)
{
    open_clients(0, on_flushed);
    ck_assert_int_eq(write(first.fd, "?\n", 2), 2);
}

START_TEST(test_a_client_that_was_just_answered_overtakes_nobody)
{
    while (n_lines < 3) {
        turn();
    }
    ck_assert_str_eq(lines, "?ab");
}
END_TEST

/* Each turn reads, so none of them may write at its end. */
START_TEST(test_a_client_that_never_pauses_delays_no_reply)
{
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(write(second.fd, "x\n", 2), 2);
        turn();
    }
    ck_assert_int_eq(lines[0], '?');
    ck_assert_uint_eq(first.out.len, 0);
}
END_TEST

static void ignore_flush(void *owner)
{
    (void)owner;
}

/* Each request of another user takes several turns, so a flood must keep them short. */
START_TEST(test_a_flood_gets_one_visit_in_each_turn)
{
    open_clients(1, ignore_flush);
    ck_assert_int_eq(write(first.fd, "w\nw\nw\n", 6), 6);
    ck_assert_int_eq(write(second.fd, "a\n", 2), 2);
    turn();
    ck_assert_str_eq(lines, "wa");
    turn();
    ck_assert_str_eq(lines, "waw");
}
END_TEST

/* The second client belongs to the flooding user (0), or to another user (1). The loop's time
 * changes only in turn(), so the test calls the check handle itself for the second turn. */
START_TEST(test_a_flood_gets_shorter_visits_beside_another_user)
{
    open_clients((uid_t)_i, ignore_flush);
    ck_assert_int_eq(write(first.fd, "h\nh\nh\nh\n", 8), 8);
    ck_assert_int_eq(write(second.fd, "a\n", 2), 2);
    turn();
    set.check.check_cb(&set.check);
    ck_assert_str_eq(lines, _i == 0 ? "hhahh" : "hhah");
}
END_TEST

Suite *test_conn_suite(void)
{
    Suite *suite = suite_create("conn");
    TCase *tcase = tcase_create("conn");
    tcase_add_checked_fixture(tcase, set_up, NULL);
    tcase_add_test(tcase, test_a_client_that_was_just_answered_overtakes_nobody);
    tcase_add_test(tcase, test_a_client_that_never_pauses_delays_no_reply);
    suite_add_tcase(suite, tcase);
    tcase = tcase_create("users");
    tcase_add_test(tcase, test_a_flood_gets_one_visit_in_each_turn);
    tcase_add_loop_test(tcase, test_a_flood_gets_shorter_visits_beside_another_user, 0, 2);
    suite_add_tcase(suite, tcase);
    return suite;
}
