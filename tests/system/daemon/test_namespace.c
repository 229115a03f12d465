/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests a daemon in a pid namespace of its own, as in a container whose socket others share: it
 * cannot see the processes of its clients, and does not pretend to. And clients in a time namespace
 * of their own, as in a container that was restored from an image: their clock differs. And
 * rlock on a node whose daemon has only the socket for containers.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <sched.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

Suite *test_namespace_suite(void);

static void namespace_open(void)
{
    skip_if_instrumented(); /* a leak check starts another process */
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    if (unshare(CLONE_NEWPID) != 0) { /* applies to the next child: the daemon */
        skip_for_lack_of("a pid namespace");
    }
    scene.rlockd = rlockd_start(redis_server_socket(scene.redis), "");
    AWAIT(scene_stat("redis_up") == 1);
}

static void namespace_expect_hidden(const json_t *holder)
{
    ck_assert_int_eq(member_int(holder, "uid"), geteuid());
    ck_assert_ptr_null(json_object_get(holder, "pid"));
    ck_assert_ptr_null(json_object_get(holder, "command"));
}

START_TEST(test_processes_are_not_shown)
{
    struct client *holder = scene_client(), *waiter = scene_client();
    json_t *key;
    int id;
    char line[64];
    (void)client_lock(holder, "k");
    id = client_ask_lock(waiter, "k");
    key = client_call(scene_client(), "inspect", "{'key':'k'}");
    namespace_expect_hidden(json_object_get(key, "holder"));
    namespace_expect_hidden(json_array_get(json_object_get(key, "waiting"), 0));

    client_call(scene_client(), "force_unlock", "{'key':'k'}");
    client_expect_notice(holder, "lost");
    client_close(holder); /* or the waiter would wait for the ttl */
    client_expect_result(waiter, id);
    snprintf(line, sizeof(line), "\" uid=%d\n", (int)geteuid());
    ck_assert(rlockd_log_has(scene.rlockd, " reason=forced "));
    ck_assert_int_eq(rlockd_log_count(scene.rlockd, line), 2); /* the loss, and the order */
}
END_TEST

/* Makes an orphan in the daemon's namespace, which ends when the pipe is closed. */
static int namespace_start_orphan(void)
{
    int fds[2], status;
    char byte;
    ck_assert_int_eq(pipe(fds), 0);
    pid_t pid = scratch_fork();
    if (pid == 0) {
        if (fork() == 0) {
            close(fds[1]);
            _exit((int)read(fds[0], &byte, 1));
        }
        _exit(0);
    }
    close(fds[0]);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    return fds[1];
}

static bool namespace_daemon_has_children(void)
{
    char path[64], text[64];
    snprintf(path, sizeof(path), "/proc/%d/task/%d/children", (int)scene.rlockd->pid,
             (int)scene.rlockd->pid);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    bool has = fgets(text, sizeof(text), file) != NULL;
    fclose(file);
    return has;
}

/* The daemon is process 1 here, the parent of all orphans: none may stay as a zombie. */
START_TEST(test_orphans_are_buried)
{
    int orphan_fd = namespace_start_orphan();
    AWAIT(namespace_daemon_has_children());
    close(orphan_fd);
    AWAIT(!namespace_daemon_has_children());
}
END_TEST

/* --- clocks ----------------------------------------------------------------------------------- */

/* Each client acquires a lock with a ttl of $TTL seconds, reports it, and holds it for $HOLD
 * seconds. It exits with NAMESPACE_LOST as soon as the lock is lost. */
static const char *const namespace_clients[][2] = {
    {"sh", "exec \"$RLOCK\" run -t $TTL -k 0.1 k -- sh -c 'echo held; sleep $HOLD'"},
    {"python3", "PYTHONPATH=proto/python exec python3 -c '\n"
                "import os, rlock\n"
                "lock = rlock.lock(\"k\", ttl=float(os.environ[\"TTL\"])).acquire()\n"
                "print(\"held\", flush=True)\n"
                "if not lock.valid(): os._exit(75)\n"
                "os._exit(75 if lock.lost.wait(float(os.environ[\"HOLD\"])) else 0)'"},
    {"node", "exec node --input-type=module -e '\n"
             "import { lock } from \"./proto/node/rlock.mjs\";\n"
             "const held = await lock(\"k\", { ttlMs: 1000 * process.env.TTL });\n"
             "console.log(\"held\");\n"
             "if (!held.valid()) process.exit(75);\n"
             "setTimeout(() => process.exit(0), 1000 * process.env.HOLD);\n"
             "held.signal.addEventListener(\"abort\", () => process.exit(75));'"},
};

enum {
    NAMESPACE_ROWS = 2 * sizeof(namespace_clients) / sizeof(namespace_clients[0]),
    NAMESPACE_LOST = 75,
    NAMESPACE_DAY_MS = 86400000,
};

/* The daemon's clock is a day ahead of the machine's, because no namespace can be behind by more
 * than the uptime. */
static void namespace_open_ahead(void)
{
    if (system("unshare --time --fork true 2>/dev/null") != 0) {
        skip_for_lack_of("a time namespace");
    }
    scene.clock = shifted_clock_begin();
    scene_pass_ms(NAMESPACE_DAY_MS);
    scene_open_default();
    shifted_clock_end();
}

/* Each client has two rows: its clock is half a day behind the daemon's, or as much ahead. */
static struct command *namespace_start_client(int row, const char *ttl_s, const char *hold_s)
{
    const char *const *client = namespace_clients[row / 2];
    const char *offset_s = row % 2 == 0 ? "43200" : "129600";
    skip_unless_program(client[0]);
    ck_assert_int_eq(setenv("RLOCK", rlock_program(), 1), 0);
    ck_assert_int_eq(setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1), 0);
    ck_assert_int_eq(setenv("TTL", ttl_s, 1), 0);
    ck_assert_int_eq(setenv("HOLD", hold_s, 1), 0);
    return command_start((const char *[]){"unshare", "--time", "--boottime", offset_s, "--fork",
                                          "sh", "-c", client[1], NULL});
}

START_TEST(test_valid_lock_is_kept_with_another_clock)
{
    ck_assert_int_eq(command_wait(namespace_start_client(_i, "3600", "0.1")), 0);
}
END_TEST

/* The daemon hangs, so the client must find out by itself that the lock has expired. */
START_TEST(test_lock_expires_with_another_clock)
{
    struct command *command = namespace_start_client(_i, "1", "600");
    ck_assert_ptr_nonnull(command_line(command)); /* "held", or already the loss */
    rlockd_signal(scene.rlockd, SIGSTOP);
    ck_assert_int_eq(command_wait(command), NAMESPACE_LOST);
    rlockd_signal(scene.rlockd, SIGCONT);
}
END_TEST

/* --- a node of Kubernetes --------------------------------------------------------------------- */

/* Where the daemon's socket is in /run/rlockd, and what the command finds in $RLOCK_SOCKET. */
static const struct {
    const char *sockets, *variable;
} namespace_layouts[] = {
    {"socket/rlockd.sock", "[/run/rlockd/socket/rlockd.sock]"},
    {"socket/rlockd.sock rlockd.sock", "[]"},
};

START_TEST(test_default_socket)
{
    static const char script[] =
        "mount -t tmpfs tmpfs /run; mkdir -p /run/rlockd/socket\n"
        "for name in $2; do ln -s \"$1\" /run/rlockd/$name; done\n"
        "unset RLOCK_SOCKET; exec \"$0\" run k -- sh -c 'echo \"[$RLOCK_SOCKET]\"'";
    if (system("unshare -rm mount -t tmpfs tmpfs /run 2>/dev/null") != 0) {
        skip_for_lack_of("a mount namespace");
    }
    struct command *command = command_start(
        (const char *[]){"unshare", "-rm", "sh", "-ec", script, rlock_program(),
                         scene.rlockd->socket_path, namespace_layouts[_i].sockets, NULL});
    ck_assert_str_eq(command_line(command), namespace_layouts[_i].variable);
    ck_assert_int_eq(command_wait(command), 0);
}
END_TEST

Suite *test_namespace_suite(void)
{
    Suite *suite = suite_create("system: namespace");
    TCase *tcase = scene_case(suite, "clocks", namespace_open_ahead);
    tcase_add_loop_test(tcase, test_valid_lock_is_kept_with_another_clock, 0, NAMESPACE_ROWS);
    tcase_add_loop_test(tcase, test_lock_expires_with_another_clock, 0, NAMESPACE_ROWS);
    tcase = scene_case(suite, "namespace", namespace_open);
    tcase_add_test(tcase, test_processes_are_not_shown);
    tcase_add_test(tcase, test_orphans_are_buried);
    tcase = scene_case(suite, "node", scene_open_default);
    tcase_add_loop_test(tcase, test_default_socket, 0, 2);
    return suite;
}
