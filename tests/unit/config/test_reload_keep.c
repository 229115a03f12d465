/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which options of a reloaded configuration take effect, and which need a restart.
 */

#include "daemon/config/config.h"
#include "daemon/config/reload.h"
#include "tests/lib/scratch.h"
#include "tests/lib/some_url.h"

#include <check.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

Suite *test_reload_keep_suite(void);

static char words[RELOAD_WORDS_CAP];

static struct config *load(const char *text)
{
    char path[SCRATCH_PATH_CAP], error[CONFIG_ERROR_CAP];
    struct config *config;
    FILE *file = fopen(scratch_path(path, "rlockd.conf"), "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_ge(fputs(text, file), 0);
    ck_assert_int_eq(fchmod(fileno(file), 0600), 0); /* the file may contain a password */
    ck_assert_int_eq(fclose(file), 0);
    some_url_add(path, text);
    ck_assert_msg(config_load(&config, path, error) == 0, "%s", error);
    return config;
}

/* Two [redis] sections, and whether the second one is about the same server. */
static const struct redis_row {
    const char *current, *next;
    bool is_same;
} redis_rows[] = {
    {"url = redis://a:1/2\n", "url = redis://a:1/2\n", true},
    {"url = redis://a:1/2\n", "url = redis://b:1/2\n", false},
    {"url = redis://a:1/2\n", "url = redis://a:2/2\n", false},
    {"url = redis://a:1/2\n", "url = redis://a:1/3\n", false},
    {"url = redis://a:1/0\n", "url = redis://a:1\n", true},
    {"url = redis://a:6379\n", "url = redis://a\n", true},
    {"url = redis://a\n", "url = unix:///a\n", false},
    {"url = unix:///a\n", "url = unix:///b\n", false},
    {"url = unix:///a\n", "url = unix:///a?db=1\n", false},
    {"url = redis://a\n", "url = redis://u:p@a\n", true},
    {"url = redis://a\n", "url = rediss://a\n", true},
    {"url = redis://a\n", "url = rediss://b\n", false},
    {"mode = sentinel\nurl = redis://a,b\n[sentinel]\nmaster = m\n[redis]\n",
     "mode = sentinel\nurl = redis://a,c\n[sentinel]\nmaster = m\n[redis]\n", false},
    {"mode = sentinel\nurl = redis://a,b\n[sentinel]\nmaster = m\n[redis]\n",
     "mode = sentinel\nurl = redis://a,b\n[sentinel]\nmaster = n\n[redis]\n", true},
};

START_TEST(test_redis)
{
    const struct redis_row *row = &redis_rows[_i];
    char text[256];
    snprintf(text, sizeof(text), "[redis]\n%stimeout = 1s\n", row->current);
    struct config *current = load(text);
    snprintf(text, sizeof(text), "[redis]\n%stimeout = 2s\nstrict = yes\n[lease]\nttl = 7s\n",
             row->next);
    struct config *next = load(text);
    (void)reload_keep_fixed(next, current, words);
    ck_assert_int_eq(next->lock.ttl_ms, 7000);
    ck_assert_int_eq(next->redis.timeout_ms, row->is_same ? 2000 : 1000);
    ck_assert_int_eq(next->lock.attempt_timeout_ms, row->is_same ? 2000 : 1000);
    ck_assert_int_eq(next->redis.strict, row->is_same);
    ck_assert_int_eq(next->redis.certs.context != NULL,
                     row->is_same && strstr(row->next, "rediss:") != NULL);
    ck_assert_int_eq(next->redis.username != NULL, row->is_same && strchr(row->next, '@') != NULL);
    config_free(current);

    /* The result can be used for the next reload. */
    struct config *third = load("[redis]\nurl = redis://elsewhere\ntimeout = 3s\n");
    (void)reload_keep_fixed(third, next, words);
    ck_assert_int_eq(third->redis.timeout_ms, row->is_same ? 2000 : 1000);
    config_free(next);
    config_free(third);
}
END_TEST

START_TEST(test_fixed)
{
    struct config *current = load("[listen]\nsocket = /a\nmode = 0600\n[lease]\nprefix = p:\n");
    struct config *next = load("[listen]\nsocket = /b\nmode = 0666\n[lease]\nprefix = q:\n");
    (void)reload_keep_fixed(next, current, words);
    ck_assert_str_eq(next->listen.socket, "/a");
    ck_assert_int_eq(next->listen.mode, 0600);
    ck_assert_str_eq(next->lease_prefix, "p:");
    config_free(current);
    config_free(next);
}
END_TEST

/* The log lines about the change from one file to another. */
static const struct words_row {
    const char *current, *next, *words;
} words_rows[] = {
    {"[lease]\nttl = 2m\n", "", "nothing has changed"},
    {"[redis]\nurl = rediss://a\n", "[redis]\nurl = rediss://a\n",
     "the files of [tls] were read again"},
    {"[redis]\nurl = rediss://a\n", "[redis]\nurl = rediss://a\n[tls]\nserver_name = b\n",
     "for new connections to Redis: tls.server_name; the files of [tls] were read again"},
    {"[redis]\nurl = rediss://a\n", "[redis]\nurl = rediss://b\n[tls]\nserver_name = b\n",
     "needs a restart: redis.url, tls.server_name"},
    {"", "[lease]\nttl = 7s\n[log]\nlevel = debug\n", "changed: lease.ttl, log.level"},
    {"[lock]\nwait = forever\n[metrics]\nlisten = 127.0.0.1:1\n", "[lease]\nlinger = 1s\n",
     "changed: lease.linger, lock.wait, metrics.listen"},
    {"", "[redis]\nstrict = yes\ntimeout = 2s\n[limits]\nline = 1m\n[lease]\nprefix = p\n",
     "changed: redis.timeout; for new connections to Redis: redis.strict; "
     "for new clients: limits.line; needs a restart: lease.prefix"},
    {"[redis]\nurl = redis://u:one@a\n", "[redis]\nurl = redis://u:two@a\n",
     "for new connections to Redis: redis.password"},
    {"", "[redis]\nurl = redis://b\ntimeout = 2s\n[listen]\nmode = 0600\n",
     "needs a restart: listen.mode, redis.url, redis.timeout"},
};

START_TEST(test_words)
{
    const struct words_row *row = &words_rows[_i];
    struct config *current = load(row->current), *next = load(row->next);
    ck_assert_str_eq(reload_keep_fixed(next, current, words), row->words);
    config_free(current);
    config_free(next);
}
END_TEST

/* With a socket of the service manager, changes in [listen] are ignored. */
START_TEST(test_words_of_a_service)
{
    struct config *current = load(""), *next = load("[listen]\nmode = 0600\n");
    current->listen.is_unused = true;
    ck_assert_str_eq(reload_keep_fixed(next, current, words),
                     "not used, because the service manager passes the socket: listen.mode");
    config_free(current);
    current = next;
    next = load("[listen]\nmode = 0600\n");
    ck_assert_str_eq(reload_keep_fixed(next, current, words), "nothing has changed");
    config_free(current);
    config_free(next);
}
END_TEST

Suite *test_reload_keep_suite(void)
{
    Suite *suite = suite_create("reload_keep");
    TCase *tcase = tcase_create("reload_keep");
    tcase_add_loop_test(tcase, test_redis, 0, sizeof(redis_rows) / sizeof(redis_rows[0]));
    tcase_add_test(tcase, test_fixed);
    tcase_add_loop_test(tcase, test_words, 0, sizeof(words_rows) / sizeof(words_rows[0]));
    tcase_add_test(tcase, test_words_of_a_service);
    suite_add_tcase(suite, tcase);
    return suite;
}
