/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon with a socket of its service manager, which keeps the socket and passes it to
 * each daemon that it starts: clients wait in its backlog, and nobody is refused while there is no
 * daemon. Here the test is the manager; `make check-service` does the same with a real one.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#ifndef SO_PASSRIGHTS
#define SO_PASSRIGHTS 83 /* Linux 6.16 */
#endif

Suite *test_service_suite(void);

static int service_listen(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_ge(fd, 0);
    strncpy(address.sun_path, path, sizeof(address.sun_path) - 1);
    ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    /* The option that PassCredentials= sets; it must not matter. */
    ck_assert_int_eq(setsockopt(fd, SOL_SOCKET, SO_PASSCRED, &(int){1}, sizeof(int)), 0);
    ck_assert_int_eq(listen(fd, 64), 0);
    return fd;
}

/* The configuration names another path, which must not matter. */
static void service_prepare(void)
{
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    scene.rlockd = rlockd_prepare(redis_server_socket(scene.redis), "");
    scratch_path(scene.rlockd->socket_path, "passed.sock");
    scene.rlockd->passed_fd = service_listen(scene.rlockd->socket_path);
}

static void service_start(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

/* The socket stays the same, and clients that connect between two daemons get their locks. */
START_TEST(test_nobody_is_refused)
{
    static const int ends[] = {SIGTERM, SIGKILL};
    struct client *early = scene_client();
    struct stat before, after;
    ck_assert_int_eq(stat(scene.rlockd->socket_path, &before), 0);
    int id = client_ask(early, "lock", "{'key':'a'}");
    service_start();
    client_expect_result(early, id);
    client_close(early);
    for (int i = 0; i < 2; i++) {
        rlockd_signal(scene.rlockd, ends[i]);
        ck_assert_int_eq(rlockd_wait(scene.rlockd), ends[i] == SIGKILL ? 128 + SIGKILL : 0);
        struct client *between = scene_client();
        id = client_ask(between, "lock", "{'key':'b%d'}", i);
        service_start();
        client_expect_result(between, id);
    }
    ck_assert_int_eq(stat(scene.rlockd->socket_path, &after), 0);
    ck_assert_int_eq(before.st_ino, after.st_ino);
}
END_TEST

/* The same as for the daemon's own socket: see test_descriptors.c. */
START_TEST(test_descriptors_are_refused)
{
    int passes = 1;
    socklen_t len = sizeof(passes);
    service_start();
    if (getsockopt(scene.rlockd->passed_fd, SOL_SOCKET, SO_PASSRIGHTS, &passes, &len) != 0) {
        skip_for_lack_of("Linux 6.16");
    }
    ck_assert_int_eq(passes, 0);
}
END_TEST

START_TEST(test_listen_is_not_used)
{
    service_start();
    ck_assert(rlockd_log_has(scene.rlockd, "[listen] is not used"));
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), "[listen]\nmode = 0600\n");
    rlockd_reload(scene.rlockd);
    ck_assert(rlockd_log_has(scene.rlockd,
                             "reloaded: needs a restart: session.journal; not used, because the "
                             "service manager passes the socket: listen.socket"));

    /* The daemon cannot restore a socket that is not its own, and names the command that can. */
    ck_assert_int_eq(unlink(scene.rlockd->socket_path), 0);
    rlockd_reload(scene.rlockd);
    AWAIT(rlockd_log_has(scene.rlockd, "only the service manager can recreate this socket"));
    close(scene.rlockd->passed_fd);
    scene.rlockd->passed_fd = service_listen(scene.rlockd->socket_path);
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    service_start();
    (void)client_lock(scene_client(), "k");
}
END_TEST

/* A daemon that is started by hand does not take the socket away from the service. */
START_TEST(test_the_socket_is_not_stolen)
{
    struct stat before, after;
    scene.rlockd->passed_fd = 0; /* it stays open here */
    ck_assert_int_eq(stat(scene.rlockd->socket_path, &before), 0);
    rlockd_configure(scene.rlockd, redis_server_socket(scene.redis), "");
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(!rlockd_await_ready(scene.rlockd));
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 1);
    ck_assert(rlockd_log_has(scene.rlockd, "another process listens on this socket"));
    ck_assert_int_eq(stat(scene.rlockd->socket_path, &after), 0);
    ck_assert_int_eq(before.st_ino, after.st_ino);
}
END_TEST

/* Its configuration names no socket, since that is the service manager's. */
START_TEST(test_each_instance_has_its_journal)
{
    char text[256], path[SCRATCH_PATH_CAP + 16];
    (void)snprintf(text, sizeof(text), "[redis]\nurl = unix://%s\n",
                   redis_server_socket(scene.redis));
    rlockd_configure_text(scene.rlockd, text);
    ck_assert_int_eq(setenv("RUNTIME_DIRECTORY", scratch_dir(), 1), 0);
    service_start();
    ck_assert(!rlockd_log_has(scene.rlockd, "journal"));
    (void)snprintf(path, sizeof(path), "%s/journal", scratch_dir());
    ck_assert_int_eq(access(path, R_OK | W_OK), 0);
}
END_TEST

START_TEST(test_something_else_is_passed)
{
    close(scene.rlockd->passed_fd);
    scene.rlockd->passed_fd = socket(AF_UNIX, SOCK_DGRAM, 0);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(!rlockd_await_ready(scene.rlockd));
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 1);
    ck_assert(rlockd_log_has(scene.rlockd, "must pass one listening Unix socket"));
}
END_TEST

/* --- what it is told -------------------------------------------------------------------------- */

static void service_await_status(const char *status)
{
    char text[512] = "";
    while (strcmp(text, status) != 0) {
        ssize_t len = recv(scene.rlockd->notify_fd, text, sizeof(text) - 1, 0);
        ck_assert_int_gt(len, 0);
        text[len] = '\0';
    }
}

START_TEST(test_status_counts)
{
    struct client *holder = scene_client();
    rlockd_receive_status(scene.rlockd);
    (void)client_lock(holder, "k");
    service_await_status("STATUS=holding 1 lock, 0 waiting, Redis connected");
    (void)client_ask_lock(scene_client(), "k");
    service_await_status("STATUS=holding 1 lock, 1 waiting, Redis connected");
    (void)client_lock(holder, "l");
    service_await_status("STATUS=holding 2 locks, 1 waiting, Redis connected");
}
END_TEST

Suite *test_service_suite(void)
{
    Suite *suite = suite_create("system: service");
    TCase *tcase = scene_case(suite, "a socket that was passed", service_prepare);
    tcase_add_test(tcase, test_nobody_is_refused);
    tcase_add_test(tcase, test_descriptors_are_refused);
    tcase_add_test(tcase, test_listen_is_not_used);
    tcase_add_test(tcase, test_the_socket_is_not_stolen);
    tcase_add_test(tcase, test_each_instance_has_its_journal);
    tcase_add_test(tcase, test_something_else_is_passed);
    tcase = scene_case(suite, "status", scene_open_default);
    tcase_add_test(tcase, test_status_counts);
    return suite;
}
