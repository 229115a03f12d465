/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the journal with many locks: how much space they take, who pays for it, what happens when
 * it runs out, and which leases a crash leaves behind.
 */

#include "tests/lib/fixtures/named.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <sys/resource.h>
#include <sys/stat.h>

Suite *test_journal_suite(void);

enum { JOURNAL_READERS = 1000, JOURNAL_LOCKS = 5000, JOURNAL_BURST = 250 };

static char journal_path[SCRATCH_PATH_CAP];

static void journal_open_with(void (*open)(const char *extra), const char *more)
{
    char extra[512];
    struct rlimit files;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &files), 0);
    files.rlim_cur = files.rlim_max;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &files), 0);
    (void)snprintf(extra, sizeof(extra), "%s[session]\njournal = %s\n", more,
                   scratch_path(journal_path, "journal"));
    scene_open_still(open, extra);
}

static void journal_open_default(void)
{
    journal_open_with(scene_open, "");
}

static void journal_restart(int signo)
{
    rlockd_signal(scene.rlockd, signo);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

static int64_t journal_len(void)
{
    struct stat st;
    ck_assert_int_eq(stat(journal_path, &st), 0);
    return st.st_size;
}

/* Calls a method for the keys PREFIX0, PREFIX1 and so on. `more` are further parameters. The ids
 * of the requests count from 1. */
static void journal_call_all(struct client *client, const char *method, const char *prefix,
                             const char *more)
{
    const char *quiet = strcmp(method, "lock") == 0 ? ",'renewed':false" : "";
    for (int first = 0; first < JOURNAL_LOCKS; first += JOURNAL_BURST) {
        for (int i = first; i < first + JOURNAL_BURST; i++) {
            named_ask(client, i + 1, method, "{'key':'%s%d'%s%s}", prefix, i, quiet, more);
        }
        for (int i = 0; i < JOURNAL_BURST; i++) {
            ck_assert_ptr_nonnull(json_object_get(client_message(client), "result"));
        }
    }
}

/* How many of the first locks of journal_call_all() the session holds. */
static int journal_count_held(struct client *client, const char *prefix, int n_locks)
{
    int n_held = 0;
    for (int i = 0; i < n_locks; i++) {
        char key[32];
        (void)snprintf(key, sizeof(key), "%s%d", prefix, i);
        n_held += session_repeat_lock(client, i + 1, key) != 0;
    }
    return n_held;
}

/* --- any number of holders -------------------------------------------------------------------- */

START_TEST(test_many_readers_survive)
{
    static struct session_name names[JOURNAL_READERS];
    static struct client *readers[JOURNAL_READERS];
    for (int i = 0; i < JOURNAL_READERS; i++) {
        readers[i] = session_client(&names[i], SESSION_LONG_MS);
        named_ask(readers[i], 1, "lock",
                  "{'key':'k','renewed':false,'mode':'shared','note':'reader %d'}", i);
        (void)client_expect_result(readers[i], 1);
    }
    client_call(readers[0], "replace", "{}");
    ck_assert(rlockd_await_ready(scene.rlockd));
    journal_restart(SIGKILL);
    journal_restart(SIGTERM);
    for (int i = 0; i < JOURNAL_READERS; i++) {
        client_close(readers[i]);
        readers[i] = session_return(names[i]);
        named_ask(readers[i], 1, "lock", "{'key':'k','renewed':false,'mode':'shared','had':true}");
        (void)client_expect_result(readers[i], 1);
    }
    for (int i = 0; i < JOURNAL_READERS; i++) {
        ck_assert(probe_has(scene.probe, "k"));
        client_call(readers[i], "unlock", "{'key':'k'}");
    }
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* --- space ------------------------------------------------------------------------------------ */

/* The journal also keeps the history, whose records include the runner's command line. If that is
 * long, the default number of records needs more than the file's starting size. */
static void journal_open_short_history(void)
{
    journal_open_with(scene_open, "[log]\nhistory = 100\n");
}

START_TEST(test_the_file_grows_little_and_shrinks)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    int64_t start_len = journal_len();
    journal_call_all(client, "lock", "row/", "");
    ck_assert_int_le(journal_len(), (int64_t)JOURNAL_LOCKS * 700);
    int64_t fence = session_lock(client, JOURNAL_LOCKS + 1, "last"); /* at the end of the file */
    journal_call_all(client, "unlock", "row/", "");
    AWAIT(journal_len() == start_len);
    journal_restart(SIGKILL);
    client = session_return(name);
    ck_assert_int_eq(session_repeat_lock(client, JOURNAL_LOCKS + 1, "last"), fence);
    ck_assert_int_eq(journal_count_held(client, "row/", JOURNAL_LOCKS), 0);
}
END_TEST

static int64_t journal_charged(struct client *client)
{
    const json_t *users = json_object_get(client_call(client, "stats", "{'users':true}"), "users");
    return member_int(json_array_get(users, 0), "memory");
}

/* A lock of a session has one record more than another lock. Its note is in that record. */
START_TEST(test_a_grant_in_the_journal_is_charged)
{
    enum { NOTE_LEN = 250 };
    char note[NOTE_LEN + 16];
    struct session_name name;
    struct client *plain = scene_client(), *durable = session_client(&name, SESSION_LONG_MS);
    (void)snprintf(note, sizeof(note), ",'note':'%0*d'", NOTE_LEN, 0);
    journal_call_all(plain, "lock", "a/", note);
    int64_t for_plain = journal_charged(plain);
    journal_call_all(durable, "lock", "b/", note);
    int64_t for_durable = journal_charged(plain) - for_plain;
    ck_assert_int_ge(for_durable - for_plain, (int64_t)JOURNAL_LOCKS * (NOTE_LEN + 128));
}
END_TEST

static void journal_limit_len(rlim_t len)
{
    struct rlimit limit;
    ck_assert_int_eq(prlimit(scene.rlockd->pid, RLIMIT_FSIZE, NULL, &limit), 0);
    limit.rlim_cur = len < limit.rlim_max ? len : limit.rlim_max;
    ck_assert_int_eq(prlimit(scene.rlockd->pid, RLIMIT_FSIZE, &limit, NULL), 0);
}

static void journal_fill_up(struct client *client)
{
    journal_limit_len((rlim_t)journal_len());
    journal_call_all(client, "lock", "row/", "");
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, "journal: cannot enlarge the file"), 1);
    journal_call_all(client, "refresh", "row/", "");
}

START_TEST(test_missing_records_are_written_when_there_is_room)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    journal_fill_up(client);
    journal_limit_len(RLIM_INFINITY);
    client_expect_nothing(client);
    AWAIT(rlockd_log_has(scene.rlockd, "journal: all locks are recorded again"));
    journal_restart(SIGKILL);
    ck_assert_int_eq(journal_count_held(session_return(name), "row/", JOURNAL_LOCKS),
                     JOURNAL_LOCKS);
}
END_TEST

/* The locks that found room survive. The others stay locked, because their holder relies on
 * them. */
START_TEST(test_a_full_journal_frees_no_key)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    journal_fill_up(client);
    journal_restart(SIGKILL);
    ck_assert_int_gt(journal_count_held(session_return(name), "row/", JOURNAL_LOCKS), 500);
    (void)client_lock(scene_client(), "other"); /* the new daemon's releases come before this */
    for (int i = 0; i < JOURNAL_LOCKS; i++) {
        char key[16];
        (void)snprintf(key, sizeof(key), "row/%d", i);
        ck_assert(probe_has(scene.probe, key));
    }
}
END_TEST

/* The starting size has room for about 1,000 whole locks. The state that is handed over has the
 * same limit on its size, so there cannot be many more. */
START_TEST(test_a_replacement_on_a_full_disk_keeps_the_records)
{
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    journal_limit_len((rlim_t)journal_len());
    for (int i = 0; i < 1500; i++) {
        named_ask(client, i + 1, "lock", "{'key':'%d','renewed':false}", i);
        (void)client_expect_result(client, i + 1);
    }
    ck_assert(rlockd_log_has(scene.rlockd, "journal: cannot enlarge the file"));
    client_call(client, "replace", "{}");
    ck_assert(rlockd_await_ready(scene.rlockd));
    journal_restart(SIGKILL);
    ck_assert_int_ge(journal_count_held(session_return(name), "", 1500), 850);
}
END_TEST

/* --- the limit of memory ---------------------------------------------------------------------- */

/* The locks are charged more than the new daemon allows, because the limit was lowered. */
START_TEST(test_a_user_above_the_limit_can_return)
{
    char extra[256];
    struct session_name name;
    struct client *client = session_client(&name, SESSION_LONG_MS);
    journal_call_all(client, "lock", "row/", "");
    (void)snprintf(extra, sizeof(extra),
                   "[limits]\nmemory_per_user = %dk\n[session]\njournal = %s\n",
                   (int)(journal_charged(client) / 1024 * 6 / 10), journal_path);
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), extra);
    journal_restart(SIGTERM);
    client = session_return(name);
    ck_assert_int_eq(journal_count_held(client, "row/", JOURNAL_LOCKS), JOURNAL_LOCKS);
    journal_call_all(client, "unlock", "row/", "");
}
END_TEST

START_TEST(test_no_journal_is_no_charge)
{
    struct rlockd *without = scene_add_host("[session]\njournal = none\n");
    struct client *clients[] = {client_open(without->socket_path), scene_client()};
    int64_t for_lock[2];
    for (int i = 0; i < 2; i++) {
        int64_t before = journal_charged(clients[i]);
        journal_call_all(clients[i], "lock", i == 0 ? "a/" : "b/", "");
        for_lock[i] = (journal_charged(clients[i]) - before) / JOURNAL_LOCKS;
    }
    ck_assert_int_le(for_lock[0] + 256, for_lock[1]);
    rlockd_free(without);
}
END_TEST

/* --- leases that a crash leaves behind -------------------------------------------------------- */

static void journal_open_lingering(void)
{
    journal_open_with(scene_open_with_proxy, "[lease]\nlinger = 1h\n");
}

/* In even rounds the client has a session. */
static struct client *journal_client(int round)
{
    struct session_name name;
    return round % 2 == 0 ? session_client(&name, SESSION_LONG_MS) : scene_client();
}

START_TEST(test_a_lingering_lease_is_released)
{
    static const char *const kinds[] = {"", ",'mode':'shared'", ",'limit':1"};
    struct client *client = journal_client(_i);
    client_call(client, "lock", "{'key':'k'%s}", kinds[_i / 2]);
    client_call(client, "unlock", "{'key':'k'}");
    ck_assert(probe_has(scene.probe, "k"));
    journal_restart(SIGKILL);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

START_TEST(test_an_attempt_in_flight_is_released)
{
    (void)client_lock(scene_client(), "warm");
    proxy_hold_replies(scene.proxy, true);
    (void)client_ask_lock(journal_client(_i), "k");
    AWAIT(probe_has(scene.probe, "k"));
    rlockd_signal(scene.rlockd, SIGSTOP);
    proxy_hold_replies(scene.proxy, false);
    journal_restart(SIGKILL);
    AWAIT(!probe_has(scene.probe, "k"));
}
END_TEST

/* No client has received the first key of a request that waits for its second. */
START_TEST(test_the_first_key_of_a_request_is_released)
{
    struct client *client = journal_client(_i);
    (void)client_lock(scene_client(), "b");
    (void)client_ask(client, "lock", "{'keys':['a','b'],'wait_ms':null%s}",
                     _i == 2 ? ",'detached':true,'max_hold_ms':60000" : "");
    AWAIT(scene_stat("leases_held") == 2);
    journal_restart(SIGKILL);
    AWAIT(!probe_has(scene.probe, "a"));
    ck_assert(probe_has(scene.probe, "b")); /* its holder might not have noticed the crash */
    client = scene_client();
    ck_assert_int_eq(client_stat(client, "detached"), 0);
    ck_assert_int_eq(client_stat(client, "connections"), 1);
}
END_TEST

START_TEST(test_a_former_holder_is_not_called_another_host)
{
    (void)client_lock(scene_client(), "k");
    journal_restart(SIGKILL);
    struct client *client = scene_client();
    AWAIT(client_stat(client, "redis_up") == 1);
    ck_assert(member_bool(client_call(client, "inspect", "{'key':'k'}"), "abandoned"));
    char *shown = rlock_says(0, "show", "k", NULL);
    char *refused = rlock_says(1, "run", "-n", "k", "true", NULL);
    ck_assert_ptr_nonnull(strstr(shown, "former holder on this host"));
    ck_assert_ptr_nonnull(strstr(refused, "former holder on this host"));
    free(shown);
    free(refused);
}
END_TEST

Suite *test_journal_suite(void)
{
    Suite *suite = suite_create("system: journal");
    TCase *tcase = scene_case(suite, "many", journal_open_default);
    tcase_add_test(tcase, test_many_readers_survive);
    tcase_add_test(tcase, test_a_grant_in_the_journal_is_charged);
    tcase_add_test(tcase, test_missing_records_are_written_when_there_is_room);
    tcase_add_test(tcase, test_a_full_journal_frees_no_key);
    tcase_add_test(tcase, test_a_replacement_on_a_full_disk_keeps_the_records);
    tcase_add_test(tcase, test_a_user_above_the_limit_can_return);
    tcase_add_test(tcase, test_no_journal_is_no_charge);
    tcase = scene_case(suite, "size", journal_open_short_history);
    tcase_add_test(tcase, test_the_file_grows_little_and_shrinks);
    tcase = scene_case(suite, "crash", journal_open_lingering);
    tcase_add_loop_test(tcase, test_a_lingering_lease_is_released, 0, 6);
    tcase_add_loop_test(tcase, test_an_attempt_in_flight_is_released, 0, 2);
    tcase_add_loop_test(tcase, test_the_first_key_of_a_request_is_released, 0, 3);
    tcase_add_test(tcase, test_a_former_holder_is_not_called_another_host);
    return suite;
}
