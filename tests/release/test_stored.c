/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs tests/release/stored/test_stored.py for each fixture of stored data. */

#include "tests/lib/real/command.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <glob.h>
#include <string.h>

Suite *test_stored_suite(void);

enum { STORED_LIMIT_S = 300, STORED_DUMP_REDIS_VERSION = 700 };

static glob_t stored_fixtures;

static void stored_skip_unless_redis_loads_dumps(void)
{
    struct redis_server *redis = redis_server_start(NULL);
    struct redisContext *probe = probe_open(redis_server_socket(redis));
    skip_unless_redis(probe, STORED_DUMP_REDIS_VERSION);
    probe_close(probe);
    redis_server_stop(redis);
}

START_TEST(test_fixture_opens_whole)
{
    stored_skip_unless_redis_loads_dumps();
    command_expect_success((const char *[]){"python3", "-B", "tests/release/stored/test_stored.py",
                                            basename(stored_fixtures.gl_pathv[_i]), NULL});
}
END_TEST

Suite *test_stored_suite(void)
{
    Suite *suite = suite_create("stored");
    /* Without a match, the pattern itself is run, and fails. */
    (void)glob("tests/release/stored/fixtures/*", GLOB_NOCHECK, NULL, &stored_fixtures);
    for (int i = 0; i < (int)stored_fixtures.gl_pathc; i++) {
        TCase *tcase = tcase_create(basename(stored_fixtures.gl_pathv[i]));
        tcase_set_timeout(tcase, STORED_LIMIT_S);
        tcase_add_loop_test(tcase, test_fixture_opens_whole, i, i + 1);
        suite_add_tcase(suite, tcase);
    }
    return suite;
}
