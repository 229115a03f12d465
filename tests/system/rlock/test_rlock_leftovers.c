/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests how `rlock run` names the processes that a command leaves behind, and how it tells them
 * from agents. The suite real_programs runs most of the real agents.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_rlock_leftovers_suite(void);

/* Starts `sleep` in the background, waits until it has been executed, and prints its pid. */
#define LEAVE_SLEEP(seconds)                                                         \
    "sleep " seconds " >/dev/null 2>&1 & until grep -qa '^sleep' /proc/$!/cmdline; " \
    "do :; done; echo $!; "
/* Starts ssh-agent on the socket $0, and prints its pid. */
#define LEAVE_AGENT "eval \"$(ssh-agent -s -a \"$0\")\" >/dev/null; echo $SSH_AGENT_PID; "

enum { TEXT_CAP = 128 };

/* The test collects all orphans, so it can tell whether and how they have ended. */
static void open_describing(void)
{
    scene_open("[lease]\ndescribe = yes\n");
    ck_assert_int_eq(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
}

static pid_t read_pid(struct command *run)
{
    pid_t pid = (pid_t)strtol(command_line(run), NULL, 10);
    ck_assert_int_gt(pid, 1);
    return pid;
}

static bool is_free(void)
{
    return !probe_has(scene.probe, "k");
}

/* --- names ------------------------------------------------------------------------------------ */

static bool shows(const char *text)
{
    char *said = rlock_says(0, "show", "k", NULL);
    bool is_shown = strstr(said, text) != NULL;
    free(said);
    return is_shown;
}

/* `said` is freed. */
static void expect_name(char *said, const char *name)
{
    ck_assert_msg(strstr(said, name) != NULL && strstr(said, "sh -c") == NULL, "%s", said);
    free(said);
}

static void expect_name_on(const struct rlockd *host, const char *name)
{
    const char *path = host->socket_path;
    expect_name(rlock_says(0, "--socket", path, "show", "k", NULL), name);
    expect_name(rlock_says(0, "--socket", path, "list", "--all-hosts", NULL), name);
    expect_name(rlock_says(1, "--socket", path, "run", "-n", "k", "true", NULL), name);
}

START_TEST(test_leftover_is_named_on_all_hosts)
{
    char name[TEXT_CAP];
    struct rlockd *other = scene_add_host("");
    struct command *run = rlock_start("run", "-q", "k", "sh", "-c", LEAVE_SLEEP("600"), NULL);
    pid_t pid = read_pid(run);
    ck_assert_int_eq(command_wait(run), 0);
    snprintf(name, sizeof(name), "sleep 600 (pid %d, left behind)", (int)pid);
    AWAIT(shows(name));
    expect_name_on(scene.rlockd, name);
    expect_name_on(other, name);

    idle_kill(pid, SIGTERM);
    AWAIT(is_free());
    char *history = rlock_says(0, "history", "k", NULL);
    ck_assert_ptr_nonnull(strstr(history, "run -q k sh -c")); /* the history names the job */
    free(history);
    rlockd_free(other);
}
END_TEST

/* By default, another host learns pids, but no command lines. */
START_TEST(test_command_of_a_leftover_stays_on_its_host)
{
    char name[TEXT_CAP];
    struct rlockd *other = scene_add_host("");
    struct command *run = rlock_start("--socket", other->socket_path, "run", "-q", "k", "sh", "-c",
                                      LEAVE_SLEEP("600"), NULL);
    pid_t pid = read_pid(run);
    ck_assert_int_eq(command_wait(run), 0);
    snprintf(name, sizeof(name), "pid %d (left behind)", (int)pid);
    AWAIT(shows(name));
    expect_name_on(scene.rlockd, name);
    char *said = rlock_says(0, "list", "--all-hosts", "--json", NULL);
    ck_assert_ptr_null(strstr(said, "sleep"));
    free(said);
    idle_kill(pid, SIGTERM);
    AWAIT(is_free());
    rlockd_free(other);
}
END_TEST

START_TEST(test_name_moves_to_the_next_leftover)
{
    struct command *run =
        rlock_start("run", "-q", "k", "sh", "-c", LEAVE_SLEEP("600") LEAVE_SLEEP("601"), NULL);
    pid_t pids[] = {read_pid(run), read_pid(run)};
    ck_assert_int_eq(command_wait(run), 0);
    AWAIT(shows("left behind"));
    int named = shows("sleep 601");
    idle_kill(pids[named], SIGTERM);
    AWAIT(shows(named == 0 ? "sleep 601 (pid" : "sleep 600 (pid"));
    idle_kill(pids[1 - named], SIGTERM);
    AWAIT(is_free());
}
END_TEST

START_TEST(test_name_returns_with_another_daemon)
{
    struct command *run = rlock_start("run", "-q", "k", "sh", "-c", LEAVE_SLEEP("600"), NULL);
    pid_t pid = read_pid(run), parent = run->pid;
    ck_assert_int_eq(command_wait(run), 0);
    struct client *client = scene_client();
    /* The keeper takes over the session from the parent. */
    AWAIT(member_int(json_object_get(client_call(client, "inspect", "{'key':'k'}"), "holder"),
                     "pid") != parent);
    if (_i == 0) {
        ck_assert_int_eq(rlock_status("admin", "replace", NULL), 0);
    } else {
        rlockd_signal(scene.rlockd, SIGKILL);
        (void)rlockd_wait(scene.rlockd);
        rlockd_spawn(scene.rlockd, NULL);
        ck_assert(rlockd_await_ready(scene.rlockd));
    }
    AWAIT(shows("sleep 600 (pid"));
    idle_kill(pid, SIGTERM);
    AWAIT(is_free());
}
END_TEST

START_TEST(test_name_that_is_not_text)
{
    static const char script[] =
        "exec 3<&0; sh -c 'read line' '\xff\x1b[2J' <&3 >/dev/null 2>&1 & echo $!";
    struct command *run = rlock_start("run", "-q", "k", "sh", "-c", script, NULL);
    (void)read_pid(run);
    AWAIT(shows("sh -c read line ?\?[2J (pid"));
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
    AWAIT(is_free());
}
END_TEST

/* --- agents ----------------------------------------------------------------------------------- */

static const char *agent_socket(void)
{
    static char path[SCRATCH_PATH_CAP];
    if (system("command -v ssh-agent >/dev/null") != 0) { /* NOLINT(cert-env33-c) */
        skip_for_packages("openssh-client");
    }
    return scratch_path(path, "agent");
}

/* Ends an agent that has been running until now, and has become the test's child. */
static void end_agent(pid_t agent)
{
    int status;
    idle_kill(agent, SIGALRM);
    AWAIT(waitpid(agent, &status, WNOHANG) == agent);
    ck_assert(WIFSIGNALED(status) && WTERMSIG(status) == SIGALRM);
}

START_TEST(test_agent_beside_a_leftover)
{
    struct command *run =
        rlock_start("run", "k", "sh", "-c", LEAVE_AGENT LEAVE_SLEEP("600"), agent_socket(), NULL);
    pid_t agent = read_pid(run), pid = read_pid(run);
    command_expect(run, "left behind: sleep 600");
    ck_assert_int_eq(command_wait(run), 0);
    AWAIT(shows("sleep 600 (pid"));
    idle_kill(pid, SIGTERM);
    AWAIT(is_free());
    end_agent(agent);
}
END_TEST

/* The guard kills the job, or the parent if the guard is killed first. */
START_TEST(test_agent_survives_the_keeper)
{
    static const char script[] = LEAVE_AGENT "read pid name state guard rest </proc/$PPID/stat; "
                                             "echo $guard; echo $PPID; echo $$; exec sleep 600";
    struct command *run = rlock_start("run", "k", "sh", "-c", script, agent_socket(), NULL);
    pid_t agent = read_pid(run), guard = read_pid(run), keeper = read_pid(run), job = read_pid(run);
    idle_await();
    if (_i == 1) { /* both die at once */
        ck_assert_int_eq(kill(guard, SIGKILL), 0);
    }
    ck_assert_int_eq(kill(keeper, SIGKILL), 0);
    ck_assert_int_eq(command_wait(run), 75);
    ck_assert_int_ne(kill(job, 0), 0);
    AWAIT(is_free());
    end_agent(agent);
}
END_TEST

START_TEST(test_agent_of_an_inner_rlock_survives_the_outer_loss)
{
    struct command *run = rlock_start("run", "k", rlock_program(), "run", "inner", "sh", "-c",
                                      LEAVE_AGENT "exec sleep 600", agent_socket(), NULL);
    pid_t agent = read_pid(run);
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    ck_assert_int_eq(command_wait(run), 75);
    end_agent(agent);
}
END_TEST

/* An agent whose parent is still a process of the job is part of that job. */
START_TEST(test_supervised_agent_is_terminated)
{
    static const char script[] = "trap '' TERM; (trap - TERM; exec ssh-agent -D -a \"$0\") & wait";
    struct command *run =
        rlock_start("run", "-k", "1h", "k", "sh", "-c", script, agent_socket(), NULL);
    command_expect(run, "Agent pid");
    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    ck_assert_int_eq(command_wait(run), 75);
}
END_TEST

START_TEST(test_lookalike_keeps_the_lock)
{
    static const char *const scripts[] = {
        /* a script with an agent's name */
        "printf '#!/bin/sh\\nread line\\n' >\"$0\"; chmod +x \"$0\"; \"$0\" <&3 &",
        /* a process with an agent among its arguments */
        "sh -c 'read line' gpg-agent --daemon <&3 &",
        /* an agent's program that has not forked, as `ssh-agent COMMAND` is at first */
        ("cp /bin/sh \"$0\"; \"$0\" -c 'read line' <&3 & "
         "until grep -q ssh-agent /proc/$!/comm; do :; done"),
    };
    char path[2 * SCRATCH_PATH_CAP], script[256];
    snprintf(path, sizeof(path), "%s/ssh-agent", scratch_dir());
    snprintf(script, sizeof(script), "exec 3<&0; %s", scripts[_i]);
    struct command *run = rlock_start("run", "k", "sh", "-c", script, path, NULL);
    command_expect(run, "k stays locked as long as pid");
    ck_assert_int_eq(rlock_status("run", "-n", "k", "true", NULL), 1);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
    AWAIT(is_free());
}
END_TEST

/* The names and command lines of real programs, and of work that resembles them. */
static const struct command_line {
    enum { AGENT, WORK } kind;
    const char *name;  /* as in /proc/PID/comm */
    const char *words; /* in the syntax of the shell */
} command_lines[] = {
    {AGENT, "catatonit", "catatonit -P"},
    {WORK, "catatonit", "catatonit -- cp -P a b"},
    {WORK, "catatonit", "catatonit -P backup"},
    {AGENT, "podman pause", "podman"},
    {AGENT, "podman pause", "/usr/bin/podman"},
    {WORK, "podman", "podman pause web"},
    {WORK, "podman", "podman"},
    {AGENT, "git", "/usr/lib/git-core/git fsmonitor--daemon run --detach --ipc-threads=8"},
    {AGENT, "git", "git credential-cache--daemon /a/socket"},
    {WORK, "git", "git 'credential-cache--daemon x'"},
    {WORK, "git", "git grep fsmonitor--daemon run"},
    {WORK, "git", "git"},
    {AGENT, "ssh-agent", "ssh-agent -D"},
    {AGENT, "ssh-agent", "ssh-agent -Ds"},
    {AGENT, "ssh-agent", "ssh-agent -sD"},
    {AGENT, "ssh-agent", "ssh-agent -a 'my socket' -t1h -D"},
    {AGENT, "ssh-agent", "'./my tools/ssh-agent' -sa socket -D"},
    {WORK, "ssh-agent", "ssh-agent mvn -DskipTests"},
    {WORK, "ssh-agent", "ssh-agent mvn -D x"},
    {WORK, "ssh-agent", "ssh-agent -t 1h mvn -D x"},
    {WORK, "ssh-agent", "ssh-agent sh -c 'mvn -D x'"},
    {WORK, "ssh-agent", "ssh-agent -a 'my -D socket' deploy"},
    {WORK, "ssh-agent", "ssh-agent -a -D deploy"},
    {WORK, "ssh-agent", "ssh-agent -aDeploy.sock deploy"},
    {WORK, "ssh-agent", "ssh-agent -- -D"},
    {WORK, "ssh-agent", "ssh-agent -a"},
    {AGENT, "ssh", "'ssh: /my sockets/web [mux]' '' ''"},
    {AGENT, "ssh", "'ssh: /a/socket [mux]   '"},
    {WORK, "ssh", "ssh: web echo '[mux]'"},
    {WORK, "ssh", "ssh web 'ssh: a [mux]'"},
    {AGENT, "dbus-daemon", "/usr/bin/dbus-daemon --syslog --fork --print-pid 5 --session"},
    {WORK, "dbus-daemon", "dbus-daemon --session-foo"},
    {WORK, "dbus-daemon", "dbus-daemon '--config-file=a --session b'"},
    {WORK, "dirmngr", "'dirmngr jobs/backup'"},
};

START_TEST(test_command_line)
{
    const struct command_line *row = &command_lines[_i];
    const char *build = getenv("RLOCK_BUILD");
    char script[512];
    /* The substitution ends when the stand-in is ready. */
    snprintf(script, sizeof(script),
             "set -- %s; echo \"$(LD_PRELOAD=$0/preload/stand_in.so RLOCK_TEST_NAME='%s' "
             "exec -a \"$1\" /bin/true \"${@:2}\" 2>/dev/null & echo $!)\"",
             row->words, row->name);
    struct command *run =
        rlock_start("run", "-q", "k", "bash", "-c", script, build != NULL ? build : "build", NULL);
    pid_t pid = read_pid(run);
    ck_assert_int_eq(command_wait(run), 0);
    int status = rlock_status("run", "-n", "k", "true", NULL);
    ck_assert_msg(status == (row->kind == WORK), "status %d beside %s", status, row->words);
    idle_kill(pid, SIGTERM);
    AWAIT(is_free());
}
END_TEST

Suite *test_rlock_leftovers_suite(void)
{
    Suite *suite = suite_create("rlock_leftovers");
    TCase *tcase = scene_case(suite, "names", open_describing);
    tcase_add_test(tcase, test_leftover_is_named_on_all_hosts);
    tcase_add_test(tcase, test_command_of_a_leftover_stays_on_its_host);
    tcase_add_test(tcase, test_name_moves_to_the_next_leftover);
    tcase_add_loop_test(tcase, test_name_returns_with_another_daemon, 0, 2);
    tcase_add_test(tcase, test_name_that_is_not_text);
    tcase = scene_case(suite, "agents", open_describing);
    tcase_add_test(tcase, test_agent_beside_a_leftover);
    tcase_add_loop_test(tcase, test_agent_survives_the_keeper, 0, 2);
    tcase_add_test(tcase, test_agent_of_an_inner_rlock_survives_the_outer_loss);
    tcase_add_test(tcase, test_supervised_agent_is_terminated);
    tcase_add_loop_test(tcase, test_lookalike_keeps_the_lock, 0, 3);
    tcase_add_loop_test(tcase, test_command_line, 0,
                        sizeof(command_lines) / sizeof(command_lines[0]));
    return suite;
}
