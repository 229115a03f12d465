/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests what one user can see of the locks of another: commands and notes can contain secrets. The
 * tests search whole replies, so they also find a text in an unexpected member. All need root.
 */

#include "tests/lib/fixtures/contest.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>

Suite *test_privacy_suite(void);

#define COUNT(array) (int)(sizeof(array) / sizeof((array)[0]))

/* The command line of the test's own clients is that of the runner. */
#define COMMAND program_invocation_short_name
#define NOTE "secret-note"
#define LEFTOVER "secret-leftover"

enum { OWNER = THIRD_USER, ADMIN = 65532, SETTLE_MS = 5000 };

enum sight { SEES_NOTHING, SEES_PROCESS, SEES_ALL };

static const struct asker {
    const char *describe; /* a line of [lease] */
    uid_t uid;
    enum sight sight;
} askers[] = {
    {"", OTHER_USER, SEES_PROCESS},
    {"", OWNER, SEES_ALL},
    {"", 0, SEES_ALL},
    {"", ADMIN, SEES_ALL},
    {"describe = yes", OTHER_USER, SEES_ALL},
    {"describe = no", OTHER_USER, SEES_NOTHING},
    {"describe = no", OWNER, SEES_ALL},
    {"describe = no", ADMIN, SEES_ALL},
};

static void configure(const char *describe)
{
    char text[CONTEST_LINE_CAP];
    skip_unless_root();
    snprintf(text, sizeof(text), "[acl]\nadmin = %d\n[lease]\n%s\n", ADMIN, describe);
    contest_configure(text);
}

/* The owner has ended locks, holds "k" and "shared", has a token for "taken", and waits for "k".
 * Returns the holder of "k". */
static struct client *lock_as_owner(void)
{
    struct client *holder = scene_client_as(OWNER);
    (void)client_call(holder, "hello",
                      "{'name':'0123456789abcdef0123456789abcdef','leftover_pid':77,"
                      "'leftover_command':'" LEFTOVER "'}");
    (void)client_call(holder, "lock", "{'key':'k','note':'" NOTE "'}");
    (void)client_call(holder, "lock", "{'key':'shared','mode':'shared','note':'" NOTE "'}");
    struct client *other = scene_client_as(OWNER);
    (void)client_lock(other, "ended");
    (void)client_call(other, "unlock", "{'key':'ended'}");
    (void)client_call(other, "lock",
                      "{'key':'taken','detached':true,'max_hold_ms':3600000,'note':'" NOTE "'}");
    (void)client_ask(other, "lock", "{'key':'k','wait_ms':null,'note':'" NOTE "'}");
    client_expect_nothing(other);
    return holder;
}

/* --- replies ---------------------------------------------------------------------------------- */

static const struct question {
    const char *method, *params;
    bool has_note, has_leftover;
} questions[] = {
    {"inspect", "{'key':'k'}", true, true},
    {"inspect", "{'key':'shared'}", true, true},
    {"inspect", "{'key':'taken'}", true, false},
    {"list", "{}", true, true},
    {"watch", "{'key':'k'}", true, true},
    {"watch", "{'key':'taken'}", true, false},
    {"try_lock", "{'key':'k'}", true, true},
    {"lock", "{'key':'k','wait_ms':50}", true, true},
    {"lock", "{'keys':['free','k'],'wait_ms':0}", true, true},
    {"lock", "{'key':'taken','wait_ms':0,'detached':true,'max_hold_ms':1000}", true, false},
    {"history", "{'key':'ended'}", false, false},
};

static void expect_in(const char *reply, const char *text, bool is_expected)
{
    ck_assert_msg((strstr(reply, text) != NULL) == is_expected, "%s %s in %s", text,
                  is_expected ? "is missing" : "is disclosed", reply);
}

static void check_replies(struct client *client, enum sight sight)
{
    for (int i = 0; i < COUNT(questions); i++) {
        const struct question *question = &questions[i];
        (void)client_ask(client, question->method, "%s", question->params);
        const char *reply = client_line(client);
        expect_in(reply, "\"command\"", sight == SEES_ALL);
        expect_in(reply, NOTE, sight == SEES_ALL && question->has_note);
        expect_in(reply, LEFTOVER, sight == SEES_ALL && question->has_leftover);
        expect_in(reply, "pid\"", sight != SEES_NOTHING);
        bool has_user = strstr(reply, "\"uid\"") != NULL || strstr(reply, "\"user\"") != NULL;
        ck_assert_msg(has_user == (sight != SEES_NOTHING), "wrong user in %s", reply);
    }
}

START_TEST(test_replies)
{
    configure(askers[_i].describe);
    (void)lock_as_owner();
    check_replies(scene_client_as(askers[_i].uid), askers[_i].sight);
}
END_TEST

START_TEST(test_replies_after_a_replacement)
{
    configure("");
    (void)lock_as_owner();
    (void)client_call(scene_client(), "replace", "{}");
    check_replies(scene_client_as(OTHER_USER), SEES_PROCESS);
    struct client *owner = scene_client_as(OWNER);
    (void)client_ask(owner, "list", "{}");
    expect_in(client_line(owner), NOTE, true);
}
END_TEST

START_TEST(test_locks_and_history_after_a_restart)
{
    static const char *const methods[] = {"list", "history"};
    configure("");
    (void)lock_as_owner();
    contest_stop_daemon(SIGTERM);
    contest_resume_daemon();
    struct client *other = scene_client_as(OTHER_USER);
    struct client *owner = scene_client_as(OWNER);
    for (int i = 0; i < COUNT(methods); i++) {
        (void)client_ask(owner, methods[i], "{}");
        expect_in(client_line(owner), "\"command\"", true);
        (void)client_ask(other, methods[i], "{}");
        const char *reply = client_line(other);
        expect_in(reply, "\"uid\"", true);
        expect_in(reply, "\"command\"", false);
        expect_in(reply, NOTE, false);
    }
}
END_TEST

START_TEST(test_reports_of_the_daemon_have_no_texts)
{
    static const char *const calls[][2] = {
        {"stats", "{'users':true}"}, {"doctor", "{'key':'k'}"}, {"jobs", "{}"}, {"hello", "{}"}};
    configure("");
    (void)lock_as_owner();
    for (int i = 0; i < COUNT(calls); i++) {
        struct client *other = scene_client_as(OTHER_USER);
        char *result = json_dumps(client_call(other, calls[i][0], "%s", calls[i][1]), 0);
        expect_in(result, COMMAND, false);
        expect_in(result, "secret-", false);
        free(result);
    }
}
END_TEST

/* Its own locks are behind pages that have only those of others. */
START_TEST(test_own_history_is_found_among_hidden_locks)
{
    configure("describe = no");
    struct client *other = scene_client_as(OTHER_USER);
    (void)client_lock(other, "own");
    (void)client_call(other, "unlock", "{'key':'own'}");
    (void)lock_as_owner();
    contest_use_other_user();
    struct command *history = contest_start("rlock history -n 1");
    (void)contest_expect_line(history, "ENDED *");
    (void)contest_expect_line(history, "* own *");
    ck_assert_int_eq(command_wait(history), 0);
}
END_TEST

/* --- watch ------------------------------------------------------------------------------------ */

/* Asks for the next change, and returns the id of that request. */
static int watch_for_change(struct client *client)
{
    int64_t seen = member_int(client_call(client, "watch", "{'key':'k'}"), "seen");
    return client_ask(client, "watch", "{'key':'k','seen':%lld}", (long long)seen);
}

/* Neither a reply nor `seen` reveals a change of a hidden note. */
START_TEST(test_watchers_of_one_key_see_different_things)
{
    configure("");
    struct client *holder = scene_client_as(OWNER);
    struct client *owner = scene_client_as(OWNER);
    struct client *other = scene_client_as(OTHER_USER);
    (void)client_call(holder, "lock", "{'key':'k','note':'first'}");
    int owner_id = watch_for_change(owner);
    int other_id = watch_for_change(other);

    (void)client_call(holder, "refresh", "{'key':'k','note':'" NOTE "'}");
    const json_t *result = client_expect_result(owner, owner_id);
    ck_assert_str_eq(member_text(json_object_get(result, "holder"), "note"), NOTE);
    scene_wait_ms(SETTLE_MS);
    client_expect_nothing(other);

    (void)client_call(holder, "unlock", "{'key':'k'}");
    ck_assert(member_is_null(client_expect_result(other, other_id), "holder"));
}
END_TEST

/* --- a daemon in a user namespace ------------------------------------------------------------- */

static void enter_user_namespace(void)
{
    static const char map[] = "0 0 1";
    int fd = unshare(CLONE_NEWUSER) == 0 ? open("/proc/self/uid_map", O_WRONLY | O_CLOEXEC) : -1;
    if (fd < 0 || write(fd, map, strlen(map)) < 0) {
        _exit(126);
    }
}

/* The daemon sees the same uid for both users. */
START_TEST(test_users_outside_the_namespace_are_not_one_user)
{
    skip_unless_root();
    if (command_wait(contest_start("unshare --map-root-user true")) != 0) {
        skip_for_lack_of("a user namespace");
    }
    scene.rlockd->before_exec = enter_user_namespace;
    contest_configure("");
    (void)lock_as_owner();
    check_replies(scene_client_as(OTHER_USER), SEES_PROCESS);
}
END_TEST

/* --- the output of rlock ---------------------------------------------------------------------- */

static const struct output {
    const char *describe, *command;
    const char *text; /* a part of the output */
    int status;
} outputs[] = {
    {"", "list", " 65533 ", 0},
    {"", "list --all-hosts", " 65533 ", 0},
    {"", "show k", " (65533), pid 77 (left behind)\n", 0},
    {"", "history --all-hosts", " 65533 ", 0},
    {"", "run -n taken true", "held by a token (65533), for another", 1},
    {"describe = no", "list", "\nshared ", 0},
    {"describe = no", "show k", "a process of another user\n", 0},
    {"describe = no", "run -n taken true", "held by a token of another user, for another", 1},
};

START_TEST(test_output)
{
    const struct output *output = &outputs[_i];
    configure(output->describe);
    (void)lock_as_owner();
    contest_use_other_user();
    struct command *command = contest_start("rlock %s", output->command);
    command_expect_end(command);
    expect_in(command->said, output->text, true);
    expect_in(command->said, COMMAND, false);
    expect_in(command->said, "secret-", false);
    expect_in(command->said, "container", false);
    ck_assert_int_eq(command_wait(command), output->status);
}
END_TEST

Suite *test_privacy_suite(void)
{
    Suite *suite = suite_create("system: privacy");
    TCase *tcase = contest_case(suite, "replies");
    tcase_add_loop_test(tcase, test_replies, 0, COUNT(askers));
    tcase_add_test(tcase, test_replies_after_a_replacement);
    tcase_add_test(tcase, test_locks_and_history_after_a_restart);
    tcase_add_test(tcase, test_reports_of_the_daemon_have_no_texts);
    tcase_add_test(tcase, test_watchers_of_one_key_see_different_things);
    tcase_add_test(tcase, test_users_outside_the_namespace_are_not_one_user);
    tcase = contest_case(suite, "output");
    tcase_add_test(tcase, test_own_history_is_found_among_hidden_locks);
    tcase_add_loop_test(tcase, test_output, 0, COUNT(outputs));
    return suite;
}
