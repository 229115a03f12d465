/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests connecting: names with several addresses, addresses that do not answer, and cancelling at
 * any moment.
 */

#include "daemon/base/clock.h"
#include "daemon/redis/connection/dial.h"
#include "tests/lib/await.h"
#include "tests/lib/port.h"

#include <arpa/inet.h>
#include <check.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static struct world {
    uv_loop_t loop;
    struct dial dial;
    int n_done, n_closed;
    char reason[128]; /* "": connected */
    int listen_fd, port;
} world;

static void on_done(void *ctx, const char *reason)
{
    ck_assert_ptr_eq(ctx, &world);
    world.n_done++;
    snprintf(world.reason, sizeof(world.reason), "%s", reason != NULL ? reason : "");
}

static void on_closed(void *ctx)
{
    ck_assert_ptr_eq(ctx, &world);
    world.n_closed++;
}

static void on_slow_lookup(void *ctx)
{
    (void)ctx;
    ck_abort_msg("the lookup of localhost hangs");
}

static void setup(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(address);
    ck_assert_int_eq(uv_loop_init(&world.loop), 0);
    dial_init(&world.dial, &world.loop, "[redis] connect_timeout",
              &(struct dial_sinks){on_done, on_closed, on_slow_lookup, &world});
    world.listen_fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(bind(world.listen_fd, (struct sockaddr *)&address, sizeof(address)), 0);
    ck_assert_int_eq(listen(world.listen_fd, 0), 0);
    ck_assert_int_eq(getsockname(world.listen_fd, (struct sockaddr *)&address, &len), 0);
    world.port = ntohs(address.sin_port);
}

static void end(void)
{
    int before = world.n_closed;
    dial_end(&world.dial);
    ck_assert_int_eq(world.n_closed, before);
    ck_assert_int_eq(uv_run(&world.loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(world.n_closed, before + 1);
}

static void teardown(void)
{
    ck_assert_int_eq(uv_loop_close(&world.loop), 0);
    close(world.listen_fd);
}

static void await_done(void)
{
    while (world.n_done == 0) {
        (void)uv_run(&world.loop, UV_RUN_ONCE);
    }
}

/* Without a name the resolver returns ::1 and 127.0.0.1, and only the second one has a listener. */
START_TEST(test_next_address)
{
    dial_start(&world.dial, NULL, NULL, world.port, AWAIT_MS_MAX);
    ck_assert_int_eq(world.n_done, 0);
    await_done();
    ck_assert_str_eq(world.reason, "");
    ck_assert_ptr_nonnull(dial_stream(&world.dial));
    end();
    ck_assert_int_eq(world.n_done, 1);
}
END_TEST

/* Neither the lookup nor a further address shortens the time for an address. */
START_TEST(test_each_step_has_the_whole_timeout)
{
    dial_start(&world.dial, NULL, NULL, world.port, 10 * AWAIT_MS_MAX);
    while (world.n_done == 0) {
        ck_assert_uint_gt(uv_timer_get_due_in(&world.dial.timer), 9 * AWAIT_MS_MAX);
        (void)uv_run(&world.loop, UV_RUN_ONCE);
    }
    end();
}
END_TEST

START_TEST(test_refused)
{
    dial_start(&world.dial, NULL, _i == 0 ? NULL : "127.0.0.1", port_reserve(), AWAIT_MS_MAX);
    await_done();
    ck_assert_str_eq(world.reason, "connection refused");
    end();
    /* The same struct can be used again. */
    world.n_done = 0;
    dial_start(&world.dial, "/nonexistent/socket", NULL, 0, AWAIT_MS_MAX);
    await_done();
    ck_assert_str_eq(world.reason, "no such file or directory");
    end();
}
END_TEST

/* If the queue of a listener is full, the kernel drops the packets of further connections. */
START_TEST(test_no_answer)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                  .sin_port = htons((uint16_t)world.port)};
    int filler = socket(AF_INET, SOCK_STREAM, 0);
    int64_t start_ms = clock_now_ms();
    ck_assert_int_eq(connect(filler, (struct sockaddr *)&address, sizeof(address)), 0);
    dial_start(&world.dial, NULL, "127.0.0.1", world.port, 100);
    await_done();
    ck_assert_str_eq(world.reason, "timed out after [redis] connect_timeout");
    ck_assert_int_ge(clock_now_ms() - start_ms, 99);
    end();
    close(filler);
}
END_TEST

/* Connecting is cancelled at once, during the lookup, or while it connects: the callback is not
 * called any more. */
START_TEST(test_end)
{
    dial_start(&world.dial, _i % 2 == 0 ? NULL : "/nonexistent/socket", "127.0.0.1", world.port,
               AWAIT_MS_MAX);
    for (int i = 0; i < _i / 2 && world.n_done == 0; i++) {
        (void)uv_run(&world.loop, UV_RUN_ONCE);
    }
    int before = world.n_done;
    end();
    ck_assert_int_eq(world.n_done, before);
}
END_TEST

/* The same for a name, whose lookup has a thread, which ends by itself at some later time. */
START_TEST(test_end_of_a_lookup)
{
    dial_start(&world.dial, NULL, "localhost", world.port, AWAIT_MS_MAX);
    ck_assert_int_eq(world.n_done, 0);
    for (int i = 0; i < _i && world.n_done == 0; i++) {
        (void)uv_run(&world.loop, UV_RUN_ONCE);
    }
    int before = world.n_done;
    end();
    ck_assert_int_eq(world.n_done, before);
}
END_TEST

Suite *test_dial_suite(void);
Suite *test_dial_suite(void)
{
    Suite *suite = suite_create("dial");
    TCase *tcase = tcase_create("dial");
    tcase_add_checked_fixture(tcase, setup, teardown);
    tcase_add_test(tcase, test_next_address);
    tcase_add_test(tcase, test_each_step_has_the_whole_timeout);
    tcase_add_loop_test(tcase, test_refused, 0, 2);
    tcase_add_test(tcase, test_no_answer);
    tcase_add_loop_test(tcase, test_end, 0, 8);
    tcase_add_loop_test(tcase, test_end_of_a_lookup, 0, 4);
    suite_add_tcase(suite, tcase);
    return suite;
}
