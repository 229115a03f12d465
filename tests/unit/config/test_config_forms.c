/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests that a configuration means the same however it was saved or typed. It compares the
 * output of --show-config, and that output is a configuration with the same meaning.
 */

#include "daemon/base/log.h"
#include "daemon/config/config.h"
#include "tests/lib/scratch.h"
#include "tests/lib/some_url.h"

#include <check.h>
#include <grp.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_config_forms_suite(void);

enum { FORMS_CAP = 8192, FORMS_ROUNDS = 20 };

static char own_group[64]; /* a daemon can use no other group, except as root */

/* Each option, with a value that is not the default. */
static const struct form_line {
    const char *key, *value;
} lines[] = {
    {"[listen]", NULL},
    {"socket", "/tmp/a b/rlockd.sock"},
    {"mode", "0600"},
    {"group", own_group},
    {"backlog", "17"},
    {"[redis]", NULL},
    {"mode", "sentinel"},
    {"url", "rediss://a.example,b.example:7,[::1]/3"},
    {"username", "j\u00fcrgen"},
    {"password_file", "/run/credentials/x/redis-password"},
    {"timeout", "2s"},
    {"connect_timeout", "3s"},
    {"reconnect_min", "70ms"},
    {"reconnect_max", "1h"},
    {"strict", "yes"},
    {"failover_pause", "45s"},
    {"replicas", "all"},
    {"replica_timeout", "250ms"},
    {"[sentinel]", NULL},
    {"master", "my#master;1"},
    {"username", "it's"},
    {"password_file", "/run/credentials/x/sentinel-password"},
    {"[tls]", NULL},
    {"ca_file", "/run/credentials/x/ca"},
    {"ca_path", "/run/credentials/x/cas"},
    {"cert_file", "/run/credentials/x/cert"},
    {"key_file", "/run/credentials/x/key"},
    {"server_name", "redis.example"},
    {"ciphers", "HIGH:!aNULL"},
    {"ciphersuites", "TLS_AES_128_GCM_SHA256"},
    {"min_version", "1.3"},
    {"[lease]", NULL},
    {"ttl", "10s"},
    {"renew_fraction", "4"},
    {"drift", "0.25%"},
    {"prefix", "app=1:\u00fc:"},
    {"linger", "0"},
    {"describe", "yes"},
    {"[lock]", NULL},
    {"wait", "forever"},
    {"retry_interval", "1s"},
    {"retry_max", "3"},
    {"max_hold", "2h"},
    {"[limits]", NULL},
    {"connections", "11"},
    {"connections_per_user", "12"},
    {"held_per_connection", "13"},
    {"waiting_per_connection", "14"},
    {"locks_per_user", "15"},
    {"attempts_per_user", "16"},
    {"line", "32k"},
    {"output_buffer", "1g"},
    {"memory_per_user", "2m"},
    {"[session]", NULL},
    {"grace_max", "0"},
    {"journal", "none"},
    {"[acl]", NULL},
    {"allow", "root web/* it's #1 max_ttl=1m max_locks=9"},
    {"allow", "* scratch/*"},
    {"admin", "@root 4294967"},
    {"[log]", NULL},
    {"level", "debug"},
    {"target", "journal"},
    {"[metrics]", NULL},
    {"listen", "[::1]:9477"},
};

enum { N_LINES = sizeof(lines) / sizeof(lines[0]) };

/* What --show-config prints for the bytes, without its comments; or the error. The caller frees. */
static char *understand(const char *bytes, size_t len)
{
    char path[SCRATCH_PATH_CAP], error[CONFIG_ERROR_CAP], *shown;
    size_t shown_len;
    FILE *file = fopen(scratch_path(path, "conf"), "we");
    ck_assert_uint_eq(fwrite(bytes, 1, len, file), len);
    fclose(file);
    FILE *out = open_memstream(&shown, &shown_len);
    int r = config_test(path, out, error);
    fclose(out);
    if (r != 0) {
        free(shown);
        return strdup(error);
    }
    char *to = shown;
    for (const char *at = shown; *at != '\0'; at++) {
        at += strncmp(at, " ; ", 3) == 0 ? strcspn(at, "\n") : 0;
        *to++ = *at;
    }
    *to = '\0';
    return shown;
}

/* --- any mixture of forms --------------------------------------------------------------------- */

static uint32_t dice;

/* A small generator of our own, so that a failing seed fails everywhere. */
static const char *any(const char *const *words, uint32_t n)
{
    dice = dice * 1664525 + 1013904223;
    return words[(dice >> 8) % n];
}
#define ANY(...)                            \
    any((const char *const[]){__VA_ARGS__}, \
        sizeof((const char *const[]){__VA_ARGS__}) / sizeof(const char *))

static void print_key(const char *key, FILE *out)
{
    bool is_loud = *ANY("", "", "loud") != '\0';
    for (; *key != '\0'; key++) {
        fputc(is_loud && *key >= 'a' && *key <= 'z' ? *key - 'a' + 'A' : *key, out);
    }
}

static void print_line(const struct form_line *line, const char *end, FILE *out)
{
    const char *comments[] = {"", "", " ; why", "\t# why", "  #why; = [not]", " ;\u00a0\xe9"};
    bool is_prefix = strcmp(line->key, "prefix") == 0;
    fputs(ANY("", "", "  ", "\t"), out);
    print_key(line->key, out);
    if (line->value != NULL) {
        const char *quote =
            is_prefix || strchr(line->value, '\'') != NULL ? "" : ANY("", "\"", "'");
        fprintf(out, "%s%s%s%s", ANY(" = ", "=", ": ", "\t=  "), quote, line->value, quote);
    }
    fprintf(out, "%s%s%s", is_prefix ? ANY("", " ; why") : any(comments, 6), ANY("", " ", "\t"),
            end);
    fputs(*ANY("", "", "more") != '\0' ? ANY("#", "; timeout = 1m", "  ") : "", out);
    fputs(end, out);
}

START_TEST(a_file_means_the_same_in_every_form)
{
    char plain[FORMS_CAP], *text;
    size_t len = 0;
    for (size_t i = 0; i < N_LINES; i++) {
        len += (size_t)snprintf(plain + len, sizeof(plain) - len, "%s%s%s\n", lines[i].key,
                                lines[i].value != NULL ? " = " : "",
                                lines[i].value != NULL ? lines[i].value : "");
    }
    char *wanted = understand(plain, len);
    ck_assert_msg(strstr(wanted, "\ndrift = 0.25%") != NULL, "%s", wanted);
    dice = (uint32_t)_i;
    for (int round = 0; round < FORMS_ROUNDS; round++) {
        FILE *out = open_memstream(&text, &len);
        const char *end = ANY("\n", "\r\n", "\r");
        fputs(ANY("", "\xef\xbb\xbf"), out);
        for (size_t i = 0; i < N_LINES; i++) {
            print_line(&lines[i], end, out);
        }
        fclose(out);
        char *understood = understand(text, len);
        ck_assert_msg(strcmp(understood, wanted) == 0, "%s\n--- means ---\n%s\n--- and not ---\n%s",
                      text, understood, wanted);
        free(understood);
        free(text);
    }
    /* The output of --show-config has the same meaning, too. */
    char *again = understand(wanted, strlen(wanted));
    ck_assert_str_eq(again, wanted);
    free(again);
    free(wanted);
}
END_TEST

/* --- what is shown ---------------------------------------------------------------------------- */

/* Replaces the file's path by PATH, and several blanks by one. The caller frees the result. */
static char *show(const char *text)
{
    char path[SCRATCH_PATH_CAP], error[CONFIG_ERROR_CAP], *shown;
    size_t len;
    FILE *file = fopen(scratch_path(path, "conf"), "we");
    fputs(text, file);
    ck_assert_int_eq(fchmod(fileno(file), 0600), 0);
    fclose(file);
    some_url_add(path, text);
    FILE *out = open_memstream(&shown, &len);
    int r = config_test(path, out, error);
    fclose(out);
    ck_assert_msg(r == 0, "%s", error);
    char *to = shown;
    for (const char *at = shown; *at != '\0'; at++) {
        if (strncmp(at, path, strlen(path)) == 0) {
            to = stpcpy(to, "PATH");
            at += strlen(path) - 1;
        } else if (at[0] != ' ' || at[1] != ' ') {
            *to++ = *at;
        }
    }
    *to = '\0';
    return shown;
}

static const struct source_row {
    const char *text, *line;
} sources[] = {
    {"", "timeout = 1s ; default; reload"},
    {"", "line = 64k ; default; reload, for new clients"},
    {"[redis]\nurl = redis://:s3cret@h/1\n", "url = redis://h/1 ; PATH:2; restart"},
    {"[redis]\nurl = redis://:s3cret@h/1\n",
     "username = none ; default; reload, for new connections to Redis"},
    {"[redis]\nurl = redis://bob:s3cret@h/1\n",
     "username = bob ; PATH:2; reload, for new connections to Redis"},
    {"[acl]\nallow =\nallow = root a\nallow = * b*\n", "allow = root a ; PATH:3; reload"},
    {"[acl]\nallow =\nallow = root a\nallow = * b*\n", "allow = * b* ; PATH:4; reload"},
    {"[acl]\nallow = root a\nallow =\n", "allow = root a ; PATH:2; reload"},
    {"[listen]\nsocket = /x/y\n", "socket = /x/y ; PATH:2; restart"},
    {"[listen]\nsocket = /x/y\n", "journal = /x/y.journal ; listen.socket; restart"},
    {"", "target = journal ; environment: JOURNAL_STREAM; reload"},
};

START_TEST(a_value_is_shown_with_its_source)
{
    log_setup(LOG_LEVEL_ERROR, false); /* hides the warning about an empty rule */
    char stream[64];
    struct stat st;
    ck_assert_int_eq(fstat(STDERR_FILENO, &st), 0);
    snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t)st.st_dev, (uintmax_t)st.st_ino);
    setenv("JOURNAL_STREAM", stream, 1);
    char *shown = show(sources[_i].text);
    unsetenv("JOURNAL_STREAM");
    const char *line = strstr(shown, sources[_i].line);
    ck_assert_msg(line != NULL && line[-1] == '\n' && line[strlen(sources[_i].line)] == '\n',
                  "%s is not in\n%s", sources[_i].line, shown);
    ck_assert_ptr_null(strstr(shown, "s3cret"));
    free(shown);
}
END_TEST

START_TEST(every_option_is_shown)
{
    char *shown = show("");
#define OPTION(section, key, ...) ck_assert_ptr_nonnull(strstr(shown, "\n" #key " ="));
#include "daemon/config/options.def"
#undef OPTION
    free(shown);
}
END_TEST

Suite *test_config_forms_suite(void)
{
    snprintf(own_group, sizeof(own_group), "%s", getgrgid(getgid())->gr_name);
    Suite *suite = suite_create("config_forms");
    TCase *tcase = tcase_create("config_forms");
    tcase_add_loop_test(tcase, a_file_means_the_same_in_every_form, 0, 5);
    tcase_add_loop_test(tcase, a_value_is_shown_with_its_source, 0,
                        sizeof(sources) / sizeof(sources[0]));
    tcase_add_test(tcase, every_option_is_shown);
    suite_add_tcase(suite, tcase);
    return suite;
}
