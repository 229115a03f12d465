/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that scripts use only the keys that their callers declare, also during a recovery. Some
 * servers that speak Redis's protocol reject other keys. Redis does not, so the test reads MONITOR.
 */

#include "tests/lib/fixtures/fleet.h"

#include <hiredis/hiredis.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

Suite *test_declared_keys_suite(void);

enum { WORDS_MAX = 16 };

/* The first words of a line of MONITOR, as it quotes them. */
struct command {
    redisReply *line;
    bool is_from_script;
    const char *words[WORDS_MAX];
    int n_words;
};

/* A line is: TIME [DATABASE CLIENT] "WORD" "WORD" ... */
static struct command read_command(struct redisContext *monitor)
{
    struct command command = {0};
    ck_assert_int_eq(redisGetReply(monitor, (void **)&command.line), REDIS_OK);
    char *at = strstr(command.line->str, "] \"");
    ck_assert_ptr_nonnull(at);
    command.is_from_script = strncmp(at - 4, " lua", 4) == 0;
    while (command.n_words < WORDS_MAX && (at = strchr(at, '"')) != NULL) {
        command.words[command.n_words++] = ++at;
        while (*at != '"') {
            at += *at == '\\' ? 2 : 1;
        }
        *at++ = '\0';
    }
    return command;
}

static bool has_key(const struct command *command)
{
    static const char *const without_key[] = {"INFO", "TIME", "PUBLISH", "PUBSUB"};
    for (size_t i = 0; i < sizeof(without_key) / sizeof(without_key[0]); i++) {
        if (strcasecmp(command->words[0], without_key[i]) == 0) {
            return false;
        }
    }
    return true;
}

/* `call` is: EVAL SCRIPT N_KEYS KEY... ARGUMENT... */
static bool is_declared(const struct command *call, const char *key)
{
    ck_assert_int_ge(call->n_words, 3);
    long n_keys = strtol(call->words[2], NULL, 10);
    for (int i = 3; i < 3 + n_keys && i < call->n_words; i++) {
        if (strcmp(call->words[i], key) == 0) {
            return true;
        }
    }
    return false;
}

/* Checks all commands up to the next ECHO. Returns how many of them had a key. */
static int check_scripts(struct redisContext *monitor)
{
    struct command call = read_command(monitor);
    int n_checked = 0;
    while (strcasecmp(call.words[0], "ECHO") != 0) {
        struct command next = read_command(monitor);
        if (!next.is_from_script) {
            freeReplyObject(call.line);
            call = next;
            continue;
        }
        if (has_key(&next)) {
            ck_assert_msg(is_declared(&call, next.words[1]), "%s of the undeclared key %s",
                          next.words[0], next.words[1]);
            n_checked++;
        }
        freeReplyObject(next.line);
    }
    freeReplyObject(call.line);
    return n_checked;
}

START_TEST(test_a_recovery_declares_its_keys)
{
    struct host *holder = fleet_add_host(""), *rival = fleet_add_host("");
    (void)client_lock(holder->client, "exclusive");
    client_call(holder->client, "lock", "{'key':'shared','mode':'shared'}");
    client_call(holder->client, "lock", "{'key':'job','at_least_ms':3600000}");
    client_call(holder->client, "unlock", "{'key':'job'}");
    struct redisContext *monitor = probe_open(redis_server_socket(fleet.master));
    probe_do(monitor, "MONITOR");

    probe_do(fleet.probe, "FLUSHALL");
    AWAIT(probe_do(fleet.probe, "EXISTS exclusive shared job") == 3);
    host_await_open(rival, 0);
    probe_do(fleet.probe, "ECHO end");
    ck_assert_int_gt(check_scripts(monitor), 0);
    probe_close(monitor);
}
END_TEST

Suite *test_declared_keys_suite(void)
{
    Suite *suite = suite_create("declared keys");
    tcase_add_test(fleet_case(suite, "declared keys", fleet_open),
                   test_a_recovery_declares_its_keys);
    return suite;
}
