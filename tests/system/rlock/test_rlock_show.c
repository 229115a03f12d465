/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the commands of rlock that show something, and force-unlock and call.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"

#include <stdio.h>
#include <unistd.h>

Suite *test_rlock_show_suite(void);

enum { SHOW_WAITERS = 103 };

static struct client *show_holder, *show_waiter;

/* "disk" is held with a note and waited for; "tape" is held by another program. */
static void show_open(void)
{
    scene_open_default();
    show_holder = scene_client();
    show_waiter = scene_client();
    client_call(show_holder, "lock", "{'key':'disk','note':'de\\u001bfrag\\u202e'}");
    client_ask_lock(show_waiter, "disk");
    probe_do(scene.probe, "SET tape x PX 60000");
}

/* The output of rlock, as JSON. */
static json_t *show_json(const char *command, const char *operand)
{
    char *said = rlock_says(0, command, "--json", operand, NULL);
    json_t *json = json_loads(said, JSON_DECODE_ANY, NULL);
    ck_assert_msg(json != NULL, "no JSON: %s", said);
    free(said);
    return json;
}

static bool show_says(const char *said, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
static bool show_says(const char *said, const char *fmt, ...)
{
    char text[256];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    return strstr(said, text) != NULL;
}

START_TEST(test_list)
{
    char *said = rlock_says(0, "list", NULL);
    ck_assert(show_says(said, "KEY "));
    ck_assert(show_says(said, "disk  %d  ", (int)getpid()));
    ck_assert(show_says(said, "de?frag?\n"));
    free(said);
    said = rlock_says(0, "list", "nothing", NULL);
    ck_assert_str_eq(said, "");
    free(said);
}
END_TEST

START_TEST(test_list_json)
{
    json_t *json = show_json("list", NULL);
    ck_assert_uint_eq(json_array_size(json_object_get(json, "locks")), 1);
    ck_assert(member_is(json_array_get(json_object_get(json, "locks"), 0), "key", "disk"));
    json_decref(json);
}
END_TEST

START_TEST(test_list_of_many)
{
    char key[64], *said;
    const char *last;
    size_t n_lines = 0;
    json_t *json;
    for (int i = 0; i < 1500; i++) { /* more than a page */
        snprintf(key, sizeof(key), "many/%04d", i);
        client_lock(show_holder, key);
    }
    said = rlock_says(0, "list", "many/", NULL);
    for (const char *line = said; (line = strchr(line, '\n')) != NULL; line++) {
        n_lines++;
    }
    ck_assert_uint_eq(n_lines, 1501);
    last = strstr(said, "many/1499 ");
    ck_assert_ptr_nonnull(last);
    free(said);
    json = show_json("list", "many/");
    ck_assert_uint_eq(json_array_size(json_object_get(json, "locks")), 1500);
    json_decref(json);
}
END_TEST

/* The daemon names only the first of many waiters, but all of them count. */
START_TEST(test_all_waiters_count)
{
    char *said;
    for (int i = 0; i < SHOW_WAITERS - 1; i++) {
        client_ask_lock(scene_client(), "disk");
    }
    AWAIT(scene_stat("claims_waiting") == SHOW_WAITERS);
    said = rlock_says(0, "list", NULL);
    ck_assert_msg(show_says(said, "   %d  ", SHOW_WAITERS), "%s", said);
    free(said);
    said = rlock_says(0, "show", "disk", NULL);
    ck_assert(show_says(said, " 10. for "));
    ck_assert(show_says(said, "\n           and %d more\n", SHOW_WAITERS - 10));
    free(said);
}
END_TEST

START_TEST(test_what_is_not_utf8)
{
    ck_assert_int_eq(rlock_status("list", "\xff", NULL), 64);
    ck_assert_int_eq(rlock_status("list", "--json", "\xff", NULL), 64);
    ck_assert_int_eq(rlock_status("show", "\xff", NULL), 64);
    ck_assert_int_eq(rlock_status("show", "--json", "\xff", NULL), 64);
    ck_assert_int_eq(rlock_status("force-unlock", "\xff", NULL), 64);
}
END_TEST

START_TEST(test_list_fits_the_terminal)
{
    const char *argv[] = {rlock_program(), "list", NULL};
    char key[301], *line;
    struct command *list;
    memset(key, 'x', sizeof(key) - 1);
    key[300] = '\0';
    client_lock(show_holder, key);
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    list = command_start_on_terminal(argv); /* 80 columns */
    command_expect(list, "KEY");
    command_expect(list, "\r\n");
    while ((line = command_line(list)) != NULL) {
        size_t width = 0;
        for (const char *c = line; *c && *c != '\r'; c++) {
            width += ((unsigned char)*c & 0xc0) != 0x80;
        }
        ck_assert_uint_le(width, 80);
    }
    ck_assert_int_eq(command_wait(list), 0);
}
END_TEST

/* The command of the only holder; the caller frees it. */
static char *show_command(const char *key)
{
    struct client *client = client_open(scene.rlockd->socket_path);
    const json_t *lock = client_call(client, "inspect", "{'key':'%s'}", key);
    char *command = strdup(member_text(json_object_get(lock, "holder"), "command"));
    client_close(client);
    return command;
}

/* The daemon reads a command line in the background, and shows the process's name until then. */
static void show_await_command(const char *key, const char *part)
{
    char *shown = NULL;
    AWAIT((free(shown), shown = show_command(key), strstr(shown, part) != NULL));
    free(shown);
}

#define SHOW_NOTE "a note that is to be read"

/* A long command is cut in its middle, also in a pipe, so that the note stays visible. It is not
 * cut if there is enough room. */
START_TEST(test_list_of_a_long_command)
{
    static const struct {
        const char *columns;
        bool is_cut;
    } terminals[] = {{"100", true}, {"300", false}};
    char text[128], key[101];
    memset(text, 'x', sizeof(text) - 1);
    text[sizeof(text) - 1] = '\0';
    memset(key, 'k', sizeof(key) - 1);
    key[sizeof(key) - 1] = '\0';
    struct command *run =
        rlock_start("run", "--note", SHOW_NOTE, key, "sh", "-c", "cat", text, "end", NULL);
    command_type(run, "up\n");
    command_expect(run, "up");
    show_await_command(key, "xx end");
    for (size_t i = 0; i < sizeof(terminals) / sizeof(terminals[0]); i++) {
        const char *argv[] = {
            "sh", "-c", "stty cols $1; exec \"$0\" list kk", rlock_program(), terminals[i].columns,
            NULL};
        struct command *list = command_start_on_terminal(argv);
        command_expect(list, terminals[i].is_cut ? "…" : "kkkkk");
        command_expect(list, "end  " SHOW_NOTE "\r\n");
        ck_assert_int_eq(command_wait(list), 0);
    }
    char *said = rlock_says(0, "list", "kk", NULL);
    const char *row = strchr(said, '\n') + 1;
    /* a character of three bytes, and a newline */
    ck_assert_uint_eq(strlen(row), 200 + strlen("…"));
    ck_assert_ptr_nonnull(strstr(row, "xx end  " SHOW_NOTE "\n"));
    ck_assert_ptr_nonnull(strstr(row, key)); /* scripts read that */
    free(said);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

/* No character begins in the first part of this command line, so only its end is shown. */
START_TEST(test_command_that_is_no_text)
{
    char name[200] = "";
    memset(name, 0x80, sizeof(name) - 1);
    const char *argv[] = {"bash",          "-c", "exec -a \"$0\" \"$1\" run k cat", name,
                          rlock_program(), NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *run = command_start(argv);
    command_type(run, "up\n");
    command_expect(run, "up");
    char *shown = NULL;
    AWAIT((free(shown), shown = show_command("k"), strcmp(shown, "… run k cat") == 0));
    free(shown);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

/* A daemon that starts again shows the command that the one before it has shown, as soon as it has
 * read it. */
START_TEST(test_command_after_restart)
{
    struct command *run = rlock_start("run", "again", "sh", "-c", "cat", "with", "arguments", NULL);
    command_type(run, "up\n");
    command_expect(run, "up");
    show_await_command("again", "run again sh -c cat with arguments");
    char *before = show_command("again");
    rlockd_signal(scene.rlockd, SIGKILL);
    (void)rlockd_wait(scene.rlockd);
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
    char *after = show_command("again");
    while (strcmp(after, before) != 0) {
        ck_assert_ptr_nonnull(strstr("rlock-keeper", after)); /* its name, until then */
        free(after);
        after = show_command("again");
    }
    free(after);
    free(before);
    command_close_input(run);
    ck_assert_int_eq(command_wait(run), 0);
}
END_TEST

/* The key as another rlockd sets it. */
#define ELSEWHERE "11111111-1111-4111-c111-111111111111/22222222-2222-4222-8222-222222222222"

START_TEST(test_show)
{
    char *said = rlock_says(0, "show", "disk", NULL);
    json_t *json;
    ck_assert(show_says(said, "holder     pid %d (", (int)getpid()));
    ck_assert(show_says(said, "[de?frag?]"));
    ck_assert(show_says(said, "waiting    1. for "));
    ck_assert(show_says(said, "left of 2m"));
    free(said);
    said = rlock_says(0, "show", "tape", NULL);
    ck_assert(show_says(said, "state      held by another program, without rlockd\n"));
    ck_assert(!show_says(said, "never expires"));
    free(said);
    probe_do(scene.probe, "PERSIST tape");
    said = rlock_says(0, "show", "tape", NULL);
    ck_assert(show_says(said, "lease      never expires\n"));
    free(said);
    probe_do(scene.probe, "HSET box field value");
    said = rlock_says(0, "show", "box", NULL);
    ck_assert(show_says(said, "state      not a lock, but a hash\n"));
    free(said);
    probe_do(scene.probe, "SET lamp %s", ELSEWHERE);
    said = rlock_says(0, "show", "lamp", NULL);
    ck_assert(show_says(said, "state      held by an unknown daemon that does not answer"));
    free(said);
    said = rlock_says(0, "show", "door", NULL);
    ck_assert(show_says(said, "state      free\n"));
    free(said);
    json = show_json("show", "disk");
    ck_assert(member_is(json_object_get(json, "holder"), "note",
                        "de\x1b"
                        "frag\xe2\x80\xae"));
    json_decref(json);
}
END_TEST

/* Expects `text` in the output for a free key, and that the advised command lists `member`. */
static void show_expect_below(const char *key, const char *text, const char *member)
{
    char *said = rlock_says(0, "show", "--", key, NULL), *script;
    const char *advice = strstr(said, "rlock list ");
    ck_assert_msg(advice != NULL && show_says(said, "state      free\nbelow      %s", text), "%s",
                  said);
    ck_assert_int_gt(asprintf(&script, "\"$0\"%s", advice + strlen("rlock")), 0);
    const char *const argv[] = {"/bin/sh", "-c", script, rlock_program(), NULL};
    struct command *shell = command_start(argv);
    command_expect(shell, member);
    ck_assert_int_eq(command_wait(shell), 0);
    free(script);
    free(said);
}

static const struct {
    const char *key, *member;
} show_pools[] = {
    {"gpu", "gpu/0"},
    {"gpu/", "gpu/0"},
    {"gpu", "gpu/web1/0"},
    {"-it's;$(false)%s", "-it's;$(false)%s/0"},
};

START_TEST(test_show_names_a_locked_member)
{
    const char *member = show_pools[_i].member;
    ck_assert_int_eq(rlock_status("take", "--for=1h", "--", member, NULL), 0);
    show_expect_below(show_pools[_i].key, member, member);
}
END_TEST

START_TEST(test_show_names_a_member_in_its_cooldown)
{
    ck_assert_int_eq(rlock_status("run", "--any=0-1", "--at-least=1h", "gpu", "true", NULL), 0);
    show_expect_below("gpu", "gpu/0 is in use", "gpu/0");
    char *said = rlock_says(0, "show", "--json", "gpu", NULL);
    ck_assert_str_eq(said, "{\"key\":\"gpu\",\"state\":\"free\"}\n");
    free(said);
}
END_TEST

static bool show_knows_other_hosts(void)
{
    json_t *lock = show_json("show", "gpu");
    bool has_other_hosts = json_is_true(json_object_get(lock, "has_other_hosts"));
    json_decref(lock);
    return has_other_hosts;
}

START_TEST(test_show_leads_to_members_on_other_hosts)
{
    struct rlockd *other = scene_add_host("");
    ck_assert_int_eq(
        rlock_status("--socket", other->socket_path, "take", "--for=1h", "gpu/0", NULL), 0);
    AWAIT(show_knows_other_hosts());
    show_expect_below("gpu", "other hosts might", "gpu/0");
    char longest[512 + 1] = ""; /* no key can be below it */
    memset(longest, 'k', sizeof(longest) - 1);
    char *said = rlock_says(0, "show", longest, NULL);
    ck_assert_msg(!show_says(said, "below"), "%s", said);
    free(said);
    rlockd_free(other);
}
END_TEST

START_TEST(test_show_ignores_released_members_and_similar_keys)
{
    ck_assert_int_eq(rlock_status("run", "gpu/0", "true", NULL), 0);
    client_lock(scene_client(), "gpus/0");
    char *said = rlock_says(0, "show", "gpu", NULL);
    ck_assert_str_eq(said, "key        gpu\nstate      free\n");
    free(said);
}
END_TEST

/* A part of the key would list other keys. */
START_TEST(test_show_advises_no_cut_key)
{
    char key[400] = "";
    memset(key, '\'', sizeof(key) - 1);
    ck_assert_int_eq(rlock_status("take", "--for=1h", "--any=0", key, NULL), 0);
    char *said = rlock_says(0, "show", key, NULL);
    ck_assert_msg(show_says(said, "rlock list --all-hosts KEY/\n"), "%s", said);
    free(said);
}
END_TEST

START_TEST(test_stats_and_ping)
{
    char *said = rlock_says(0, "stats", NULL);
    json_t *json = show_json("stats", NULL);
    ck_assert(show_says(said, "\nclaims_waiting                       1\n"));
    ck_assert_int_eq(member_int(json, "claims_waiting"), 1);
    free(said);
    json_decref(json);
    said = rlock_says(0, "ping", NULL);
    ck_assert_str_eq(said, "pong\n");
    free(said);
    said = rlock_says(0, "ping", "--json", NULL);
    ck_assert_str_eq(said, "\"pong\"\n");
    free(said);
}
END_TEST

static bool show_has_refused_connection(void)
{
    struct client *client = scene_client();
    const json_t *stats = client_call(client, "stats", "{'stall':true}");
    const char *error = json_string_value(json_object_get(stats, "redis_error"));
    bool is_refused = error != NULL && strstr(error, "connection refused") != NULL;
    client_close(client);
    return is_refused;
}

/* Without Redis the daemon still replies, but --redis asks for more. */
START_TEST(test_ping_redis)
{
    char *said = rlock_says(0, "ping", "--redis", NULL);
    ck_assert_str_eq(said, "pong\n");
    free(said);
    redis_server_kill(scene.redis);
    AWAIT(show_has_refused_connection());
    ck_assert_int_eq(rlock_status("ping", NULL), 0);
    said = rlock_says(69, "ping", "--redis", NULL);
    ck_assert(show_says(said,
                        "rlock: the daemon is not connected to Redis: cannot connect to Redis at "
                        "%s (connection refused)\n",
                        redis_server_socket(scene.redis)));
    free(said);
    redis_server_restart(scene.redis);
}
END_TEST

START_TEST(test_force_unlock)
{
    char *said = rlock_says(0, "force-unlock", "disk", NULL);
    ck_assert(show_says(said, "disk: taken from pid %d (", (int)getpid()));
    free(said);
    client_expect_notice(show_holder, "lost");
    said = rlock_says(0, "force-unlock", "--any-type", "tape", NULL);
    ck_assert(show_says(said, "tape: deleted in Redis"));
    ck_assert(!probe_has(scene.probe, "tape"));
    free(said);
    /* Nobody held the lock: the status is the same in both formats. */
    said = rlock_says(1, "force-unlock", "door", NULL);
    ck_assert_str_eq(said, "rlock: nobody holds door\n");
    free(said);
    said = rlock_says(1, "force-unlock", "--json", "door", NULL);
    ck_assert_str_eq(said, "rlock: nobody holds door\n");
    free(said);
    probe_do(scene.probe, "SET tape x PX 60000");
    said = rlock_says(0, "force-unlock", "--json", "--any-type", "tape", NULL);
    ck_assert_str_eq(said, "{\"key\":\"tape\"}\n");
    ck_assert(!probe_has(scene.probe, "tape"));
    free(said);

    probe_do(scene.probe, "HSET tape field value");
    said = rlock_says(1, "force-unlock", "tape", NULL);
    ck_assert(show_says(said, "tape is not a lock, but a hash"));
    free(said);
    said = rlock_says(0, "force-unlock", "--any-type", "tape", NULL);
    ck_assert_str_eq(said, "tape: deleted in Redis\n");
    ck_assert(!probe_has(scene.probe, "tape"));
    free(said);
}
END_TEST

/* The output names the holder, also if there are several, or none any more. */
START_TEST(test_force_unlock_says_from_whom)
{
    struct client *first = scene_client(), *second = scene_client();
    client_call(first, "lock", "{'key':'readers','mode':'shared'}");
    client_call(second, "lock", "{'key':'readers','mode':'shared'}");
    char *said = rlock_says(0, "force-unlock", "readers", NULL);
    ck_assert(show_says(said, "readers: taken from pid %d (", (int)getpid()));
    ck_assert(show_says(said, " and others; the key is free when the last holder has ended, and "));
    ck_assert(show_says(said, " at the latest; --now frees it at once\n"));
    free(said);
    client_expect_notice(first, "lost");

    client_call(first, "lock", "{'key':'resting','at_least_ms':60000}");
    client_call(first, "unlock", "{'key':'resting'}");
    said = rlock_says(0, "force-unlock", "resting", NULL);
    ck_assert_str_eq(said, "resting: free now; ended its cooldown\n");
    ck_assert(!probe_has(scene.probe, "resting"));
    free(said);

    client_call(first, "lock", "{'key':'token','detached':true,'max_hold_ms':60000}");
    said = rlock_says(0, "force-unlock", "--now", "token", NULL);
    ck_assert(show_says(said, "token: taken from a token ("));
    ck_assert(!show_says(said, "; the key is free when"));
    ck_assert(!probe_has(scene.probe, "token"));
    free(said);
}
END_TEST

/* All characters that could move the cursor of a terminal, reverse its text or hide in it. */
#define SHOW_NASTY     \
    "\xc2\x9b"         \
    "\x7f"             \
    "\xd8\x9c"         \
    "\xe2\x80\x8b"     \
    "\xe2\x80\x8f"     \
    "\xe2\x80\xa8"     \
    "\xe2\x80\xae"     \
    "\xe2\x81\xa6"     \
    "\xe2\x81\xa0"     \
    "\xef\xbb\xbf"     \
    "\xf3\xa0\x81\x81" \
    "\xc3\xa4"
#define SHOW_NASTY_ESCAPED                                                                 \
    "\\u009b\\u007f\\u061c\\u200b\\u200f\\u2028\\u202e\\u2066\\u2060\\ufeff\\udb40\\udc41" \
    "\xc3\xa4"

static void show_expect_on_terminal(const char *command, const char *option, const char *operand)
{
    const char *argv[] = {rlock_program(), command, option, operand, NULL};
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    struct command *show = command_start_on_terminal(argv);
    command_expect(show, "\"note\":\"" SHOW_NASTY_ESCAPED "\"");
    ck_assert_int_eq(command_wait(show), 0);
}

START_TEST(test_json_on_a_terminal)
{
    char *said;
    client_call(show_holder, "lock", "{'key':'nasty','note':'%s'}", SHOW_NASTY);
    show_expect_on_terminal("show", "--json", "nasty");
    show_expect_on_terminal("list", "--json", "nasty");
    show_expect_on_terminal("call", "inspect", "{\"key\":\"nasty\"}");
    /* In a file or pipe the characters are printed unchanged. */
    said = rlock_says(0, "show", "--json", "nasty", NULL);
    ck_assert(show_says(said, "\"note\":\"" SHOW_NASTY "\""));
    free(said);
    said = rlock_says(0, "list", "--json", "nasty", NULL);
    ck_assert(show_says(said, "\"note\":\"" SHOW_NASTY "\""));
    free(said);
    said = rlock_says(0, "call", "inspect", "{\"key\":\"nasty\"}", NULL);
    ck_assert(show_says(said, "\"note\":\"" SHOW_NASTY "\""));
    free(said);
    said = rlock_says(0, "list", "nasty", NULL);
    ck_assert(show_says(said, "  ???????????\xc3\xa4\n"));
    free(said);
}
END_TEST

START_TEST(test_call)
{
    char *said = rlock_says(0, "call", "inspect", "{\"key\":\"door\"}", NULL);
    ck_assert_str_eq(said, "{\"key\":\"door\",\"state\":\"free\"}\n");
    free(said);
    said = rlock_says(0, "call", "ping", "--json", NULL); /* it always is */
    ck_assert_str_eq(said, "\"pong\"\n");
    free(said);
    said = rlock_says(1, "call", "try_lock", "{\"key\":\"disk\"}", NULL);
    ck_assert(show_says(said, "rlock: "));
    free(said);
    ck_assert_int_eq(rlock_status("call", "no_such_method", NULL), 64);
    ck_assert_int_eq(rlock_status("call", "-w", "0.05", "lock", "{\"key\":\"disk\"}", NULL), 69);
    ck_assert_int_eq(rlock_status("call", "--wait=5", "ping", NULL), 0);
    ck_assert_int_eq(rlock_status("call", "ping", "[", NULL), 64);
    ck_assert_int_eq(rlock_status("call", NULL), 64);
}
END_TEST

Suite *test_rlock_show_suite(void)
{
    Suite *suite = suite_create("rlock_show");
    TCase *tcase = scene_case(suite, "show", show_open);
    tcase_add_test(tcase, test_list);
    tcase_add_test(tcase, test_list_json);
    tcase_add_test(tcase, test_list_of_many);
    tcase_add_test(tcase, test_all_waiters_count);
    tcase_add_test(tcase, test_what_is_not_utf8);
    tcase_add_test(tcase, test_list_fits_the_terminal);
    tcase_add_test(tcase, test_list_of_a_long_command);
    tcase_add_test(tcase, test_command_that_is_no_text);
    tcase_add_test(tcase, test_command_after_restart);
    tcase_add_test(tcase, test_show);
    tcase_add_test(tcase, test_stats_and_ping);
    tcase_add_test(tcase, test_ping_redis);
    tcase_add_test(tcase, test_force_unlock);
    tcase_add_test(tcase, test_force_unlock_says_from_whom);
    tcase_add_test(tcase, test_json_on_a_terminal);
    tcase_add_test(tcase, test_call);
    tcase = scene_case(suite, "pools", scene_open_still_default);
    tcase_add_loop_test(tcase, test_show_names_a_locked_member, 0,
                        sizeof(show_pools) / sizeof(show_pools[0]));
    tcase_add_test(tcase, test_show_names_a_member_in_its_cooldown);
    tcase_add_test(tcase, test_show_leads_to_members_on_other_hosts);
    tcase_add_test(tcase, test_show_ignores_released_members_and_similar_keys);
    tcase_add_test(tcase, test_show_advises_no_cut_key);
    return suite;
}
