/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/* Runs each test of test_names.py in a network of its own, because name servers need port 53. */

#include "tests/lib/real/command.h"
#include "tests/lib/real/probe.h"
#include "tests/lib/real/redis.h"
#include "tests/lib/skip.h"

#include <check.h>
#include <stdlib.h>

Suite *test_names_suite(void);

static const struct {
    const char *title, *test;
    bool is_static;
} names_rows[] = {
    {"sentinel", "Names.test_sentinel", false},
    {"sentinel, static", "Names.test_sentinel", true},
    {"cluster", "Names.test_cluster", false},
    {"cluster, static", "Names.test_cluster", true},
    {"single", "Names.test_single", false},
    {"single, static", "Names.test_single", true},
    {"addresses", "Names.test_cluster_of_addresses_needs_no_name_server", false},
    {"one name", "Names.test_cluster_failover_needs_only_the_new_masters_name", false},
    {"search list", "Names.test_search_list", false},
    {"lost query", "Names.test_lost_query", false},
    {"old address", "Names.test_old_address_is_not_used", false},
    {"two addresses", "Names.test_two_addresses", false},
    {"shutdown", "Names.test_replacement_and_shutdown_wait_for_no_lookup", false},
    {"errors", "Names.test_long_name_hides_no_error", false},
};

static void names_check_needs(bool is_static)
{
    skip_unless_program("redis-cli");
    if (system("unshare --map-root-user --mount --net "
               "mount --bind /etc/nsswitch.conf /etc/resolv.conf 2>/dev/null") != 0) {
        skip_for_lack_of("namespaces");
    }
    if (is_static) {
        skip_if_instrumented();
        if (system("test -x \"${RLOCK_BUILD:-build}/static/rlockd\"") != 0) {
            skip_for_lack_of("the static daemon");
        }
    }
    struct redis_server *redis = redis_server_start(NULL);
    struct redisContext *probe = probe_open(redis_server_socket(redis));
    skip_unless_redis(probe, 700); /* an older cluster announces no names */
    probe_close(probe);
    redis_server_stop(redis);
}

START_TEST(test_with_name_servers)
{
    names_check_needs(names_rows[_i].is_static);
    setenv("DAEMON", names_rows[_i].is_static ? "static/rlockd" : "rlockd", 1);
    command_expect_success((const char *[]){"unshare", "--map-root-user", "--net", "python3", "-B",
                                            "tests/system/names/test_names.py", names_rows[_i].test,
                                            NULL});
}
END_TEST

Suite *test_names_suite(void)
{
    Suite *suite = suite_create("names");
    for (int i = 0; i < (int)(sizeof(names_rows) / sizeof(names_rows[0])); i++) {
        TCase *tcase = tcase_create(names_rows[i].title);
        tcase_add_loop_test(tcase, test_with_name_servers, i, i + 1);
        suite_add_tcase(suite, tcase);
    }
    return suite;
}
