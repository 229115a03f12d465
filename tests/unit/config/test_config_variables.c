/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the environment variables that override options: their values as people and tools set them,
 * how they combine with the files, and unknown names.
 */

#include "daemon/config/config.h"
#include "daemon/config/environment.h"
#include "daemon/config/reading.h"
#include "tests/lib/scratch.h"
#include "tests/lib/some_url.h"

#include <check.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_config_variables_suite(void);

#define N_OF(table) ((int)(sizeof(table) / sizeof((table)[0])))

enum { TEXT_CAP = 16384, VARIABLES_MAX = 3 };

/* The result of the last call of show(). In `shown`, single spaces separate the words. */
static char shown[TEXT_CAP], errors[CONFIG_ERROR_CAP], warnings[TEXT_CAP];

static void write_file(const char *path, const char *text, mode_t mode)
{
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    fputs(text, file);
    ck_assert_int_eq(fchmod(fileno(file), mode), 0);
    fclose(file);
}

static void setup(void)
{
    ck_assert_int_eq(chdir(scratch_dir()), 0);
    ck_assert_int_eq(mkdir("conf.d", 0700), 0);
    write_file("password", "s3cret-of-file\n", 0600);
}

static void squeeze_spaces(char *text)
{
    char *to = text;
    for (const char *from = text; *from != '\0'; from++) {
        if (from[0] != ' ' || from[1] != ' ') {
            *to++ = *from;
        }
    }
    *to = '\0';
}

/* Does what `rlockd -c conf --show-config` does. Returns whether the configuration is accepted. */
static bool show(const char *file)
{
    write_file("conf", file, 0600);
    some_url_add("conf", file);
    int log_fd = memfd_create("log", MFD_CLOEXEC), stderr_fd = dup(STDERR_FILENO);
    shown[0] = errors[0] = '\0';
    FILE *out = fmemopen(shown, sizeof(shown), "w");
    ck_assert_int_ge(dup2(log_fd, STDERR_FILENO), 0);
    int r = config_test("conf", out, errors);
    ck_assert_int_ge(dup2(stderr_fd, STDERR_FILENO), 0);
    fclose(out);
    squeeze_spaces(shown);

    ssize_t len = pread(log_fd, warnings, sizeof(warnings) - 1, 0);
    ck_assert_int_ge(len, 0);
    warnings[len] = '\0';
    close(log_fd);
    close(stderr_fd);
    ck_assert_ptr_null(strstr(shown, "s3cret"));
    ck_assert_ptr_null(strstr(errors, "s3cret"));
    ck_assert_ptr_null(strstr(warnings, "s3cret"));
    return r == 0;
}

static void assert_contains(const char *text, const char *part)
{
    ck_assert_msg(strstr(text, part) != NULL, "\"%s\" is not in: %.3000s", part, text);
}

static void set_all(const char *const variables[VARIABLES_MAX])
{
    for (size_t i = 0; i < VARIABLES_MAX && variables[i] != NULL; i++) {
        ck_assert_int_eq(putenv((char *)variables[i]), 0);
    }
}

/* --- every option ----------------------------------------------------------------------------- */

START_TEST(every_option_has_a_variable)
{
    for (size_t i = 0; i < N_OPTIONS; i++) {
        const char *name = environment_name(i);
        char expected[256];
        setenv(name, i == OPTION_IS_redis_url ? SOME_URL : config_options[i].normal, 1);
        ck_assert_msg(show(""), "%s", errors);
        snprintf(expected, sizeof(expected), "; environment: %s; restart\n", name);
        assert_contains(shown, expected);

        setenv(name, "\x01", 1);
        ck_assert(!show(""));
        snprintf(expected, sizeof(expected), "%s: [%s] %s: ", name, config_options[i].section,
                 config_options[i].key);
        assert_contains(errors, expected);
        unsetenv(name);
    }
}
END_TEST

START_TEST(variable_overrides_drop_in)
{
    write_file("conf.d/z.conf", "[lease]\nttl = 2s\nprefix = z:\n", 0600);
    setenv("RLOCKD_LEASE_TTL", "3s", 1);
    ck_assert(show("[lease]\nttl = 1s\n"));
    assert_contains(shown, "\nttl = 3s ; environment: RLOCKD_LEASE_TTL;");
    assert_contains(shown, "\nprefix = z: ; conf.d/z.conf:3;");
    ck_assert_str_eq(warnings, "");
}
END_TEST

/* --- values, and how they combine with a file ------------------------------------------------- */

static const struct accepted {
    const char *file, *variables[VARIABLES_MAX];
    const char *shown, *warning;
} accepted[] = {
    {"", {"RLOCKD_LEASE_PREFIX=a:\n"}, "\nprefix = a: ;", NULL},
    {"", {"RLOCKD_LEASE_PREFIX= \ta:\r\n\r\n"}, "\nprefix = a: ;", NULL},
    {"", {"RLOCKD_LEASE_PREFIX=\"a:\""}, "\nprefix = a: ;", NULL},
    {"", {"RLOCKD_LEASE_PREFIX='a:'\r"}, "\nprefix = a: ;", NULL},
    {"", {"RLOCKD_LEASE_PREFIX=a#b;c=d"}, "\nprefix = a#b;c=d ;", NULL},
    {"", {"RLOCKD_LEASE_PREFIX="}, "\nprefix = ; environment", NULL},
    {"[lease]\nprefix = a:\n",
     {"RLOCKD_LEASE_PREFIX="},
     "\nprefix = ; environment",
     "RLOCKD_LEASE_PREFIX: [lease] prefix: is empty, and overrides the value in conf:2"},
    {"",
     {"RLOCKD_LEASE_PREFIX=$(STAGE):"},
     "\nprefix = $(STAGE): ;",
     "RLOCKD_LEASE_PREFIX: [lease] prefix: seems to contain a variable"},
    {"", {"RLOCKD_REDIS_URL=redis://:s3cret#;@h/1\n"}, "\nurl = redis://h/1 ; environment", NULL},
    {"", {"RLOCKD_REDIS_PASSWORD_FILE=password"}, "\npassword_file = password ;", NULL},
    {"[redis]\nurl = redis://a/1\n", {"RLOCKD_REDIS_URL=redis://b"}, "\nurl = redis://b ;", NULL},
    {"", {"RLOCKD_LISTEN_SOCKET=/s"}, "\njournal = /s.journal ; listen.socket;", NULL},
    {"[session]\njournal = /j\n", {"RLOCKD_LISTEN_SOCKET=/s"}, "\njournal = /j ; conf:2;", NULL},
    {"[listen]\nsocket = /s\n", {"RLOCKD_SESSION_JOURNAL=none"}, "\njournal = none ;", NULL},
    {"[redis]\nurl = redis://a,b\n", {"RLOCKD_REDIS_MODE=cluster"}, "\nmode = cluster ;", NULL},
    {"[acl]\nallow = 0 a\nallow = 0 b\n",
     {"RLOCKD_ACL_ALLOW=* c/*\r\n\n  * d max_ttl=1s\n"},
     "[acl]\nallow = * c/* ; environment: RLOCKD_ACL_ALLOW; restart\n"
     "allow = * d max_ttl=1s ; environment: RLOCKD_ACL_ALLOW; restart\nadmin",
     NULL},
    {"[acl]\nallow = * a\n",
     {"RLOCKD_ACL_ALLOW= \n"},
     "\nallow = * a ; conf:2;",
     "RLOCKD_ACL_ALLOW: [acl] allow: is empty, so it adds no rule: the other rules still apply"},
    {"", {"RLOCKD_ACL_ALLOW=* a,b"}, "\nallow = * a,b ;", "RLOCKD_ACL_ALLOW: [acl] allow: \"a,b\""},
};

START_TEST(value_is_accepted)
{
    const struct accepted *row = &accepted[_i];
    set_all(row->variables);
    ck_assert_msg(show(row->file), "%s", errors);
    assert_contains(shown, row->shown);
    if (row->warning != NULL) {
        assert_contains(warnings, row->warning);
    } else {
        ck_assert_str_eq(warnings, "");
    }

    /* Without the variables, the output is a file with the same values. */
    ck_assert_int_eq(clearenv(), 0);
    char *file = strdup(shown);
    char *value = strndup(row->shown, (size_t)(strstr(row->shown, " ;") + 2 - row->shown));
    ck_assert_msg(show(file), "%s", errors);
    assert_contains(shown, value);
    free(value);
    free(file);
}
END_TEST

static const struct refused {
    const char *file, *variables[VARIABLES_MAX], *error;
} refused[] = {
    {"", {"RLOCKD_REDIS_URL="}, "RLOCKD_REDIS_URL: [redis] url: is empty, but must name the Redis"},
    {"", {"RLOCKD_LEASE_TTL=\n"}, "RLOCKD_LEASE_TTL: [lease] ttl: is empty, but must be a dur"},
    {"", {"RLOCKD_LEASE_TTL=30"}, "RLOCKD_LEASE_TTL: [lease] ttl: must be a duration from 100ms"},
    {"", {"RLOCKD_LEASE_PREFIX=a: # ours"}, "prefix: must not contain a comment"},
    {"", {"RLOCKD_LEASE_PREFIX=\"a:\" ; ours"}, "prefix: must not contain a comment"},
    {"", {"RLOCKD_LEASE_PREFIX=\"#a\""}, "prefix: must not contain a comment"},
    {"", {"RLOCKD_LEASE_PREFIX=\"a:"}, "prefix: must have plain quotes around the whole value"},
    {"", {"RLOCKD_LEASE_PREFIX=a\n[log]"}, "prefix: must not contain a line break"},
    {"", {"RLOCKD_LEASE_PREFIX=a\u00a0"}, "prefix: contains a no-break space"},
    {"", {"RLOCKD_LEASE_PREFIX=\xff"}, "prefix: contains text that is not UTF-8"},
    {"", {"RLOCKD_LEASE_PREFIX=rlockd:"}, "RLOCKD_LEASE_PREFIX: [lease] prefix: must not begin"},
    {"", {"RLOCKD_REDIS_URL=redis://:s3cret/@h"}, "RLOCKD_REDIS_URL: [redis] url: must"},
    {"", {"RLOCKD_REDIS_URL=s3cret"}, "RLOCKD_REDIS_URL: [redis] url: must"},
    {"", {"RLOCKD_REDIS_URL=redis://bob@h"}, "RLOCKD_REDIS_URL: [redis] username: requires a"},
    {"", {"RLOCKD_REDIS_PASSWORD_FILE=s3cret"}, "_FILE: [redis] password_file: must name a file"},
    {"[redis]\nreconnect_min = 1s\n",
     {"RLOCKD_REDIS_RECONNECT_MAX=10ms"},
     "RLOCKD_REDIS_RECONNECT_MAX: [redis] reconnect_min: must be at most"},
    {"[redis]\nurl = rediss://h\n[tls]\nserver_name = n\n",
     {"RLOCKD_REDIS_URL=redis://h"},
     "RLOCKD_REDIS_URL: [tls] server_name: needs a [redis] url that begins with rediss://"},
    {"[redis]\nurl = redis://h/1\n",
     {"RLOCKD_REDIS_MODE=cluster"},
     "RLOCKD_REDIS_MODE: [redis] url: a cluster has only database 0"},
    {"[lease]\nttl = x\n", {"RLOCKD_LEASE_TTL=1s"}, "conf:2: [lease] ttl: must be"},
};

START_TEST(value_is_refused)
{
    set_all(refused[_i].variables);
    ck_assert(!show(refused[_i].file));
    assert_contains(errors, refused[_i].error);
}
END_TEST

#define LOGIN_OF_FILE "[redis]\nusername = ann\npassword_file = password\n"

static const struct login {
    const char *file, *variables[VARIABLES_MAX];
    const char *username, *password, *password_file;
} logins[] = {
    {"", {"RLOCKD_REDIS_URL=redis://bob:p@h"}, "bob", "p", NULL},
    {LOGIN_OF_FILE, {"RLOCKD_REDIS_URL=redis://h"}, "ann", "s3cret-of-file", "password"},
    {LOGIN_OF_FILE, {"RLOCKD_REDIS_URL=redis://bob:p@h"}, "bob", "p", NULL},
    {LOGIN_OF_FILE, {"RLOCKD_REDIS_URL=redis://:p@h"}, "ann", "p", NULL},
    {"[redis]\npassword_file = missing\n", {"RLOCKD_REDIS_URL=redis://:p@h"}, NULL, "p", NULL},
    {"",
     {"RLOCKD_REDIS_URL=redis://bob:p@h", "RLOCKD_REDIS_USERNAME=ann",
      "RLOCKD_REDIS_PASSWORD_FILE=password"},
     "ann",
     "s3cret-of-file",
     "password"},
};

START_TEST(login_comes_from_the_last_source)
{
    const struct login *row = &logins[_i];
    struct config *config;
    set_all(row->variables);
    write_file("conf", row->file, 0644);
    write_file("RLOCKD_REDIS_URL", "", 0644); /* the name of a variable is no path */
    ck_assert_msg(config_load(&config, "conf", errors) == 0, "%s", errors);
    ck_assert_pstr_eq(config->redis.username, row->username);
    ck_assert_pstr_eq(config->redis.password, row->password);
    ck_assert_pstr_eq(config->redis.password_file, row->password_file);
    config_free(config);
}
END_TEST

/* --- unknown names ---------------------------------------------------------------------------- */

START_TEST(foreign_names_are_ignored_in_silence)
{
    static const char *const services[] = {"RLOCKD", "RLOCKD_REDIS", "RLOCKD_METRICS",
                                           "RLOCK_REDIS", "RLOCKD_REDIS_SENTINEL"};
    static const char *const invented[][2] = {
        {"SERVICE_HOST", "10.0.0.1"},
        {"SERVICE_PORT", "6379"},
        {"SERVICE_PORT_LISTEN", "6379"},
        {"PORT", "tcp://10.0.0.1:6379"},
        {"PORT_6379_TCP", "tcp://10.0.0.1:6379"},
        {"PORT_6379_TCP_PROTO", "tcp"},
        {"PORT_6379_TCP_PORT", "6379"},
        {"PORT_6379_TCP_ADDR", "10.0.0.1"},
    };
    for (int i = 0; i < N_OF(services); i++) {
        for (int j = 0; j < N_OF(invented); j++) {
            char name[128];
            snprintf(name, sizeof(name), "%s_%s", services[i], invented[j][0]);
            setenv(name, invented[j][1], 1);
        }
    }
    setenv("RLOCKD_VERSION", "1", 1);
    setenv("RLOCKD_", "1", 1);
    setenv("RLOCK_SOCKET", "/s", 1);
    ck_assert(show(""));
    ck_assert_str_eq(warnings, "");
    ck_assert_ptr_null(strstr(shown, "RLOCKD_"));
}
END_TEST

static const char *const near_misses[][2] = {
    {"RLOCKD_LEASE_PERFIX=s3cret", "RLOCKD_LEASE_PERFIX: is ignored, because it names no option"},
    {"RLOCKD_LAESE_PREFIX=s3cret", "RLOCKD_LAESE_PREFIX: is ignored"},
    {"RLOCKD_LEASE__PREFIX=s3cret", "RLOCKD_LEASE__PREFIX: is ignored"},
    {"RLOCKD_LEASE_PREFIX =s3cret", "RLOCKD_LEASE_PREFIX: is ignored"},
    {"rlockd_lease_prefix=s3cret", "rlockd_lease_prefix: is ignored"},
    {"RLOCKD_URL=s3cret", "RLOCKD_URL: is ignored"},
    {"RLOCKD_REDIS_PORT=6380", "RLOCKD_REDIS_PORT: is ignored"},
    {"RLOCKD_REDIS_PASSWORD=s3cret", "put the password into RLOCKD_REDIS_URL"},
    {"RLOCKD_REDIS_URL:redis://:s3cret@h?db=1", "RLOCKD_REDIS_URL: is ignored"},
    {"RLOCK_REDIS_URL=s3cret", "RLOCK_REDIS_URL: is ignored: did you mean RLOCKD_REDIS_URL?"},
};

START_TEST(near_miss_gets_a_warning)
{
    ck_assert_int_eq(putenv((char *)near_misses[_i][0]), 0);
    ck_assert(show(""));
    assert_contains(warnings, near_misses[_i][1]);
    ck_assert_ptr_null(strstr(shown, "RLOCKD_"));
}
END_TEST

Suite *test_config_variables_suite(void)
{
    Suite *suite = suite_create("config_variables");
    TCase *tcase = tcase_create("variables");
    tcase_add_checked_fixture(tcase, setup, NULL);
    tcase_add_test(tcase, every_option_has_a_variable);
    tcase_add_test(tcase, variable_overrides_drop_in);
    tcase_add_loop_test(tcase, value_is_accepted, 0, N_OF(accepted));
    tcase_add_loop_test(tcase, value_is_refused, 0, N_OF(refused));
    tcase_add_loop_test(tcase, login_comes_from_the_last_source, 0, N_OF(logins));
    tcase_add_test(tcase, foreign_names_are_ignored_in_silence);
    tcase_add_loop_test(tcase, near_miss_gets_a_warning, 0, N_OF(near_misses));
    suite_add_tcase(suite, tcase);
    return suite;
}
