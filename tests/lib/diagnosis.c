/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/lib/diagnosis.h"

#include "tests/lib/command.h"
#include "tests/lib/scene.h"

#include <stdio.h>
#include <sys/stat.h>

enum { DIAGNOSIS_TEXT_CAP = 4096 };

void diagnosis_start_daemon(const char *url, const char *extra)
{
    char text[DIAGNOSIS_TEXT_CAP];
    scene.rlockd = rlockd_prepare_text("");
    /* A lock fails with its first attempt, and a cured daemon is back at once. */
    (void)snprintf(text, sizeof(text),
                   "[listen]\nsocket = %s\n[lock]\nretry_max = 0\n"
                   "[redis]\nurl = %s\nreconnect_max = 50ms\nfailover_pause = 0\n%s",
                   scene.rlockd->socket_path, url, extra);
    rlockd_configure_text(scene.rlockd, text);
    ck_assert_int_eq(chmod(scene.rlockd->conf_path, 0600), 0); /* for a password in the url */
    rlockd_spawn(scene.rlockd, NULL);
    ck_assert(rlockd_await_ready(scene.rlockd));
}

/* Returns the findings, valid until the next call. Fails the test with them after `end_ms`. */
static const json_t *diagnosis_ask(int64_t end_ms)
{
    static json_t *report;
    struct command *doctor = rlock_start("doctor", "--json", NULL);
    command_expect_end(doctor);
    json_decref(report);
    report = json_loads(doctor->said, 0, NULL);
    ck_assert_msg(report != NULL && await_now_ms() < end_ms, "%.3000s", doctor->said);
    (void)command_wait(doctor);
    return json_object_get(report, "findings");
}

static const char *diagnosis_join(const json_t *lines)
{
    static char text[DIAGNOSIS_TEXT_CAP];
    size_t len = 0;
    text[0] = '\0';
    for (size_t i = 0; i < json_array_size(lines); i++) {
        len += (size_t)snprintf(text + len, sizeof(text) - len, "%s\n",
                                json_string_value(json_array_get(lines, i)));
        ck_assert_uint_lt(len, sizeof(text));
    }
    return text;
}

const char *diagnosis_await(const char *id, const char *text)
{
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    for (;;) {
        const json_t *findings = diagnosis_ask(end_ms);
        for (size_t i = 0; i < json_array_size(findings); i++) {
            const json_t *finding = json_array_get(findings, i);
            if (member_is(finding, "id", id) &&
                strstr(member_text(finding, "message"), text) != NULL) {
                return diagnosis_join(json_object_get(finding, "remedy"));
            }
        }
    }
}

void diagnosis_await_cure(void)
{
    int64_t end_ms = await_now_ms() + AWAIT_MS_MAX;
    for (bool has_problem = true; has_problem;) {
        const json_t *findings = diagnosis_ask(end_ms);
        has_problem = false;
        for (size_t i = 0; i < json_array_size(findings); i++) {
            const json_t *finding = json_array_get(findings, i);
            has_problem |= member_is(finding, "severity", "problem") &&
                           !member_is(finding, "id", "no_other_host");
        }
    }
}

void diagnosis_type(const char *remedy, const char *output)
{
    char script[DIAGNOSIS_TEXT_CAP];
    (void)snprintf(script, sizeof(script),
                   "sudo() { unset RLOCK_SOCKET; \"$@\"; }; rlock() { \"$0\" \"$@\"; }; %.*s",
                   (int)strcspn(remedy, "\n"), remedy);
    const char *const argv[] = {"sh", "-c", script, rlock_program(), NULL};
    struct command *shell = command_start(argv);
    command_expect_end(shell);
    ck_assert_msg(shell->said != NULL && strcmp(shell->said, output) == 0, "%s: %s", remedy,
                  shell->said);
    ck_assert_int_eq(command_wait(shell), 0);
}
