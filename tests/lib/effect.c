/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the four steps of a row. The configuration has three files, each of which overrides the ones
 * before: what all tests need, the row's base, and the option under test.
 */

#include "tests/lib/effect.h"

#include "daemon/config/reading.h"
#include "tests/lib/port.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
#include <wordexp.h>

enum {
    EFFECT_BRIEF_MS = 200,
    EFFECT_TEXT_CAP = 1024,
};

/* No time limit of the daemon ends while a busy machine delays the test. */
#define EFFECT_COMMON                                                                \
    "timeout = 1m\nconnect_timeout = 1m\nreconnect_min = 1ms\nreconnect_max = 2ms\n" \
    "[lock]\nwait = forever\n"

static struct {
    int number;
    bool expects_effect;
} effect_step;

static struct rlockd *effect_neighbour;

/* --- the configuration ------------------------------------------------------------------------ */

static void effect_write_path(const char *path, const char *text)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_ge(dprintf(fd, "%s\n", text), 0);
    ck_assert_int_eq(close(fd), 0);
}

void effect_write_file(const char *name, const char *text)
{
    char path[EFFECT_TEXT_CAP];
    (void)snprintf(path, sizeof(path), "%s/%s", scratch_dir(), name);
    effect_write_path(path, text);
}

/* Writes a file of the configuration's directory, with the variables in `text` replaced. */
static void effect_write_drop_in(const char *name, const char *text)
{
    char path[EFFECT_TEXT_CAP], quoted[EFFECT_TEXT_CAP + 2];
    wordexp_t words;
    (void)snprintf(path, sizeof(path), "%s.d", scene.rlockd->conf_path);
    (void)mkdir(path, 0700); /* it exists from the second file on */
    (void)snprintf(path, sizeof(path), "%s.d/%s.conf", scene.rlockd->conf_path, name);
    (void)snprintf(quoted, sizeof(quoted), "\"%s\"", text);
    ck_assert_msg(wordexp(quoted, &words, WRDE_NOCMD | WRDE_UNDEF) == 0, "cannot expand %s", text);
    effect_write_path(path, words.we_wordv[0]);
    wordfree(&words);
}

static const struct option *effect_find_option(const char *name)
{
    for (size_t i = 0; i < N_OPTIONS; i++) {
        char each[EFFECT_TEXT_CAP];
        (void)snprintf(each, sizeof(each), "%s.%s", config_options[i].section,
                       config_options[i].key);
        if (strcmp(each, name) == 0) {
            return &config_options[i];
        }
    }
    ck_abort_msg("there is no option %s", name);
    return NULL;
}

static void effect_set(const struct option *option, const char *value)
{
    char text[EFFECT_TEXT_CAP];
    (void)snprintf(text, sizeof(text), "[%s]\n%s = %s", option->section, option->key, value);
    effect_write_drop_in("2-option", text);
}

/* --- the steps -------------------------------------------------------------------------------- */

static void effect_await_ready(void)
{
    ck_assert_msg(rlockd_await_ready(scene.rlockd) &&
                      !rlockd_log_has(scene.rlockd, "reload: nothing changes"),
                  "%s", rlockd_log(scene.rlockd));
}

static void effect_start(void)
{
    rlockd_spawn(scene.rlockd, NULL);
    effect_await_ready();
}

/* Unlike rlockd_reload(), this does not depend on the level of the log. */
static void effect_reload(void)
{
    rlockd_signal(scene.rlockd, SIGHUP);
    effect_await_ready();
}

static void effect_stop(void)
{
    rlockd_signal(scene.rlockd, SIGTERM);
    ck_assert_int_eq(rlockd_wait(scene.rlockd), 0);
}

static void effect_expect(const struct effect_row *row, const char *step, bool expects_effect)
{
    effect_step.number++;
    effect_step.expects_effect = expects_effect;
    bool is_there = row->is_there();
    ck_assert_msg(is_there == expects_effect, "%s = %s: the effect is %s after %s", row->option,
                  row->value, is_there ? "there" : "missing", step);
    client_close_all();
}

static void effect_run_steps(const struct effect_row *row)
{
    const struct option *option = effect_find_option(row->option);
    bool needs_restart = row->needs_restart || option->when == OPTION_NEXT_START;
    effect_write_drop_in("1-base", row->base != NULL ? row->base : "");

    effect_set(option, row->value);
    effect_start();
    effect_expect(row, "the start", true);

    effect_set(option, row->other);
    effect_reload();
    effect_expect(row, "a reload with the other value", needs_restart);
    if (option->when == OPTION_NEXT_START) {
        /* The daemon still knows the value in effect, so it asks for the restart again. */
        effect_reload();
        AWAIT(rlockd_log_count(scene.rlockd, " reloaded: ") == 2);
        ck_assert_msg(rlockd_log_count(scene.rlockd, "needs a restart: ") == 2,
                      "%s: a second reload asks for no restart", row->option);
    }

    effect_stop();
    effect_start();
    effect_expect(row, "a start with the other value", false);

    effect_set(option, row->value);
    effect_reload();
    effect_expect(row, "a reload with this value", !needs_restart);
}

void effect_check(const struct effect_row *row)
{
    scene.clock = shifted_clock_begin();
    scene.redis = redis_server_start(NULL);
    scene.probe = probe_open(redis_server_socket(scene.redis));
    scene.rlockd = rlockd_prepare(redis_server_socket(scene.redis), EFFECT_COMMON);
    setenv("DIR", scratch_dir(), 1);
    setenv("SOCKET", scene.rlockd->socket_path, 1);
    setenv("REDIS", redis_server_socket(scene.redis), 1);
    if (row->prepare != NULL) {
        row->prepare();
    }
    effect_run_steps(row);
    shifted_clock_end();
    if (effect_neighbour != NULL) {
        rlockd_free(effect_neighbour);
        effect_neighbour = NULL;
    }
    scene_close();
}

/* --- for the functions of rows ---------------------------------------------------------------- */

int64_t effect_patience_ms(void)
{
    return effect_step.expects_effect ? AWAIT_MS_MAX : EFFECT_BRIEF_MS;
}

const char *effect_key(void)
{
    static char key[32];
    (void)snprintf(key, sizeof(key), "key-of-step-%d", effect_step.number);
    return key;
}

int64_t effect_stat(const char *name)
{
    struct client *client = scene_client();
    int64_t value = client_stat(client, name);
    client_close(client);
    return value;
}

const char *effect_read_reason(struct client *client)
{
    const json_t *error = json_object_get(client_message(client), "error");
    return error != NULL ? member_text(json_object_get(error, "data"), "reason") : "";
}

/* The core replies to an unlock, and handles its deadlines before each event. */
bool effect_has_message(struct client *client)
{
    int id = client_ask(client, "unlock", "{'key':'never held'}");
    return json_integer_value(json_object_get(client_message(client), "id")) != id;
}

bool effect_gets_reply(struct client *client)
{
    struct pollfd reply = {.fd = client_fd(client), .events = POLLIN};
    return poll(&reply, 1, (int)effect_patience_ms()) == 1;
}

bool effect_reconnects(void)
{
    struct client *waiter = scene_client();
    (void)probe_do(scene.probe, "CLIENT KILL TYPE normal");
    (void)probe_do(scene.probe, "CLIENT KILL TYPE pubsub");
    int id = client_ask(waiter, "lock", "{'key':'%s'}", effect_key());
    if (!effect_gets_reply(waiter)) {
        return false;
    }
    (void)client_expect_result(waiter, id);
    (void)client_call(waiter, "unlock", "{'key':'%s'}", effect_key());
    return true;
}

const char *effect_reserve_port(const char *name)
{
    char port[8];
    (void)snprintf(port, sizeof(port), "%d", port_reserve());
    setenv(name, port, 1);
    return getenv(name);
}

struct rlockd *effect_start_neighbour(const char *extra)
{
    effect_neighbour = rlockd_start(redis_server_socket(scene.redis), extra);
    return effect_neighbour;
}
