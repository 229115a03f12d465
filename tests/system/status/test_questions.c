/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the three questions that people ask on any host: did the job run, and where; who holds the
 * lock, and who waits; and is a job hanging. Three daemons have host names of their own.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/other_user.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <fnmatch.h>
#include <stdio.h>
#include <unistd.h>

Suite *test_questions_suite(void);

enum { WEB1, WEB2, DB, N_HOSTS };

/* Keeps a slow Redis from failing a call that the test does not repeat. */
#define PATIENT "timeout = 1m\n"

static struct rlockd *hosts[N_HOSTS];

static struct rlockd *start_host(const char *name, const char *extra)
{
    struct rlockd *rlockd = rlockd_prepare(redis_server_socket(scene.redis), extra);
    (void)preload_begin("host", "RLOCK_TEST_HOST", 1);
    setenv("RLOCK_TEST_HOST", name, 1);
    rlockd_spawn(rlockd, NULL);
    preload_end("RLOCK_TEST_HOST");
    ck_assert(rlockd_await_ready(rlockd));
    /* A daemon announces its name before its first lock. */
    struct client *client = client_open(rlockd->socket_path);
    client_call(client, "lock", "{'key':'start','mode':'shared'}");
    client_close(client);
    return rlockd;
}

static void open_hosts_with(const char *web1, const char *db_name, const char *db)
{
    scene.redis = redis_server_start(NULL);
    hosts[WEB1] = start_host("web1", web1);
    hosts[WEB2] = start_host("web2", PATIENT "[lease]\ndescribe = yes\n[log]\nhistory = 2000\n");
    hosts[DB] = start_host(db_name, db);
    scene.rlockd = hosts[WEB1];
}

static void open_hosts(void)
{
    open_hosts_with(PATIENT, "db", PATIENT);
}

static void close_hosts(void)
{
    client_close_all();
    for (int i = 0; i < N_HOSTS; i++) {
        if (hosts[i]->pid != 0) {
            rlockd_signal(hosts[i], SIGCONT);
            rlockd_signal(hosts[i], SIGTERM);
            ck_assert_int_eq(rlockd_wait(hosts[i]), 0);
        }
        rlockd_free(hosts[i]);
    }
    redis_server_stop(scene.redis);
}

static void stop_host(int host)
{
    rlockd_signal(hosts[host], SIGTERM);
    ck_assert_int_eq(rlockd_wait(hosts[host]), 0);
}

static void kill_host(int host)
{
    rlockd_signal(hosts[host], SIGKILL);
    (void)rlockd_wait(hosts[host]);
}

/* Starts a daemon without the journal of the host's last one. */
static void boot_host(int host, const char *name)
{
    rlockd_free(hosts[host]);
    hosts[host] = start_host(name, "");
}

/* The following commands and clients use this host. */
static void go_to(int host)
{
    scene.rlockd = hosts[host];
}

/* Repeats `rlock ARGUMENTS` until it has this status and its whole output matches as in fnmatch(3),
 * because other daemons can be late on a busy machine. `columns` is 0 for a pipe. */
static void expect_on(int columns, const char *arguments, int status, const char *pattern)
{
    char script[256];
    (void)snprintf(script, sizeof(script), "%s %d; exec \"$0\" %s",
                   columns > 0 ? "stty -onlcr cols" : ":", columns, arguments);
    const char *argv[] = {"sh", "-c", script, rlock_program(), NULL};
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    for (bool is_right = false; !is_right;) {
        struct command *command =
            columns > 0 ? command_start_on_terminal(argv) : command_start(argv);
        command_expect_end(command);
        char *said = strdup(command->said != NULL ? command->said : "");
        int ended = command_wait(command);
        is_right = ended == status && fnmatch(pattern, said, 0) == 0;
        ck_assert_msg(is_right || await_now_ms() < end_ms, "%s: status %d:\n%.1500s", arguments,
                      ended, said);
        free(said);
    }
}

static void expect(const char *arguments, int status, const char *pattern)
{
    expect_on(0, arguments, status, pattern);
}

static void run_job(int host, const char *key, int status)
{
    char script[32];
    go_to(host);
    (void)snprintf(script, sizeof(script), "cat; exit %d", status);
    struct command *run = rlock_start("run", key, "sh", "-c", script, NULL);
    expect("list", 0, "*cat; exit*"); /* the daemon has read the command line */
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), status);
    go_to(WEB1);
}

/* --- did the job run? ------------------------------------------------------------------------- */

START_TEST(history_names_host_and_status)
{
    run_job(DB, "backup", 0);
    run_job(WEB2, "backup", 3);
    run_job(WEB2, "backup2", 4);
    for (int i = 0; i < N_HOSTS; i++) {
        go_to(i);
        expect("history backup --all-hosts", 0,
               "ENDED * KEY * HOST * HOW * COMMAND\n"
               "* backup  web2 * exit=3  *exit 3\n"
               "* backup  db * exit=0  *");
    }
    go_to(WEB1);
    expect("history backup --all-hosts", 0, "* exit=0  \n"); /* db does not disclose commands */
    expect("history backup --all-hosts --json", 0,
           "*\"exit_status\":3,\"host\":\"web2\"},*\"host\":\"db\"}],\"has_more\":false*");
    expect_on(80, "history backup --all-hosts", 0, "* exit=0  (see lease.describe)\n");
    expect("history backup --json", 0, "*\"has_other_hosts\":true*");
    expect("history backup", 0, "rlock: * this host only; --all-hosts *\n");
    expect("history backup --all-hosts -n 1", 0, "* exit=3 *exit 3\nrlock: * latest 1; * -n *\n");
}
END_TEST

static void expect_all_pages(const char *option, size_t n_grants)
{
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    for (;;) {
        ck_assert_int_lt(await_now_ms(), end_ms);
        struct command *command = rlock_start("history", "--json", "-n", "5000", option, NULL);
        command_expect_end(command);
        json_t *result = json_loads(command->said, 0, NULL);
        if (command_wait(command) == 69) {
            json_decref(result);
            continue; /* a daemon was late */
        }
        const json_t *grants = json_object_get(result, "grants");
        size_t n_left = n_grants;
        for (size_t i = 0; i < json_array_size(grants); i++) {
            const char *key = member_text(json_array_get(grants, i), "key");
            if (strcmp(key, "start") != 0) { /* the order among hosts depends on their delays */
                ck_assert_int_eq(strtol(key, NULL, 10), n_left);
                n_left--;
            }
        }
        ck_assert_uint_eq(n_left, 0);
        ck_assert(!member_bool(result, "has_more"));
        json_decref(result);
        return;
    }
}

START_TEST(history_has_several_pages)
{
    enum { N_LOCKS = 1100 };
    go_to(WEB2);
    struct client *client = scene_client();
    for (int i = 1; i <= N_LOCKS; i++) {
        client_call(client, "lock", "{'key':'%0100d'}", i);
        client_call(client, "unlock", "{'key':'%0100d'}", i);
    }
    expect_all_pages(NULL, N_LOCKS);
    expect("history", 0, "*\nrlock: * latest 100; *");
    go_to(WEB1);
    expect_all_pages("--all-hosts", N_LOCKS);
}
END_TEST

START_TEST(history_names_hosts_that_are_left_out)
{
    run_job(WEB2, "backup", 3);
    rlockd_signal(hosts[DB], SIGSTOP);
    expect("history backup --all-hosts", 69, "* web2 * exit=3 *\nrlock: db has not answered\n");
    rlockd_signal(hosts[DB], SIGCONT);
    stop_host(DB);
    expect("history backup --all-hosts", 0, "* web2 * exit=3 *\nrlock: db * has stopped\n");
}
END_TEST

/* A daemon without the journal of its predecessor is a new instance, as after a reboot. */
START_TEST(reboots_do_not_hide_a_stopped_host)
{
    enum { N_REBOOTS = 21 }; /* more than the hosts that `gone` can name */
    stop_host(DB);
    for (int i = 0; i < N_REBOOTS; i++) {
        stop_host(WEB2);
        rlockd_free(hosts[WEB2]);
        hosts[WEB2] = start_host("web2", "");
    }
    expect("history none --all-hosts", 0,
           "rlock: db is not included, because its daemon has stopped\n");
}
END_TEST

START_TEST(doctor_names_stopped_hosts)
{
    stop_host(DB);
    expect("doctor", 0, "*\nshared with web2 (*)\nnote   the daemon of db has stopped*");
    expect("doctor --json", 0, "*\"hosts_gone\",\"severity\":\"note\",*of db has*");

    stop_host(WEB2);
    expect("doctor", 1, "*\nnote   the daemons of * have stopped*\nwrong  no other host *");
    char *said = rlock_says(1, "doctor", NULL);
    ck_assert_msg(strstr(said, "url") == NULL && strstr(said, "restart") == NULL, "%s", said);
    free(said);

    boot_host(DB, "db");
    boot_host(WEB2, "web2");
    expect("doctor --json", 0, "*\"findings\":\\[]*");
}
END_TEST

START_TEST(doctor_names_only_the_latest_pods)
{
    for (int i = 1; i <= 7; i++) {
        char name[16];
        (void)snprintf(name, sizeof(name), "pod%d", i);
        stop_host(DB);
        boot_host(DB, name);
    }
    expect("doctor", 0, "*\nnote   the daemons of pod6, pod5, pod4, pod3, pod2 and others have *");
}
END_TEST

/* Each such byte becomes three in JSON, so the command is longer than any key. */
START_TEST(history_has_a_command_that_is_not_utf8)
{
    char name[181] = "";
    memset(name, 0xff, sizeof(name) - 1);
    go_to(WEB2);
    struct command *run = rlock_start("run", "k", "sh", "-c", "cat", name, NULL);
    expect("list", 0, "*sh -c cat*");
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
    go_to(WEB1);
    expect("history k --all-hosts", 0, "* web2 * exit=0 *");
}
END_TEST

START_TEST(an_empty_history_says_how_far_it_reaches)
{
    expect_on(80, "history none", 0, "*rlock: * history of this host reaches back *s, to *");
    expect("history none", 0, "rlock: this is the history of this host only; *others\n");
    stop_host(WEB2);
    boot_host(WEB2, "web2");
    expect_on(80, "history none --all-hosts", 0, "rlock: * history of web2 reaches back only *");
    expect("history none --all-hosts", 0, "");
}
END_TEST

static int64_t history_covers_ms(const char *key, int64_t *ret_age_ms)
{
    struct client *client = client_open(scene.rlockd->socket_path);
    const json_t *page = client_call(client, "history", "{'key':'%s'}", key);
    *ret_age_ms = member_int(json_array_get(json_object_get(page, "grants"), 0), "ended_ms_ago");
    int64_t covers_ms = member_int(page, "covers_ms");
    client_close(client);
    return covers_ms;
}

/* The archive keeps the lock "start", but not every lock that has ended since. */
START_TEST(history_reaches_across_a_replacement_but_not_across_a_gap)
{
    int64_t age_ms;
    expect("history start", 0, "ENDED *");
    AWAIT(history_covers_ms("start", &age_ms) > 0 && age_ms > 100);
    ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
    int64_t covers_ms = history_covers_ms("start", &age_ms);
    ck_assert_int_ge(covers_ms, age_ms);

    struct client *client = scene_client();
    for (int i = 0; i < 1100; i++) {
        client_lock(client, "busy");
        client_call(client, "unlock", "{'key':'busy'}");
    }
    covers_ms = history_covers_ms("start", &age_ms);
    ck_assert_int_lt(covers_ms, age_ms);
}
END_TEST

static void open_with_rules_and_secrets(void)
{
    open_hosts_with(PATIENT "[acl]\nallow = 65534 a/*\n", "db", PATIENT "[lease]\ndescribe = no\n");
}

START_TEST(history_keeps_secrets)
{
    run_job(DB, "a/hidden", 0);
    expect("history a/hidden --all-hosts", 69, "rlock: *(lease.describe = no)\n");
}
END_TEST

START_TEST(history_obeys_the_rules)
{
    skip_unless_root();
    run_job(WEB2, "a/1", 0);
    run_job(WEB2, "b/1", 0);
    go_to(WEB2);
    const char *instance = member_text(client_query(scene_client(), "hello"), "instance");
    go_to(WEB1);
    struct client *client = scene_client_as(OTHER_USER);
    const json_t *page;
    do { /* the other daemon can be late */
        (void)client_ask(client, "history", "{'instance':'%s'}", instance);
        page = json_object_get(client_message(client), "result");
    } while (page == NULL);
    const json_t *grants = json_object_get(page, "grants");
    ck_assert_uint_eq(json_array_size(grants), 1);
    ck_assert_str_eq(member_text(json_array_get(grants, 0), "key"), "a/1");
}
END_TEST

START_TEST(show_names_the_host_of_a_resting_key)
{
    go_to(DB);
    ck_assert_int_eq(rlock_status("run", "--at-least", "1h", "job", "true", NULL), 0);
    expect("show job", 0, "*\nlast host  db\n*");
    go_to(WEB1);
    expect("run -n job true", 1, "rlock: *: released on db, but still locked *");
    expect("list --all-hosts job", 0, "*\njob  db *(resting)*");
    rlockd_signal(hosts[DB], SIGKILL);
    (void)rlockd_wait(hosts[DB]);
    expect("show job", 0, "*\nlast host  db\n*");
}
END_TEST

/* --- who holds it, and who waits? ------------------------------------------------------------- */

static int64_t first_waited_ms(const char *key)
{
    struct client *client = client_open(scene.rlockd->socket_path);
    const json_t *lock = client_call(client, "inspect", "{'key':'%s'}", key);
    int64_t waited_ms =
        member_int(json_array_get(json_object_get(lock, "waiting"), 0), "waited_ms");
    client_close(client);
    return waited_ms;
}

START_TEST(show_has_the_waiters_of_all_hosts)
{
    struct client *holder = scene_client();
    client_lock(holder, "deploy");
    client_lock(holder, "deploy2");
    go_to(DB);
    client_ask_lock(scene_client(), "deploy");
    /* The hosts are asked one after the other, so the ages must differ by more than that takes. */
    AWAIT(first_waited_ms("deploy") >= 200);
    go_to(WEB2);
    client_ask_lock(scene_client(), "deploy2");
    (void)client_ask(scene_client(), "lock", "{'key':'deploy','note':'v7','wait_ms':null}");
    expect("show deploy", 0,
           "*\nholder     pid * on web1\nwaiting    1. * on db\n           2. *v7]\n");
    go_to(WEB1);
    expect("show deploy", 0, "*\nwaiting    1. * on db\n           2. * on web2, *v7]\n");
    expect("show deploy --json", 0, "*\"other_hosts\":*\"waiting\":*\"host\":\"db\"*");

    rlockd_signal(hosts[DB], SIGSTOP);
    expect("show deploy", 0, "*\nwaiting    1. * on web2, *\nnot shown  db has not answered\n");
}
END_TEST

/* The hanging host delays the questions to the others, and the lock moves meanwhile. */
START_TEST(show_has_one_holder_of_a_lock_that_moves)
{
    struct client *holder = scene_client();
    client_lock(holder, "deploy");
    go_to(WEB2);
    struct client *waiter = scene_client();
    int id = client_ask_lock(waiter, "deploy");
    go_to(WEB1);
    rlockd_signal(hosts[DB], SIGSTOP);
    int64_t n_requests = client_stat(holder, "requests");
    struct command *show = rlock_start("show", "deploy", NULL);
    /* Each look is a request, too. rlock sends hello, inspect and a ping. */
    AWAIT(client_stat(holder, "requests") >= ++n_requests + 3);
    client_call(holder, "unlock", "{'key':'deploy'}");
    (void)client_expect_result(waiter, id);
    command_expect_end(show);
    ck_assert_msg(strstr(show->said, "holders") == NULL, "%s", show->said);
    ck_assert_int_eq(command_wait(show), 0);
}
END_TEST

START_TEST(show_has_the_holders_of_all_hosts)
{
    for (int i = 0; i < N_HOSTS; i++) {
        go_to(i);
        client_call(scene_client(), "lock", "{'key':'pool','limit':4}");
    }
    expect("show pool", 0,
           "*\nholders    1. *\n           2. * on web*\n           3. * on web*\n");
}
END_TEST

/* A try waits for a hanging daemon for half of the timeout. */
static void open_with_usual_timeout(void)
{
    open_hosts_with("", "db", "");
}

START_TEST(a_host_without_an_answer_has_its_name)
{
    static const int signals[] = {SIGSTOP, SIGKILL};
    go_to(DB);
    char give[160];
    const json_t *grant =
        client_call(scene_client(), "lock", "{'key':'job','detached':true,'max_hold_ms':600000}");
    (void)snprintf(give, sizeof(give), "give job %s", member_text(grant, "token"));
    rlockd_signal(hosts[DB], signals[_i]);
    if (signals[_i] == SIGKILL) {
        (void)rlockd_wait(hosts[DB]);
    }
    go_to(WEB1);
    expect("show job", 0, "*\nstate      held on db, whose daemon does not answer\n*");
    expect("list --all-hosts", 69, "rlock: db has not answered\n");
    if (signals[_i] == SIGKILL) { /* the wait for a hanging daemon is long */
        expect(give, 69, "rlock: *cannot reach rlockd on db*");
    }
    expect("run -n job true", 1, "rlock: * on db, whose daemon does not answer*");
    expect("watch job | head -n 1", 0, "db - - -\n");
    client_ask_lock(scene_client(), "job");
    expect("list", 0, "*\njob *(db does not answer)*");
}
END_TEST

/* Leaves the key "job" locked in Redis. Returns the arguments of `rlock give` for it. */
static const char *take_job(int host)
{
    static char give[160];
    struct client *client = client_open(hosts[host]->socket_path);
    const json_t *grant = client_call(
        client, "lock", "{'key':'job','detached':true,'ttl_ms':600000,'max_hold_ms':600000}");
    (void)snprintf(give, sizeof(give), "give job %s", member_text(grant, "token"));
    client_close(client);
    return give;
}

/* After a loss of power, Redis keeps the connections of the earlier daemon for a while, as it does
 * for a stopped process. */
START_TEST(a_rebooted_host_is_not_blamed)
{
    const char *give = take_job(DB);
    struct rlockd *earlier = hosts[DB];
    rlockd_signal(earlier, _i == 0 ? SIGKILL : SIGSTOP);
    if (_i == 0) {
        (void)rlockd_wait(earlier);
    }
    hosts[DB] = start_host("db", "");
    expect("show job", 0, "*\nstate      left to expire by an earlier daemon of db\n*");
    stop_host(WEB2);
    boot_host(WEB2, "web2"); /* it was not there when db came back */
    for (int i = 0; i < N_HOSTS; i++) {
        go_to(i);
        expect("show job", 0, "*\nstate      left to expire by an earlier daemon of db\n*left\n");
        expect("show job --json", 0, "*\"silent_host\":\"db\",\"silence\":\"former\"*");
        expect("run -n job true", 1, "rlock: *: left to expire by an earlier daemon of db*");
        expect(give, 69, "rlock: *an earlier daemon of db*");
        expect("list --all-hosts none", 0, "");
    }
    go_to(WEB1);
    ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
    expect("doctor", 0, "*\nshared with [dw][be]* ([0-9]*), [dw][be]* ([0-9]*)\n");
    struct command *run = rlock_start("run", "--verbose", "-w", "forever", "job", "true", NULL);
    expect("list", 0, "*\njob *(left by an earlier daemon of db)*");
    expect("force-unlock --now job", 0, "job: taken from an earlier daemon of db\n");
    ck_assert_int_eq(command_wait(run), 0);
    rlockd_free(earlier);
}
END_TEST

/* No daemon is left that knows the names from before. */
START_TEST(a_reboot_of_all_hosts_blames_no_other_host)
{
    (void)take_job(DB);
    stop_host(WEB1);
    stop_host(WEB2);
    kill_host(DB);
    boot_host(DB, "db");
    go_to(DB);
    expect("show job", 0, "*\nstate      held by an unknown daemon * before a reboot\n*");
    expect("run -n job true", 1, "rlock: *: held by an unknown daemon * before a reboot*");
}
END_TEST

static void open_with_equal_names(void)
{
    open_hosts_with(PATIENT, "web2", PATIENT);
}

START_TEST(equal_host_names_are_told_apart)
{
    char pattern[64];
    run_job(DB, "job", 0);
    go_to(DB);
    const char *instance = member_text(client_query(scene_client(), "hello"), "instance");
    (void)snprintf(pattern, sizeof(pattern), "* web2#%.8s *", instance);
    client_lock(scene_client(), "held");
    go_to(WEB1);
    expect("history job --all-hosts", 0, pattern);
    expect_on(80, "list --all-hosts", 0, pattern);
}
END_TEST

START_TEST(a_reboot_among_equal_names_is_no_stop)
{
    stop_host(DB);
    rlockd_free(hosts[DB]);
    hosts[DB] = start_host("web2", PATIENT);
    expect("history none --all-hosts", 0, "");
    ck_assert_ptr_null(json_object_get(client_query(scene_client(), "doctor"), "gone"));
}
END_TEST

static void open_with_equal_names_and_usual_timeout(void)
{
    open_hosts_with("", "web2", "");
}

/* The holder might still be working, so nobody must be told that its key is a leftover. */
START_TEST(a_hanging_namesake_is_no_earlier_daemon)
{
    /* The namesake has just started. This lets it hear from the holder's daemon in any case. */
    go_to(WEB2);
    ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
    (void)take_job(WEB2);
    go_to(DB);
    expect("show job --json", 0, "*\"elsewhere\":{*");
    rlockd_signal(hosts[WEB2], SIGSTOP);
    expect("show job", 0, "*\nstate      held on web2, whose daemon does not answer\n*");
    go_to(WEB1);
    expect("show job", 0, "*\nstate      held on web2, whose daemon does not answer\n*");
}
END_TEST

/* A daemon that hung while its namesake started corrects the mistake when it is back. */
START_TEST(a_namesake_that_is_back_is_no_earlier_daemon)
{
    (void)take_job(WEB2);
    stop_host(DB);
    rlockd_signal(hosts[WEB2], SIGSTOP);
    boot_host(DB, "web2");
    expect("show job", 0, "*an earlier daemon of web2\n*");
    rlockd_signal(hosts[WEB2], SIGCONT);
    struct client *client = scene_client();
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    for (bool is_corrected = false; !is_corrected;) {
        ck_assert_int_lt(await_now_ms(), end_ms);
        expect("show job --json", 0, "*\"elsewhere\":{*");
        rlockd_signal(hosts[WEB2], SIGSTOP);
        is_corrected =
            member_is(client_call(client, "inspect", "{'key':'job'}"), "silence", "no_answer");
        rlockd_signal(hosts[WEB2], SIGCONT);
    }
}
END_TEST

static void open_with_odd_name(void)
{
    open_hosts_with(PATIENT, "two words\033[2J\nx", PATIENT);
}

START_TEST(a_host_name_is_one_harmless_field)
{
    run_job(DB, "job", 0);
    go_to(DB);
    client_lock(scene_client(), "job");
    go_to(WEB1);
    expect("watch job | head -n 1", 0, "two_words\\?\\[2J\\?x [1-9]*");
    expect("list --all-hosts", 0, "*\njob  two_words\\?\\[2J\\?x *");
    expect("history job --all-hosts", 0, "*  job  two_words\\?\\[2J\\?x *");
}
END_TEST

/* --- is a job hanging? ------------------------------------------------------------------------ */

static int64_t held_ms(struct client *client, const char *key)
{
    return member_int(client_call(client, "inspect", "{'key':'%s'}", key), "held_ms");
}

static void expect_oldest(struct client *client, const char *key)
{
    int64_t before_ms = held_ms(client, key);
    int64_t age_ms = client_stat(client, "oldest_lock_age_ms");
    ck_assert_int_ge(age_ms, before_ms);
    ck_assert_int_le(age_ms, held_ms(client, key) + 1);
}

/* A replacement restores the grants in another order than that of their ages. */
START_TEST(the_gauge_follows_the_oldest_lock)
{
    static const char *const keys[] = {"first", "second", "third"};
    struct client *client = scene_client();
    struct client *early = scene_client();
    AWAIT(client_stat(client, "oldest_lock_age_ms") == 0);
    client_call(early, "lock", "{'key':'third','mode':'shared'}");
    for (size_t i = 0; i < 3; i++) {
        client_call(client, "lock", "{'key':'%s','mode':'shared'}", keys[i]);
        AWAIT(held_ms(client, keys[i]) >= 30);
    }
    client_call(early, "unlock", "{'key':'third'}");
    expect_oldest(client, "first");
    ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
    for (size_t i = 0; i < 3; i++) {
        expect_oldest(client, keys[i]);
        client_call(client, "unlock", "{'key':'%s'}", keys[i]);
    }
    expect("stats --prometheus", 0, "*\nrlockd_oldest_lock_age_seconds 0.000\n*");
}
END_TEST

/* --- tables ----------------------------------------------------------------------------------- */

START_TEST(a_narrow_terminal_shows_the_job)
{
    char script[SCRATCH_PATH_CAP];
    FILE *file = fopen(scratch_path(script, "send_reports.sh"), "we");
    ck_assert(file != NULL && fputs("cat\n", file) >= 0 && fclose(file) == 0);
    go_to(WEB2);
    struct command *run = rlock_start("run", "-n", "-E", "0", "--ttl", "1m", "reports/nightly",
                                      "--", "/bin/sh", script, "--all-customers", "--format=pdf",
                                      "--output=/var/spool/reports/outgoing", NULL);
    expect_on(80, "list", 0, "* send_reports.sh*");
    go_to(WEB1);
    expect_on(80, "list --all-hosts", 0, "*\nreports/nightly  web2 * send_reports.sh*");

    const char *argv[] = {rlock_program(), "top", "--all-hosts", NULL};
    setenv("TERM", "xterm", 1);
    struct command *top = command_start_on_terminal(argv);
    command_expect(top, "web2 send_reports");
    command_type(top, "q");
    ck_assert_int_eq(command_wait(top), 0);

    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
    expect_on(80, "history reports/nightly --all-hosts", 0, "* web2 * exit=0  send_reports*");
    expect_on(80, "history --all-hosts", 0, "* reports/nightly  web2 * exit=0  send_reports*");
}
END_TEST

START_TEST(fields_of_a_list_keep_their_places)
{
    struct client *client = scene_client();
    client_lock(client, "plain");
    client_call(client, "lock", "{'key':'漢字','limit':4,'max_hold_ms':3600000}");
    expect("list | awk 'NR == 1 { print $5, $6, $7 } NR > 1 { print $5 }'", 0,
           "WAIT COMMAND NOTE\n0\n0\n");
    expect("list", 0, "*\nplain  [1-9]*\n漢字   [1-9]* limit 4 *s\n");
}
END_TEST

static TCase *add_case(Suite *suite, const char *name, void (*open)(void))
{
    TCase *tcase = tcase_create(name);
    tcase_add_checked_fixture(tcase, open, close_hosts);
    suite_add_tcase(suite, tcase);
    return tcase;
}

Suite *test_questions_suite(void)
{
    Suite *suite = suite_create("questions");
    TCase *tcase = add_case(suite, "three hosts", open_hosts);
    tcase_add_test(tcase, history_names_host_and_status);
    tcase_add_test(tcase, history_has_several_pages);
    tcase_add_test(tcase, history_names_hosts_that_are_left_out);
    tcase_add_test(tcase, reboots_do_not_hide_a_stopped_host);
    tcase_add_test(tcase, doctor_names_stopped_hosts);
    tcase_add_test(tcase, doctor_names_only_the_latest_pods);
    tcase_add_test(tcase, an_empty_history_says_how_far_it_reaches);
    tcase_add_test(tcase, history_reaches_across_a_replacement_but_not_across_a_gap);
    tcase_add_test(tcase, history_has_a_command_that_is_not_utf8);
    tcase_add_test(tcase, show_names_the_host_of_a_resting_key);
    tcase_add_test(tcase, show_has_the_waiters_of_all_hosts);
    tcase_add_test(tcase, show_has_one_holder_of_a_lock_that_moves);
    tcase_add_test(tcase, show_has_the_holders_of_all_hosts);
    tcase_add_loop_test(add_case(suite, "silent", open_with_usual_timeout),
                        a_host_without_an_answer_has_its_name, 0, 2);
    tcase_add_test(tcase, the_gauge_follows_the_oldest_lock);
    tcase_add_test(tcase, a_narrow_terminal_shows_the_job);
    tcase_add_test(tcase, fields_of_a_list_keep_their_places);
    tcase = add_case(suite, "earlier daemons", open_with_usual_timeout);
    tcase_add_loop_test(tcase, a_rebooted_host_is_not_blamed, 0, 2);
    tcase_add_test(tcase, a_reboot_of_all_hosts_blames_no_other_host);
    tcase = add_case(suite, "namesakes", open_with_equal_names_and_usual_timeout);
    tcase_add_test(tcase, a_hanging_namesake_is_no_earlier_daemon);
    tcase_add_test(tcase, a_namesake_that_is_back_is_no_earlier_daemon);
    tcase = add_case(suite, "secrets", open_with_rules_and_secrets);
    tcase_add_test(tcase, history_keeps_secrets);
    tcase_add_test(tcase, history_obeys_the_rules);
    tcase_add_test(add_case(suite, "equal", open_with_equal_names),
                   equal_host_names_are_told_apart);
    tcase_add_test(add_case(suite, "reboot", open_with_equal_names),
                   a_reboot_among_equal_names_is_no_stop);
    tcase_add_test(add_case(suite, "odd", open_with_odd_name), a_host_name_is_one_harmless_field);
    return suite;
}
