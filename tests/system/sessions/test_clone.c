/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests cloned machines: a second daemon starts with a copy of the journal, and so with the name
 * and the locks of the first. tests/unit/host/test_twin.c covers the orders in which messages
 * arrive.
 *
 *     client ... original ............... redis-server
 *     client ... clone ..... proxy ....../
 */

#include "tests/lib/fixtures/session.h"
#include "tests/lib/real/nodes.h"
#include "tests/lib/skip.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <unistd.h>

Suite *test_clone_suite(void);

enum { NAME_CAP = 40, CONF_CAP = 1024, JOURNAL_LEN_MAX = 1 << 24 };

#define RENAMED "another daemon has the name"

struct name {
    char text[NAME_CAP];
};

static char original_journal[SCRATCH_PATH_CAP];
static char clone_journal[SCRATCH_PATH_CAP];
static char proxy_path[SCRATCH_PATH_CAP];
static struct proxy *proxy;
static struct rlockd *cloned;

static struct name name_of(const struct rlockd *rlockd)
{
    struct name name;
    struct client *client = client_open(rlockd->socket_path);
    (void)snprintf(name.text, sizeof(name.text), "%s",
                   member_text(client_query(client, "hello"), "instance"));
    client_close(client);
    return name;
}

static bool has_name(const struct rlockd *rlockd, struct name name)
{
    struct name now = name_of(rlockd);
    return strcmp(now.text, name.text) == 0;
}

static bool is_locked_by(const char *key, struct name name)
{
    char *value = probe_get(scene.probe, key);
    bool is_locked = value != NULL && strstr(value, name.text) != NULL;
    free(value);
    return is_locked;
}

static int64_t count_subscribers(struct name name)
{
    return probe_do(scene.probe, "PUBLISH rlockd:%s hosts", name.text);
}

static bool is_logged_before(const struct rlockd *rlockd, const char *first, const char *second)
{
    char *log = rlockd_log(rlockd);
    const char *at = strstr(log, first);
    bool is_before = at != NULL && strstr(at, second) != NULL;
    free(log);
    return is_before;
}

static const char *with_journal(const char *path, char ret[CONF_CAP])
{
    (void)snprintf(ret, CONF_CAP, "[session]\njournal = %s\n", path);
    return ret;
}

/* The original is stopped meanwhile, as it is for a snapshot. */
static void copy_journal(void)
{
    rlockd_signal(scene.rlockd, SIGSTOP);
    int from = open(original_journal, O_RDONLY | O_CLOEXEC);
    int to = open(scratch_path(clone_journal, "journal"), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_gt(sendfile(to, from, NULL, JOURNAL_LEN_MAX), 0);
    close(from);
    close(to);
    rlockd_signal(scene.rlockd, SIGCONT);
}

/* Starts the clone. It reaches Redis after proxy_refuse(proxy, false). */
static void start_clone_offline(void)
{
    char conf[CONF_CAP];
    copy_journal();
    scene_pass_ms(100); /* the original is the older of the two */
    proxy = proxy_start(scratch_path(proxy_path, "proxy.sock"), redis_server_socket(scene.redis));
    proxy_refuse(proxy, true);
    cloned = rlockd_start(proxy_path, with_journal(clone_journal, conf));
    ck_assert(has_name(cloned, name_of(scene.rlockd)));
}

static void restart(struct rlockd *rlockd)
{
    rlockd_signal(rlockd, SIGKILL);
    (void)rlockd_wait(rlockd);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
}

static void set_up(void)
{
    char conf[CONF_CAP];
    proxy = NULL;
    cloned = NULL;
    scene_open_still(scene_open_with_proxy,
                     with_journal(scratch_path(original_journal, "journal"), conf));
    scene_follow_waits();
}

static void stop_clone(void)
{
    if (cloned != NULL) {
        client_close_all();
        rlockd_signal(cloned, SIGTERM);
        ck_assert_int_eq(rlockd_wait(cloned), 0);
        rlockd_free(cloned);
    }
}

static void tear_down(void)
{
    stop_clone();
    if (proxy != NULL) {
        proxy_stop(proxy);
    }
    scene_close();
}

/* --- a clone ---------------------------------------------------------------------------------- */

START_TEST(test_holders_lose_inherited_locks_and_waiters_go_on)
{
    struct session_name session;
    struct name name = name_of(scene.rlockd);
    struct client *holder = session_client(&session, SESSION_LONG_MS);
    int64_t fence = session_lock(holder, 1, "k");
    start_clone_offline();
    struct client *heir = client_open(cloned->socket_path);
    struct client *waiter = client_open(cloned->socket_path);
    session_enter(heir, session);
    ck_assert_int_eq(session_repeat_lock(heir, 1, "k"), fence);
    int id_of_inherited = client_ask_lock(waiter, "k");
    int id_of_free = client_ask_lock(waiter, "free");

    proxy_refuse(proxy, false);
    (void)client_expect_result(waiter, id_of_free);
    ck_assert(!has_name(cloned, name));
    ck_assert(is_locked_by("free", name_of(cloned)));
    const json_t *lost = client_expect_notice(heir, "lost");
    ck_assert_int_eq(member_int(lost, "fence"), fence);
    ck_assert_str_eq(member_text(lost, "reason"), "taken");
    ck_assert_int_eq(rlockd_log_count(cloned, RENAMED), 1);
    ck_assert(is_logged_before(cloned, "lost key=", RENAMED)); /* not only at the next renewal */

    ck_assert(has_name(scene.rlockd, name));
    AWAIT(scene_stat("redis_up") == 1); /* the clone has closed its connection */
    client_call(holder, "refresh", "{'key':'k'}");
    client_expect_nothing(waiter);
    client_call(holder, "unlock", "{'key':'k'}");
    ck_assert_int_gt(member_int(client_expect_result(waiter, id_of_inherited), "fence"), fence);
}
END_TEST

/* The clone wants to release the lock as soon as it reaches Redis. */
START_TEST(test_clone_releases_nothing)
{
    static const char *const kinds[] = {"", ",'mode':'shared'", ",'limit':2"};
    struct session_name session;
    struct name name = name_of(scene.rlockd);
    struct client *holder = session_client(&session, SESSION_LONG_MS);
    client_call(holder, "lock", "{'key':'k','renewed':false%s}", kinds[_i]);
    start_clone_offline();
    struct client *heir = client_open(cloned->socket_path);
    session_enter(heir, session);
    client_tell(heir, "unlock", "{'key':'k'}");
    client_expect_nothing(heir);

    proxy_refuse(proxy, false);
    (void)session_lock(heir, 1, "free");
    ck_assert(is_locked_by("k", name));
    stop_clone();
    cloned = NULL;
    ck_assert(is_locked_by("k", name));
}
END_TEST

START_TEST(test_new_name_and_new_locks_survive_a_restart)
{
    struct session_name inherited;
    struct session_name own = session_new_name(SESSION_LONG_MS);
    (void)session_lock(session_client(&inherited, SESSION_LONG_MS), 1, "k");
    start_clone_offline();
    struct client *client = client_open(cloned->socket_path);
    session_enter(client, own);
    int id = client_ask(client, "lock", "{'key':'own','renewed':false}");
    client_expect_nothing(client);
    proxy_refuse(proxy, false);
    (void)client_expect_result(client, id);
    struct name name = name_of(cloned);
    ck_assert(!has_name(scene.rlockd, name));

    if (_i == 1) {
        client_call(client, "replace", "{}");
        ck_assert(rlockd_await_ready(cloned));
    }
    restart(cloned);
    client = client_open(cloned->socket_path);
    session_enter(client, inherited);
    session_expect_unknown(client, 1, "k");
    client = client_open(cloned->socket_path);
    session_enter(client, own);
    ck_assert_int_gt(session_repeat_lock(client, id, "own"), 0);
    client_call(client, "refresh", "{'key':'own'}");
    ck_assert(has_name(cloned, name));
    ck_assert(!rlockd_log_has(cloned, "damaged"));
}
END_TEST

/* A stopped twin cannot answer in time. The clone goes on, and gives up the name later. */
START_TEST(test_twin_that_answers_late)
{
    struct name name = name_of(scene.rlockd);
    start_clone_offline();
    rlockd_signal(scene.rlockd, SIGSTOP);
    proxy_refuse(proxy, false);
    struct client *client = client_open(cloned->socket_path);
    (void)client_lock(client, "k");
    ck_assert(is_locked_by("k", name));
    rlockd_signal(scene.rlockd, SIGCONT);
    AWAIT(rlockd_log_has(cloned, RENAMED));
    (void)client_expect_notice(client, "lost");
}
END_TEST

START_TEST(test_both_connect_at_the_same_moment)
{
    start_clone_offline();
    redis_server_kill(scene.redis);
    proxy_refuse(proxy, false);
    redis_server_restart(scene.redis);
    (void)client_lock(scene_client(), "a");
    (void)client_lock(client_open(cloned->socket_path), "b");
    AWAIT(!has_name(cloned, name_of(scene.rlockd)));
}
END_TEST

/* --- no clone --------------------------------------------------------------------------------- */

/* Redis still counts the old subscriptions, and the probe of a dead run reaches its successor. */
START_TEST(test_daemon_is_not_its_own_twin)
{
    struct session_name session;
    struct name name = name_of(scene.rlockd);
    struct client *client = session_client(&session, SESSION_LONG_MS);
    (void)session_lock(client, 1, "k");
    proxy_orphan(scene.proxy);
    AWAIT(count_subscribers(name) == 2);
    client_call(client, "replace", "{}");
    ck_assert(rlockd_await_ready(scene.rlockd));
    restart(scene.rlockd);
    client = session_return(session);
    (void)client_lock(client, "second");
    probe_do(scene.probe,
             "PUBLISH rlockd:%s ask%s{\"jsonrpc\":\"2.0\",\"id\":\"%s%s\",\"method\":\"probe\"}",
             name.text, " ", name.text, " 0 00000000000000000000000000000001 999999999");
    (void)client_lock(client, "third");
    client_call(client, "refresh", "{'key':'k'}");
    ck_assert(has_name(scene.rlockd, name));
}
END_TEST

/* --- a cluster -------------------------------------------------------------------------------- */

static struct rlockd *start_in_cluster(const char *journal)
{
    char conf[CONF_CAP];
    char more[CONF_CAP];
    struct rlockd *rlockd = rlockd_prepare_text("");
    ck_assert_int_lt(snprintf(conf, sizeof(conf),
                              "[listen]\nsocket = %s\n[redis]\nmode = cluster\nurl = %s\n"
                              "failover_pause = 0\ntimeout = 1m\n%s",
                              rlockd->socket_path, nodes.url, with_journal(journal, more)),
                     sizeof(conf));
    rlockd_configure_text(rlockd, conf);
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    return rlockd;
}

/* Each probe arrives once from every master. */
START_TEST(test_cluster)
{
    char key[NODES_KEY_CAP];
    struct session_name session;
    scene.clock = shifted_clock_begin();
    scene.rlockd = start_in_cluster(scratch_path(original_journal, "journal"));
    struct name name = name_of(scene.rlockd);
    struct client *holder = session_client(&session, SESSION_LONG_MS);
    for (int master = 0; master < NODES_MASTERS; master++) {
        (void)session_lock(holder, master + 1, nodes_key(master, 0, key));
    }
    scene_follow_waits(); /* the clone waits for the original's answer */
    copy_journal();
    cloned = start_in_cluster(clone_journal);
    AWAIT(rlockd_log_has(cloned, RENAMED));
    scene_start_clock();
    struct client *client = client_open(cloned->socket_path);
    for (int master = 0; master < NODES_MASTERS; master++) {
        (void)client_lock(client, nodes_key(master, 1, key));
        client_call(holder, "refresh", "{'key':'%s'}", nodes_key(master, 0, key));
    }
    ck_assert(has_name(scene.rlockd, name));
    ck_assert_int_eq(rlockd_log_count(cloned, RENAMED), 1);
    stop_clone();
    rlockd_free(scene.rlockd);
}
END_TEST

Suite *test_clone_suite(void)
{
    Suite *suite = suite_create("clone");
    TCase *tcase = tcase_create("clone");
    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_test(tcase, test_holders_lose_inherited_locks_and_waiters_go_on);
    tcase_add_loop_test(tcase, test_clone_releases_nothing, 0, 3);
    tcase_add_loop_test(tcase, test_new_name_and_new_locks_survive_a_restart, 0, 2);
    tcase_add_test(tcase, test_twin_that_answers_late);
    tcase_add_test(tcase, test_both_connect_at_the_same_moment);
    tcase_add_test(tcase, test_daemon_is_not_its_own_twin);
    suite_add_tcase(suite, tcase);

    tcase = tcase_create("cluster");
    tcase_add_checked_fixture(tcase, skip_unless_all_rights, NULL);
    tcase_add_checked_fixture(tcase, nodes_start, nodes_stop);
    tcase_add_test(tcase, test_cluster);
    suite_add_tcase(suite, tcase);
    return suite;
}
