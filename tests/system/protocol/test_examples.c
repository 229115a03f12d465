/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Replays the dialogues of proto/examples/, so that the protocol's description always matches the
 * daemon. A file reads
 *
 *     # a comment; blank lines are skipped
 *     > {"jsonrpc":"2.0", ...}     the client sends this line
 *     < {"jsonrpc":"2.0", ...}     and this is the daemon's next message
 *     <                            the daemon closes the connection
 *     @2                           from here on connection 2 (the first is 1)
 *
 * tests/lib/match.h says what may stand in an expected message. The dialogues leave out `renewed`,
 * which can come at any time while a lock is held.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/match.h"

#include <glob.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>

Suite *test_examples_suite(void);

enum { EXAMPLES_CONNECTIONS = 9 };

#ifndef EXAMPLES_DIR
#define EXAMPLES_DIR "proto/examples"
#endif

static bool example_is_renewal(const json_t *message)
{
    const char *method = json_string_value(json_object_get(message, "method"));
    return method != NULL && strcmp(method, "renewed") == 0;
}

static void example_expect(struct client *client, const char *text, const char *where)
{
    json_error_t error;
    json_t *expected = json_loads(text, JSON_DECODE_ANY, &error);
    json_t *got;
    ck_assert_msg(expected != NULL, "%s is not JSON: %s", where, error.text);
    do {
        got = client_message(client);
    } while (example_is_renewal(got));
    ck_assert_msg(match_json(expected, got, MATCH_ALL), "%s: expected %s, got %s", where, text,
                  json_dumps(got, JSON_COMPACT | JSON_ENCODE_ANY));
    json_decref(expected);
}

static bool example_is_read(const struct client *client)
{
    int n_unread;
    ck_assert_int_eq(ioctl(client_fd(client), SIOCOUTQ, &n_unread), 0);
    return n_unread == 0;
}

static void example_replay(const char *path)
{
    struct client *clients[EXAMPLES_CONNECTIONS + 1] = {NULL};
    FILE *file = fopen(path, "re");
    char *line = NULL, where[512];
    size_t cap = 0;
    int at = 1, number = 0;
    ck_assert_ptr_nonnull(file);
    while (getline(&line, &cap, file) >= 0) {
        line[strcspn(line, "\n")] = '\0';
        snprintf(where, sizeof(where), "%s:%d", path, ++number);
        if (line[0] == '@') {
            /* The next connection's requests must not overtake those of this one. */
            AWAIT(clients[at] == NULL || example_is_read(clients[at]));
            at = atoi(line + 1);
            ck_assert_msg(at >= 1 && at <= EXAMPLES_CONNECTIONS, "%s: no such connection", where);
        }
        clients[at] = clients[at] ? clients[at] : scene_client();
        if (line[0] == '>') {
            const char *text = line + 1 + strspn(line + 1, " ");
            client_send_bytes(clients[at], text, strlen(text));
            client_send_bytes(clients[at], "\n", 1);
        } else if (strcmp(line, "<") == 0) {
            client_expect_end(clients[at]);
            client_close(clients[at]);
            clients[at] = NULL;
        } else if (line[0] == '<') {
            example_expect(clients[at], line + 1, where);
        } else {
            ck_assert_msg(!line[0] || strchr("@#", line[0]), "%s: what is this?", where);
        }
    }
    for (int i = 1; i <= EXAMPLES_CONNECTIONS; i++) {
        if (clients[i]) {
            client_expect_nothing(clients[i]);
        }
    }
    free(line);
    fclose(file);
}

static glob_t examples;

START_TEST(test_example)
{
    example_replay(examples.gl_pathv[_i]);
}
END_TEST

START_TEST(test_there_are_examples)
{
    ck_assert_uint_gt(examples.gl_pathc, 0);
}
END_TEST

Suite *test_examples_suite(void)
{
    Suite *suite = suite_create("system: examples");
    TCase *tcase = scene_case(suite, "examples", scene_open_default);
    (void)glob(EXAMPLES_DIR "/*.jsonl", 0, NULL, &examples); /* none: the first test says so */
    tcase_add_test(tcase, test_there_are_examples);
    tcase_add_loop_test(tcase, test_example, 0, (int)examples.gl_pathc);
    return suite;
}
