/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the effect of each option of [listen], [session], [acl], [log] and [metrics]. See effect.h.
 */

#include "daemon/base/log_systemd.h"
#include "tests/lib/fixtures/effect.h"
#include "tests/lib/fixtures/named.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

Suite *test_options_host_suite(void);

enum { HOUR_MS = 3600000, CONNECTS = 8, MANY_LOCKS = 150, GROUPS_MAX = 64 };

#define WITH_METRICS "[metrics]\nlisten = unix://$DIR/metrics"

static const char *path_of(const char *name)
{
    static char path[SCRATCH_PATH_CAP];
    (void)snprintf(path, sizeof(path), "%s/%s", scratch_dir(), name);
    return path;
}

/* --- [listen] --------------------------------------------------------------------------------- */

static bool listens_at_one(void)
{
    return client_can_connect(path_of("one"));
}

static struct stat stat_of(const char *path)
{
    struct stat st;
    ck_assert_int_eq(stat(path, &st), 0);
    return st;
}

static bool socket_has_mode(void)
{
    return (stat_of(scene.rlockd->socket_path).st_mode & 0777) == 0604;
}

static bool metrics_have_mode(void)
{
    return (stat_of(path_of("metrics")).st_mode & 0777) == 0604;
}

static gid_t second_group;

static bool use_group(gid_t gid)
{
    const struct group *group = getgrgid(gid);
    if (gid == getegid() || group == NULL) {
        return false;
    }
    second_group = gid;
    setenv("GROUP", group->gr_name, 1);
    return true;
}

/* Root can give a file to any group, and other users to their own groups. */
static void find_second_group(void)
{
    gid_t groups[GROUPS_MAX];
    int n_groups = getgroups(GROUPS_MAX, groups);
    for (int i = 0; i < n_groups; i++) {
        if (use_group(groups[i])) {
            return;
        }
    }
    skip_unless_root();
    ck_assert(use_group(OTHER_USER));
}

static bool socket_has_group(void)
{
    return stat_of(scene.rlockd->socket_path).st_gid == second_group;
}

static bool metrics_have_group(void)
{
    return stat_of(path_of("metrics")).st_gid == second_group;
}

/* The kernel keeps a connection in the backlog even if the client has closed it. */
static bool backlog_overflows(void)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    bool is_full = false;
    strcpy(address.sun_path, scene.rlockd->socket_path);
    rlockd_signal(scene.rlockd, SIGSTOP);
    for (int i = 0; i < CONNECTS && !is_full; i++) {
        int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
        ck_assert_int_ge(fd, 0);
        is_full = connect(fd, (struct sockaddr *)&address, sizeof(address)) < 0 && errno == EAGAIN;
        close(fd);
    }
    rlockd_signal(scene.rlockd, SIGCONT);
    return is_full;
}

/* --- [session] -------------------------------------------------------------------------------- */

static bool session_ends_within_an_hour(void)
{
    struct session_name name = session_new_name(9 * HOUR_MS);
    const char *key = effect_key();
    struct client *client = scene_client();
    (void)client_call(client, "hello", SESSION_HELLO(name));
    named_ask(client, 1, "lock", "{'key':'%s','renewed':false,'ttl_ms':%d}", key, 9 * HOUR_MS);
    (void)client_expect_result(client, 1);
    session_cut(client);
    scene_pass_ms(HOUR_MS);

    client = scene_client();
    client_expect_nothing(client); /* wakes the daemon */
    (void)client_call(client, "hello", SESSION_HELLO(name));
    bool has_ended = session_repeat_lock(client, 1, key) == 0;
    (void)client_query(client, "bye");
    return has_ended;
}

/* Leaves a new daemon running. */
static bool serves_after_sigterm(void)
{
    struct client *client = scene_client();
    int n_stops = rlockd_log_count(scene.rlockd, "stopping");
    int n_drains = rlockd_log_count(scene.rlockd, "draining");
    client_expect_nothing(client);
    rlockd_signal(scene.rlockd, SIGTERM);
    AWAIT(rlockd_log_count(scene.rlockd, "stopping") > n_stops ||
          rlockd_log_count(scene.rlockd, "draining") > n_drains);
    bool is_serving = rlockd_log_count(scene.rlockd, "stopping") == n_stops;
    if (is_serving) {
        (void)client_lock(scene_client(), effect_key());
        rlockd_signal(scene.rlockd, SIGINT);
    }
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    return is_serving;
}

/* Copies the journal as a crash would leave it. The copy is empty if there is no such journal. */
static void copy_journal(const char *from_path, const char *to_path)
{
    int from = open(from_path, O_RDONLY | O_CLOEXEC);
    int to = open(to_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    ck_assert_int_ge(to, 0);
    if (from >= 0) {
        rlockd_signal(scene.rlockd, SIGSTOP);
        off_t len = stat_of(from_path).st_size;
        ck_assert_int_eq(sendfile(to, from, NULL, (size_t)len), len);
        rlockd_signal(scene.rlockd, SIGCONT);
        close(from);
    }
    close(to);
}

/* Whether a daemon that starts with a copy of the journal "one" knows the session. */
static bool session_is_in_journal(void)
{
    char copy[SCRATCH_PATH_CAP], extra[2 * SCRATCH_PATH_CAP];
    struct session_name name;
    struct client *holder = session_client(&name, SESSION_LONG_MS);
    const char *key = effect_key();
    named_ask(holder, 1, "lock", "{'key':'%s','renewed':false,'ttl_ms':%d}", key, HOUR_MS);
    (void)client_expect_result(holder, 1);
    copy_journal(path_of("one"), scratch_path(copy, "journal"));

    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n", copy);
    struct rlockd *successor = rlockd_start(path_of("absent"), extra);
    struct client *client = client_open(successor->socket_path);
    session_enter(client, name);
    bool is_known = session_repeat_lock(client, 1, key) != 0;
    rlockd_free(successor);
    (void)client_query(holder, "bye");
    return is_known;
}

/* --- [acl] ------------------------------------------------------------------------------------ */

static bool other_user_can_lock(void)
{
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_ask(client, "lock", "{'key':'%s'}", effect_key());
    return strcmp(effect_read_reason(client), "denied") != 0;
}

static bool other_user_can_force(void)
{
    struct client *client = scene_client_as(OTHER_USER);
    (void)client_lock(scene_client(), effect_key());
    (void)client_ask(client, "force_unlock", "{'key':'%s'}", effect_key());
    return strcmp(effect_read_reason(client), "denied") != 0;
}

/* --- [log] and [metrics] ---------------------------------------------------------------------- */

static void lock_and_unlock(struct client *client)
{
    (void)client_lock(client, effect_key());
    (void)client_call(client, "unlock", "{'key':'%s'}", effect_key());
}

static bool lock_is_logged(void)
{
    lock_and_unlock(scene_client());
    return EFFECT_HAPPENS(rlockd_log_has(scene.rlockd, effect_key()));
}

/* The daemon forgets whole pages of the history, so it can show more locks than the option says. */
static bool history_forgets(void)
{
    struct client *client = scene_client();
    for (int i = 0; i < MANY_LOCKS; i++) {
        lock_and_unlock(client);
    }
    const json_t *history = client_call(client, "history", "{'limit':%d}", MANY_LOCKS);
    size_t n_shown = json_array_size(json_object_get(history, "grants"));
    ck_assert_uint_ge(n_shown, 2);
    return n_shown < MANY_LOCKS;
}

/* Without systemd's socket, the lines for the journal go to stderr, each behind its priority. */
static void needs_no_systemd(void)
{
    if (access(LOG_SYSTEMD_PATH, F_OK) == 0) {
        skip_for_lack_of("a machine without systemd's journal");
    }
}

static bool line_has_priority(void)
{
    lock_and_unlock(scene_client());
    AWAIT(rlockd_log_has(scene.rlockd, effect_key()));
    char *log = rlockd_log(scene.rlockd);
    const char *line = strstr(log, effect_key());
    while (line > log && line[-1] != '\n') {
        line--;
    }
    bool has_priority = line[0] == '<';
    free(log);
    return has_priority;
}

static bool metrics_are_at_one(void)
{
    static const char request[] = "GET /metrics HTTP/1.0\r\n\r\n";
    if (!client_can_connect(path_of("one"))) {
        return false;
    }
    struct client *client = client_open(path_of("one"));
    client_send_bytes(client, request, strlen(request));
    ck_assert_ptr_nonnull(strstr(client_line(client), " 200 "));
    return true;
}

static const struct effect_row rows[] = {
    {"listen.socket", "$DIR/one", "$DIR/other", .is_there = listens_at_one},
    {"listen.mode", "0604", "0600", .is_there = socket_has_mode},
    {"listen.mode", "0604", "0600", metrics_have_mode, .base = WITH_METRICS},
    {"listen.group", "$GROUP", "", socket_has_group, .prepare = find_second_group},
    {"listen.group", "$GROUP", "", metrics_have_group, WITH_METRICS, .prepare = find_second_group},
    {"listen.backlog", "2", "64", .is_there = backlog_overflows},
    {"session.grace_max", "30m", "2h", .is_there = session_ends_within_an_hour},
    {"session.drain", "1h", "0", .is_there = serves_after_sigterm},
    {"session.journal", "$DIR/one", "$DIR/other", .is_there = session_is_in_journal},
    {"session.journal", "$DIR/one", "none", .is_there = session_is_in_journal},
    {"acl.allow", "65534 key-*", "65534 other", other_user_can_lock, .prepare = skip_unless_root},
    {"acl.admin", "65534", "65533", other_user_can_force, .prepare = skip_unless_root},
    {"log.level", "debug", "warning", .is_there = lock_is_logged},
    {"log.history", "2", "500", .is_there = history_forgets},
    {"log.grants", "yes", "no", .is_there = lock_is_logged},
    {"log.target", "journal", "stderr", line_has_priority, "[log]\ngrants = yes",
     .prepare = needs_no_systemd},
    {"metrics.listen", "unix://$DIR/one", "unix://$DIR/other", .is_there = metrics_are_at_one},
    {"metrics.listen", "unix://$DIR/one", "", .is_there = metrics_are_at_one},
};

START_TEST(test_effect)
{
    effect_check(&rows[_i]);
}
END_TEST

Suite *test_options_host_suite(void)
{
    Suite *suite = suite_create("system: options host");
    TCase *tcase = tcase_create("effects");
    tcase_add_loop_test(tcase, test_effect, 0, sizeof(rows) / sizeof(rows[0]));
    suite_add_tcase(suite, tcase);
    return suite;
}
