/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the daemon's surroundings: messages to the service manager, a log that nobody reads, a name
 * service that hangs, programs that it might start, and its command line.
 */

#include "tests/lib/fake/evil_redis.h"
#include "tests/lib/fake/names_page.h"
#include "tests/lib/fake/preload.h"
#include "tests/lib/fixtures/scene.h"
#include "tests/lib/some_url.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_surroundings_suite(void);

/* The next message to the service manager; "": none yet. */
static void surroundings_hear(char ret[256])
{
    ssize_t len = recv(scene.rlockd->notify_fd, ret, 255, MSG_DONTWAIT);
    ret[len > 0 ? len : 0] = '\0';
}

START_TEST(test_watchdog)
{
    char text[256] = "";
    for (int i = 0; i < 5; i++) {
        AWAIT((surroundings_hear(text), strcmp(text, "WATCHDOG=1") == 0));
    }
    /* The message comes from the main loop, so a daemon that hangs sends none. */
    rlockd_signal(scene.rlockd, SIGSTOP);
    do {
        surroundings_hear(text);
    } while (text[0] != '\0');
    (void)poll(NULL, 0, 300);
    surroundings_hear(text);
    ck_assert_str_eq(text, "");
    rlockd_signal(scene.rlockd, SIGCONT);
    AWAIT((surroundings_hear(text), strcmp(text, "WATCHDOG=1") == 0));
}
END_TEST

static void surroundings_open_watched(void)
{
    setenv("WATCHDOG_USEC", "100000", 1);
    scene_open_default();
    unsetenv("WATCHDOG_USEC");
}

/* Its stderr is a full pipe: lines are lost, and the daemon does not wait. */
START_TEST(test_nobody_reads_the_log)
{
    struct rlockd *rlockd =
        rlockd_prepare(redis_server_socket(scene.redis), "[log]\nlevel = debug\n");
    char bytes[4096] = "";
    struct client *client, *admin;
    int fd, id;
    ck_assert_int_eq(mkfifo(rlockd->log_path, 0600), 0);
    fd = open(rlockd->log_path, O_RDWR | O_NONBLOCK | O_CLOEXEC);
    ck_assert_int_ge(fd, 0);
    while (write(fd, bytes, sizeof(bytes)) > 0) {
    }
    rlockd_spawn(rlockd, NULL);
    ck_assert(rlockd_await_ready(rlockd));
    client = client_open(rlockd->socket_path);
    admin = client_open(rlockd->socket_path);
    for (int i = 0; i < 100; i++) {
        (void)client_lock(client, "k");
        id = client_ask(admin, "force_unlock", "{'key':'k'}"); /* which is logged */
        client_expect_result(admin, id);
        client_expect_notice(client, "lost");
    }
    ck_assert_int_gt(client_stat(admin, "log_dropped"), 0);
    client_close(client);
    client_close(admin);
    rlockd_signal(rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    close(fd);
    unlink(rlockd->log_path);
    rlockd_free(rlockd);
}
END_TEST

static void surroundings_configure(struct rlockd *rlockd, struct evil_redis *redis,
                                   const char *more)
{
    char text[SCRATCH_PATH_CAP + 256];
    snprintf(text, sizeof(text),
             "[listen]\nsocket = %s\n[redis]\nurl = redis://redis.example:%d\n%s",
             rlockd->socket_path, evil_redis_port(redis), more);
    rlockd_configure_text(rlockd, text);
}

/* Starts a daemon whose Redis has a host name, with a name service that hangs at first. */
static struct rlockd *surroundings_start_with_names(struct evil_redis *redis, const char *more,
                                                    struct names_page **ret_names)
{
    struct rlockd *rlockd = rlockd_prepare_text("");
    surroundings_configure(rlockd, redis, more);
    *ret_names = preload_begin("names", NAMES_PAGE_VARIABLE, sizeof(**ret_names));
    (*ret_names)->is_hanging = 1;
    rlockd_spawn(rlockd, NULL);
    preload_end(NAMES_PAGE_VARIABLE);
    ck_assert(rlockd_await_ready(rlockd));
    return rlockd;
}

/* If each host had its own Redis, the hosts would not exclude each other, and only the log can
 * tell. */
START_TEST(test_a_redis_of_this_host_is_pointed_out)
{
    static const char text[] =
        "other hosts share locks with this host only if they use the same Redis";
    struct evil_redis *redis = evil_redis_start(NULL);
    struct names_page *names;
    struct rlockd *rlockd = surroundings_start_with_names(redis, "", &names);
    ck_assert(rlockd_log_has(scene.rlockd, text));
    ck_assert(!rlockd_log_has(rlockd, text));
    rlockd_signal(rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    rlockd_free(rlockd);
    evil_redis_stop(redis);
}
END_TEST

/* The daemon does not wait for a name service when it stops. */
START_TEST(test_stop_while_a_name_is_looked_up)
{
    struct evil_redis *redis = evil_redis_start(NULL);
    struct names_page *names;
    struct rlockd *rlockd = surroundings_start_with_names(redis, "connect_timeout = 1m\n", &names);
    AWAIT(names->n_lookups > 0);
    rlockd_signal(rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    rlockd_free(rlockd);
    evil_redis_stop(redis);
}
END_TEST

/* All connections share a few lookups. When the name service works again, so does the daemon. */
START_TEST(test_names_hang)
{
    struct evil_redis *redis = evil_redis_start(NULL);
    struct names_page *names;
    int64_t began_at_ms = await_now_ms();
    struct rlockd *rlockd = surroundings_start_with_names(redis, "", &names);
    struct client *client = client_open(rlockd->socket_path);
    AWAIT(names->n_lookups >= 4);
    ck_assert_int_ge(await_now_ms() - began_at_ms, 5900); /* pauses of 1, 2 and 3 seconds */
    int id = client_ask(client, "lock", "{'key':'k','wait_ms':100}");
    const json_t *data = client_expect_error(client, id, 3, "timeout");
    ck_assert_ptr_nonnull(strstr(member_text(data, "last_error"), "lookup of the host name"));
    names->is_hanging = 0;
    AWAIT(client_stat(client, "redis_up") == 1);
    (void)client_lock(client, "k");
    client_close(client);
    rlockd_signal(rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(rlockd), 0);
    rlockd_free(rlockd);
    evil_redis_stop(redis);
}
END_TEST

/* Also true if it is closed by now: a thread opens the command line of a client for a moment. */
static bool surroundings_is_closed_on_exec(const char *fd)
{
    char path[320], line[128];
    unsigned flags = O_CLOEXEC;
    FILE *file;
    snprintf(path, sizeof(path), "/proc/%d/fdinfo/%s", (int)scene.rlockd->pid, fd);
    file = fopen(path, "re");
    if (file == NULL) {
        ck_assert_int_eq(errno, ENOENT);
        return true;
    }
    while (fgets(line, sizeof(line), file) != NULL && sscanf(line, "flags: %o", &flags) != 1) {
    }
    fclose(file);
    return (flags & O_CLOEXEC) != 0;
}

/* The test runner makes it readable for all. */
static bool surroundings_is_the_runners(const char *fd)
{
    char path[320];
    struct stat ours, its;
    snprintf(path, sizeof(path), "/proc/%d/fd/%s", (int)scene.rlockd->pid, fd);
    return stat(path, &its) == 0 && fstat(atoi(fd), &ours) == 0 && ours.st_dev == its.st_dev &&
           ours.st_ino == its.st_ino;
}

/* The daemon starts no programs, but a library might one day. These must inherit only the standard
 * descriptors. */
START_TEST(test_no_descriptor_is_inherited)
{
    struct client *client = scene_client();
    char path[64];
    int n_looked_at = 0;
    struct dirent *entry;
    DIR *dir;
    (void)client_lock(client, "k");
    snprintf(path, sizeof(path), "/proc/%d/fd", (int)scene.rlockd->pid);
    dir = opendir(path);
    ck_assert_ptr_nonnull(dir);
    while ((entry = readdir(dir)) != NULL) {
        if (entry->d_name[0] != '.' && atoi(entry->d_name) > STDERR_FILENO &&
            !surroundings_is_the_runners(entry->d_name)) {
            ck_assert_msg(surroundings_is_closed_on_exec(entry->d_name), "descriptor %s",
                          entry->d_name);
            n_looked_at++;
        }
    }
    closedir(dir);
    ck_assert_int_gt(n_looked_at, 5);
}
END_TEST

static const struct usage_row {
    const char *option;
    int status;
    const char *text;
} usage_rows[] = {
    {"--version", 0, "rlockd "},
    {"--help", 0, "usage: rlockd [-c FILE] [-t | --show-config]"},
    {"--show-config", 0, "grace_max = 1m  "},
    {"--nonsense", 64, "Try: rlockd --help"},
    {"argument", 64, "unexpected argument: argument"},
    {"a\033b", 64, "unexpected argument: a\\x1bb"},
};

START_TEST(test_usage)
{
    const struct usage_row *row = &usage_rows[_i];
    struct rlockd *rlockd = rlockd_prepare_text("[redis]\nurl = " SOME_URL "\n");
    rlockd_spawn(rlockd, row->option);
    ck_assert_int_eq(rlockd_wait(rlockd), row->status);
    ck_assert(rlockd_log_has(rlockd, row->text));
    rlockd_free(rlockd);
}
END_TEST

Suite *test_surroundings_suite(void)
{
    Suite *suite = suite_create("system: surroundings");
    TCase *tcase = scene_case(suite, "watchdog", surroundings_open_watched);
    tcase_add_test(tcase, test_watchdog);
    tcase = scene_case(suite, "surroundings", scene_open_default);
    tcase_add_test(tcase, test_nobody_reads_the_log);
    tcase_add_test(tcase, test_a_redis_of_this_host_is_pointed_out);
    tcase_add_test(tcase, test_stop_while_a_name_is_looked_up);
    tcase_add_test(tcase, test_names_hang);
    tcase_add_test(tcase, test_no_descriptor_is_inherited);
    tcase_add_loop_test(tcase, test_usage, 0, sizeof(usage_rows) / sizeof(usage_rows[0]));
    return suite;
}
