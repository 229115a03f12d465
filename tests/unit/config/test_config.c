/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests the configuration file: each row has the text of a file and the expected result. Errors are
 * compared word by word, since people read them.
 */

#include "daemon/base/log.h"
#include "daemon/config/config.h"
#include "daemon/config/option.h"
#include "tests/lib/other_user.h"
#include "tests/lib/skip.h"
#include "tests/lib/some_url.h"

#include <check.h>
#include <fcntl.h>
#include <grp.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

Suite *test_config_suite(void);

static char dir[] = "/tmp/rlockd-config-XXXXXX";
static char conf_path[64], secret_path[64], link_path[64];

static void setup(void)
{
    strcpy(strrchr(dir, '-'), "-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(dir));
    snprintf(conf_path, sizeof(conf_path), "%s/rlockd.conf", dir);
    snprintf(secret_path, sizeof(secret_path), "%s/secret", dir);
    snprintf(link_path, sizeof(link_path), "%s/link", dir);
}

static void teardown(void)
{
    unlink(conf_path);
    unlink(secret_path);
    unlink(link_path);
    rmdir(dir);
}

static void write_file(const char *path, const char *bytes, size_t len, mode_t mode)
{
    unlink(path);
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(write(fd, bytes, len), (ssize_t)len);
    ck_assert_int_eq(fchmod(fd, mode), 0);
    close(fd);
}

static struct config *load_ok(const char *text)
{
    struct config *config = NULL;
    char error[CONFIG_ERROR_CAP] = "";
    write_file(conf_path, text, strlen(text), 0600);
    some_url_add(conf_path, text);
    int r = config_load(&config, conf_path, error);
    ck_assert_msg(r == 0, "refused: %s\n%s", text, error);
    return config;
}

/* `sentence` is what follows "FILE:". */
static void load_bad(const char *text, size_t len, mode_t mode, const char *sentence)
{
    struct config *config = NULL;
    char error[CONFIG_ERROR_CAP] = "", expected[CONFIG_ERROR_CAP];
    write_file(conf_path, text, len, mode);
    if (memchr(text, '\0', len) == NULL && len < CONFIG_ERROR_CAP) { /* else it is no text */
        some_url_add(conf_path, text);
    }
    snprintf(expected, sizeof(expected), "%s:%s", conf_path, sentence);
    ck_assert_msg(config_load(&config, conf_path, error) == CONFIG_E_BAD, "accepted: %s", text);
    ck_assert_str_eq(error, expected);
    ck_assert_ptr_null(config);
}

static void check_defaults(const struct config *config)
{
    ck_assert_str_eq(config->listen.socket, "/run/rlockd/rlockd.sock");
    ck_assert_int_eq(config->listen.mode, 0660);
    ck_assert(config->listen.group == (gid_t)-1);
    ck_assert_int_eq(config->listen.backlog, 4096);
    ck_assert_str_eq(config->redis.url, SOME_URL);
    ck_assert_ptr_null(config->redis.username);
    ck_assert_ptr_null(config->redis.password);
    ck_assert_ptr_null(config->redis.password_file);
    ck_assert_int_eq(config->redis.timeout_ms, 1000);
    ck_assert_int_eq(config->redis.connect_timeout_ms, 1000);
    ck_assert_int_eq(config->redis.reconnect_min_ms, 50);
    ck_assert_int_eq(config->redis.reconnect_max_ms, 2000);
    ck_assert(!config->redis.strict);
    ck_assert_int_eq(config->lock.ttl_ms, 120000);
    ck_assert_int_eq(config->lease_renew_fraction, 3);
    ck_assert_int_eq(config->lease_drift_per_10k, 100);
    ck_assert_str_eq(config->lease_prefix, "");
    ck_assert_int_eq(config->lease_linger_ms, FOREVER);
    ck_assert_int_eq(config->lease_describe, DESCRIBE_HOLDER);
    ck_assert_int_eq(config->lock.wait_ms, 30000);
    ck_assert_int_eq(config->lock.retry_interval_ms, 100);
    ck_assert_int_eq(config->lock.retry_max, FOREVER);
    ck_assert_int_eq(config->lock.max_hold_ms, FOREVER);
    ck_assert_int_eq(config->limit_connections, 10000);
    ck_assert_int_eq(config->limit_connections_per_user, 2000);
    ck_assert_int_eq(config->limit_held_per_connection, 10000);
    ck_assert_int_eq(config->limit_waiting_per_connection, 10000);
    ck_assert_int_eq(config->limit_locks_per_user, 100000);
    ck_assert_int_eq(config->limit_attempts_per_user, 2000);
    ck_assert_ptr_null(config->metrics_listen);
    ck_assert_int_eq(config->limit_line, 65536);
    ck_assert_int_eq(config->limit_output_buffer, 4194304);
    ck_assert_int_eq(config->limit_memory_per_user, 134217728);
    ck_assert_int_eq(config->log_level, LOG_LEVEL_INFO);
    ck_assert(!config->log_with_priority);
}

START_TEST(empty_file_is_all_defaults)
{
    static const char *const texts[] = {
        "",
        "\n",
        "\n\n  \n",
        "# a comment",
        "; a comment\r\n",
        "[redis]\n",
        "  [redis] ; a comment\n",
        "\xef\xbb\xbf[redis]\n",
    };
    struct config *config = load_ok(texts[_i]);
    check_defaults(config);
    config_free(config);
}
END_TEST

/* Every option of the shipped file, without its ;, is valid and has the default value. */
START_TEST(shipped_file_shows_the_defaults)
{
    log_setup(LOG_LEVEL_ERROR, false); /* hides the warning about an empty rule */
    FILE *shipped = fopen("conf/rlockd.conf", "re");
    char *line = NULL, *text = NULL;
    size_t cap = 0, text_len = 0, n = 0, n_options = 0;
#define OPTION(section, key, ...) n_options++;
#include "daemon/config/options.def"
#undef OPTION
    ck_assert_ptr_nonnull(shipped);
    FILE *out = open_memstream(&text, &text_len);
    while (getline(&line, &cap, shipped) >= 0) {
        n += line[0] == ';';
        if (strcmp(line, ";url =\n") == 0) {
            fputs("url = " SOME_URL "\n", out);
        } else {
            fputs(line[0] == ';' ? line + 1 : line, out);
        }
    }
    fclose(out);
    fclose(shipped);
    struct config *config = load_ok(text);
    check_defaults(config);
    ck_assert_uint_eq(n, n_options);
    config_free(config);
    free(line);
    free(text);
}
END_TEST

/* Each numeric option: the text and the number at both bounds, and a value beyond each. */
#define OF(field) offsetof(struct config, field)
static const struct bound {
    const char *section, *key;
    size_t offset;
    const char *low, *high;
    int64_t low_value, high_value;
    const char *below, *above; /* NULL: there is no such text */
    const char *must_be;
} bounds[] = {
    {"listen", "mode", OF(listen.mode), "0", "0777", 0, 0777, "-1", "1000",
     "octal permission bits from 0000 to 0777, such as 0660"},
    {"listen", "backlog", OF(listen.backlog), "1", "65535", 1, 65535, "0", "65536",
     "a whole number from 1 to 65535"},
    {"redis", "timeout", OF(redis.timeout_ms), "1ms", "1m", 1, 60000, "0", "60001ms",
     "a duration from 1ms to 1m, such as 250ms, 10s, 5m or 1h"},
    {"redis", "connect_timeout", OF(redis.connect_timeout_ms), "1ms", "60s", 1, 60000, "0ms", "61s",
     "a duration from 1ms to 1m, such as 250ms, 10s, 5m or 1h"},
    {"redis", "reconnect_min", OF(redis.reconnect_min_ms), "1ms", "2s", 1, 2000, "0", "61s",
     "a duration from 1ms to 1m, such as 250ms, 10s, 5m or 1h"},
    {"redis", "reconnect_max", OF(redis.reconnect_max_ms), "50ms", "1h", 50, 3600000, "0", "3601s",
     "a duration from 1ms to 1h, such as 250ms, 10s, 5m or 1h"},
    {"lease", "ttl", OF(lock.ttl_ms), "100ms", "24h", 100, 86400000, "99ms", "86400001ms",
     "a duration from 100ms to 24h, such as 250ms, 10s, 5m or 1h"},
    {"lease", "renew_fraction", OF(lease_renew_fraction), "2", "20", 2, 20, "1", "21",
     "a whole number from 2 to 20"},
    {"lease", "drift", OF(lease_drift_per_10k), "0.01%", "20%", 1, 2000, "0%", "20.01%",
     "a percentage from 0.01% to 20%, such as 0.5%"},
    {"lease", "linger", OF(lease_linger_ms), "0", "1h", 0, 3600000, NULL, "61m",
     "a duration from 0 to 1h, such as 250ms, 10s, 5m or 1h, or auto"},
    {"lock", "wait", OF(lock.wait_ms), "0", "87600h", 0, 315360000000, NULL, "87601h",
     "a duration from 0 to 87600h, such as 250ms, 10s, 5m or 1h, or forever"},
    {"lock", "wait", OF(lock.wait_ms), "0s", "forever", 0, FOREVER, NULL, "never",
     "a duration from 0 to 87600h, such as 250ms, 10s, 5m or 1h, or forever"},
    {"lock", "retry_interval", OF(lock.retry_interval_ms), "1ms", "1h", 1, 3600000, "0", "2h",
     "a duration from 1ms to 1h, such as 250ms, 10s, 5m or 1h"},
    {"lock", "retry_max", OF(lock.retry_max), "0", "1000000000", 0, 1000000000, "-1", "1000000001",
     "a whole number from 0 to 1000000000, or unlimited"},
    {"lock", "max_hold", OF(lock.max_hold_ms), "1ms", "unlimited", 1, FOREVER, "0", "never",
     "a duration from 1ms to 87600h, such as 250ms, 10s, 5m or 1h, or unlimited"},
    {"session", "drain", OF(session.drain_ms), "0", "24h", 0, 86400000, "-1", "25h",
     "a duration from 0 to 24h, such as 250ms, 10s, 5m or 1h"},
    {"lock", "rest_after_loss", OF(lock_rest_after_loss_ms), "0", "1h", 0, 3600000, "-1", "2h",
     "a duration from 0 to 1h, such as 250ms, 10s, 5m or 1h"},
    {"limits", "connections", OF(limit_connections), "1", "1000000", 1, 1000000, "0", "1000001",
     "a whole number from 1 to 1000000"},
    {"limits", "connections_per_user", OF(limit_connections_per_user), "1", "1000000", 1, 1000000,
     "0", "1000001", "a whole number from 1 to 1000000"},
    {"limits", "held_per_connection", OF(limit_held_per_connection), "1", "10000000", 1, 10000000,
     "0", "10000001", "a whole number from 1 to 10000000"},
    {"limits", "waiting_per_connection", OF(limit_waiting_per_connection), "1", "10000000", 1,
     10000000, "0", "1e3", "a whole number from 1 to 10000000"},
    {"limits", "locks_per_user", OF(limit_locks_per_user), "1", "10000000", 1, 10000000, "0",
     "99999999999999999999", "a whole number from 1 to 10000000"},
    {"limits", "attempts_per_user", OF(limit_attempts_per_user), "1", "1000000", 1, 1000000, "0",
     "1000001", "a whole number from 1 to 1000000"},
    {"limits", "line", OF(limit_line), "1k", "1m", 1024, 1048576, "0", "1025k",
     "a size from 1k to 1m, such as 64k or 1m"},
    {"limits", "output_buffer", OF(limit_output_buffer), "64k", "1g", 65536, 1073741824, "63k",
     "2g", "a size from 64k to 1g, such as 64k or 1m"},
    {"limits", "memory_per_user", OF(limit_memory_per_user), "1m", "1024g", 1048576, 1099511627776,
     "1023k", "1025g", "a size from 1m to 1024g, such as 64k or 1m"},
    {"log", "history", OF(log_history), "0", "100000", 0, 100000, "-1", "100001",
     "a whole number from 0 to 100000"},
    {"log", "level", OF(log_level), "error", "debug", LOG_LEVEL_ERROR, LOG_LEVEL_DEBUG, "", "trace",
     "error, warning, notice, info or debug"},
};

static int64_t load_number(const struct bound *bound, const char *value)
{
    char text[256];
    int64_t number;
    snprintf(text, sizeof(text), "[%s]\n%s = %s\n", bound->section, bound->key, value);
    struct config *config = load_ok(text);
    memcpy(&number, (const char *)config + bound->offset, sizeof(number));
    config_free(config);
    return number;
}

START_TEST(bounds_are_kept)
{
    const struct bound *bound = &bounds[_i];
    const char *beyond[] = {bound->below, bound->above};
    ck_assert_int_eq(load_number(bound, bound->low), bound->low_value);
    ck_assert_int_eq(load_number(bound, bound->high), bound->high_value);
    for (size_t i = 0; i < 2; i++) {
        char text[256], sentence[CONFIG_ERROR_CAP];
        if (beyond[i] == NULL) {
            continue;
        }
        snprintf(text, sizeof(text), "\n[%s]\n%s = %s\n", bound->section, bound->key, beyond[i]);
        snprintf(sentence, sizeof(sentence), "3: [%s] %s: must be %s", bound->section, bound->key,
                 bound->must_be);
        load_bad(text, strlen(text), 0600, sentence);
    }
}
END_TEST

#define PREFIX_IS_OURS                                                                          \
    "2: [lease] prefix: must not begin with \"rlockd:\" or be a prefix of that text, which is " \
    "reserved for the daemon's own keys"

#define WHO "must be a user, a uid, @group, @gid or *"
#define RULE "must be WHO KEYS [max_ttl=10m] [max_locks=100], in this order"

#define TO_PASSWORD                                                                            \
    "; write the password of Redis into a file, and name that file in [redis] password_file; " \
    "the service uses /etc/rlockd/rlockd.password by default"

#define NINES "99999999999999999999999999999999999999999999999999"
static const struct fault {
    const char *text, *sentence;
} faults[] = {
    {"[nix]\n", "1: [nix]: there is no such section"},
    {"\n\n[acl]\nallow = no-such-user a\n",
     "4: [acl] allow: there is no user \"no-such-user\": " WHO},
    {"[acl]\nallow = @no-such-group a\n",
     "2: [acl] allow: there is no group \"no-such-group\": " WHO},
    {"[acl]\nallow = 4294967295 a\n", "2: [acl] allow: there is no user \"4294967295\": " WHO},
    {"[acl]\nadmin = root nix\n", "2: [acl] admin: there is no user \"nix\": " WHO},
    {"[acl]\nadmin = root\nadmin = @0\n", "3: [acl] admin: is already set in line 2"},
    {"[acl]\nallow = root\n", "2: [acl] allow: " RULE},
    {"[acl]\nallow = root max_ttl=1s\n", "2: [acl] allow: " RULE},
    {"[acl]\nallow = root a max_ttl=1s b\n", "2: [acl] allow: " RULE},
    {"[acl]\nallow = root a*b\n", "2: [acl] allow: \"a*b\" can have a * only at its end"},
    {"[acl]\nallow = root a max_ttl=99ms\n",
     "2: [acl] allow: max_ttl must be a duration from 100ms to 24h, such as 250ms, 10s, 5m or 1h"},
    {"[acl]\nallow = root a max_locks=0\n",
     "2: [acl] allow: max_locks must be a whole number from 1 to 10000000"},
    {"[acl]\nallow = root a max_tll=1s\n",
     "2: [acl] allow: unknown limit \"max_tll\": must be max_ttl or max_locks"},
    {"[acl]\nallow = root a max_tll = 1s\n",
     "2: [acl] allow: unknown limit \"max_tll\": must be max_ttl or max_locks"},
    {"[acl]\nallow = root a ttl = 1s\n",
     "2: [acl] allow: unknown limit \"ttl\": must be max_ttl or max_locks"},
    {"[acl]\nallow = root a max_locks =\n",
     "2: [acl] allow: max_locks must be a whole number from 1 to 10000000"},
    {"[redis]\ntimeuot = 1s\n", "2: [redis] timeuot: there is no such option"},
    {"[redis]\npassword = s3cret\n", "2: [redis] password: there is no such option" TO_PASSWORD},
    {"[redis]\nrequirepass = s3cret\n",
     "2: [redis] requirepass: there is no such option" TO_PASSWORD},
    {"[redis]\nAuth = s3cret\n", "2: [redis] Auth: there is no such option" TO_PASSWORD},
    {"[tls]\npassword = s3cret\n", "2: [tls] password: there is no such option"},
    {"password = s3cret\n", "1: password: must come after a [section]" TO_PASSWORD},
    {"[sentinel]\npassword = s3cret\n",
     "2: [sentinel] password: there is no such option; write the password of the Sentinels into a "
     "file, and name that file in [sentinel] password_file"},
    {"[redis]\nttl = 1s\n", "2: [redis] ttl: there is no such option here: it belongs in [lease]"},
    {"[redis]\na\033[31m\u00e9 = 1s\n", "2: [redis] a\\x1b[31m\\xc3\\xa9: there is no such option"},
    {"timeout = 1s\n", "1: timeout: must come after a [section]: it belongs in [redis]"},
    {"[redis]\ntimeout = 1s\n# more\ntimeout = 2s\n",
     "4: [redis] timeout: is already set in line 2"},
    {"[redis]\n[lease]\n[redis]\ntimeout=1s\n[redis]\ntimeout=1s\n",
     "6: [redis] timeout: is already set in line 4"},
    {"[redis]\ntimeout\n", "2: must be a [section], a `key = value` or a comment"},
    {"[redis\n", "1: must be a [section], a `key = value` or a comment"},
    {"[redis] timeout = 1s\n", "1: must have the [section] alone in its line"},
    {"[redis]\ntimeout =\n",
     "2: [redis] timeout: must be a duration from 1ms to 1m, such as 250ms, 10s, 5m or 1h"},
    {"[redis]\ntimeout = 1\n",
     "2: [redis] timeout: must be a duration from 1ms to 1m, such as 250ms, 10s, 5m or 1h"},
    {"[redis]\ntimeout = 1s#one\n",
     "2: [redis] timeout: must be a duration from 1ms to 1m, such as 250ms, 10s, 5m or 1h"},
    {"[redis]\ntimeout =#one\n", "2: must have a space before its comment"},
    {"[redis]\ntimeout = \"1s\n", "2: must have plain quotes around the whole value, or none"},
    {"[redis]\ntimeout = \u201c1s\u201d\n",
     "2: must have plain quotes around the whole value, or none"},
    {"[listen]\nsocket = \"/a #b\"\n", "2: must have plain quotes around the whole value, or none"},
    {"[acl]\nallow = 1 \"a b\"\n", "2: must have plain quotes around the whole value, or none"},
    {"[acl]\nallow = 1 'a' b\n", "2: [acl] allow: \"'a'\" must be written without quotes"},
    {"[redis]\ntimeout = 1s\u00a0\n",
     "2: contains a no-break space, U+00A0: replace it with a plain space"},
    {"[redis]\n[lock\u00a0]\nwait = 1s\n",
     "2: contains a no-break space, U+00A0: replace it with a plain space"},
    {"[listen]\nsocket = /caf\xe9\n", "2: contains text that is not UTF-8: save the file as UTF-8"},
    {"[redis]\nstrict = maybe\n", "2: [redis] strict: must be yes or no"},
    {"[lease]\ndescribe = maybe\n", "2: [lease] describe: must be no, holder or yes"},
    {"[metrics]\nlisten = yes\n",
     "2: [metrics] listen: must be an IP address or localhost with a port, such as "
     "127.0.0.1:9477; :9477 for all addresses; or unix:///path"},
    {"[log]\ntarget = syslog\n", "2: [log] target: must be stderr or journal"},
    {"[listen]\nsocket =\n",
     "2: [listen] socket: must be 1 to 107 bytes, without control characters"},
    {"[listen]\nsocket = "
     "/01234567890123456789012345678901234567890123456789012345678901234567890123456789012345678901"
     "23456"
     "789012345678\n",
     "2: [listen] socket: must be 1 to 107 bytes, without control characters"},
    {"[lease]\nprefix = a\tb\n",
     "2: [lease] prefix: must be 0 to 128 bytes, without control characters"},
    {"[lease]\nprefix = r\n", PREFIX_IS_OURS},
    {"[lease]\nprefix = rl\n", PREFIX_IS_OURS},
    {"[lease]\nprefix = rlockd\n", PREFIX_IS_OURS},
    {"[lease]\nprefix = rlockd:\n", PREFIX_IS_OURS},
    {"[lease]\nprefix = rlockd:locks:\n", PREFIX_IS_OURS},
    {"[listen]\ngroup = no-such-group\n",
     "2: [listen] group: must be the name of a group of this host"},
    {"[redis]\nurl = http://localhost\n",
     "2: [redis] url: must be redis[s]://[user[:password]@]host[:port][/db] or "
     "unix:///path[?db=N]"},
    {"[tls]\nmin_version = 1.3\n",
     "2: [tls] min_version: needs a [redis] url that begins with rediss://"},
    {"[redis]\nurl = rediss://h\n[tls]\nca_file = /nonexistent/ca\n",
     "4: [tls] ca_file: /nonexistent/ca: No such file or directory"},
    {"[redis]\nurl = rediss://h\n[tls]\nca_file = /dev/zero\n",
     "4: [tls] ca_file: /dev/zero: is not a regular file"},
    {"[redis]\nurl = redis://a,b/0\n",
     "2: [redis] url: must name one host, unless mode is sentinel or cluster"},
    {"[redis]\nmode = many\n", "2: [redis] mode: must be single, sentinel or cluster"},
    {"[redis]\nmode = sentinel\n",
     "2: [redis] mode: sentinel needs the name by which Sentinels know the master: [sentinel] "
     "master"},
    {"[redis]\nmode = sentinel\nurl = unix:///a\n[sentinel]\nmaster = m\n",
     "2: [redis] mode: sentinel needs a url with the hosts of the Sentinels: "
     "redis://a:26379,b:26379/0"},
    {"[redis]\nurl = redis://a,b\nmode = sentinel\n[sentinel]\nmaster = m\nusername = u\n",
     "6: [sentinel] username: requires password_file"},
    {"[redis]\nfailover_pause = never\n",
     "2: [redis] failover_pause: must be a duration from 0 to 24h, such as 250ms, 10s, 5m or 1h, "
     "or auto"},
    {"[redis]\nreplicas = many\n",
     "2: [redis] replicas: must be a whole number from 0 to 100, or all"},
    {"[redis]\nreplica_timeout = 0\n",
     "2: [redis] replica_timeout: must be a duration from 1ms to 1m, such as 250ms, 10s, 5m or 1h"},
    {"[redis]\nreconnect_min = 3s\n",
     "2: [redis] reconnect_min: must be at most reconnect_max, which is 2s"},
    {"[redis]\n\nreconnect_max = 40ms\n",
     "3: [redis] reconnect_min: must be at most reconnect_max, which is 40ms"},
    {"[redis]\nusername = alice\n", "2: [redis] username: requires a password (password_file)"},
    {"[redis]\nurl = redis://alice@host\n",
     "2: [redis] username: requires a password (password_file); a password without a user is "
     "written redis://:password@host"},
    {"[redis]\npassword_file = /nonexistent/secret\n",
     "2: [redis] password_file: must name a file that exists"},
    {"[redis]\npassword_file = /tmp\n", "2: [redis] password_file: must name a regular file"},
    {"# " NINES NINES NINES NINES NINES "\n[redis]\nnix = 1",
     "3: [redis] nix: there is no such option"},
};

START_TEST(faults_are_named)
{
    load_bad(faults[_i].text, strlen(faults[_i].text), 0600, faults[_i].sentence);
}
END_TEST

/* All errors of a file, in its order; errors that only follow from another one are left out. */
START_TEST(every_fault_is_named)
{
    static const char text[] = "[redis]\nnonsense\nnix = 1\ntimeout = 2s\ntimeout = 3s\n"
                               "[nix]\nkey = 1\n[lock\nwait = 1\n[lock]\nwait = 1\n";
    char sentences[CONFIG_ERROR_CAP];
    snprintf(sentences, sizeof(sentences),
             "2: must be a [section], a `key = value` or a comment\n"
             "%s:3: [redis] nix: there is no such option\n"
             "%s:5: [redis] timeout: is already set in line 4\n"
             "%s:6: [nix]: there is no such section\n"
             "%s:8: must be a [section], a `key = value` or a comment\n"
             "%s:11: [lock] wait: must be a duration from 0 to 87600h, such as 250ms, 10s, 5m or "
             "1h, or forever",
             conf_path, conf_path, conf_path, conf_path, conf_path);
    load_bad(text, strlen(text), 0600, sentences);
}
END_TEST

/* If there are too many errors, the list is cut. */
START_TEST(a_thousand_faults)
{
    char text[8192] = "", error[CONFIG_ERROR_CAP];
    struct config *config;
    for (int i = 0; i < 1000; i++) {
        strcat(text, "nix\n");
    }
    write_file(conf_path, text, strlen(text), 0600);
    ck_assert_int_eq(config_load(&config, conf_path, error), CONFIG_E_BAD);
    ck_assert_uint_eq(strlen(error), CONFIG_ERROR_CAP - 1);
}
END_TEST

/* --- the files that come after the main one --------------------------------------------------- */

static char more_dir[96], more_paths[3][128];

static void setup_more(void)
{
    static const char *const names[] = {"10-first.conf", "20-second.conf", "30-not.confused"};
    setup();
    snprintf(more_dir, sizeof(more_dir), "%s.d", conf_path);
    ck_assert_int_eq(mkdir(more_dir, 0700), 0);
    for (size_t i = 0; i < 3; i++) {
        snprintf(more_paths[i], sizeof(more_paths[i]), "%s/%s", more_dir, names[i]);
    }
}

static void teardown_more(void)
{
    for (size_t i = 0; i < 3; i++) {
        unlink(more_paths[i]);
    }
    rmdir(more_dir);
    teardown();
}

static void write_more(size_t i, const char *text)
{
    write_file(more_paths[i], text, strlen(text), 0600);
}

START_TEST(the_last_file_counts)
{
    write_more(1, "[redis]\ntimeout = 3s\n");
    write_more(0, "[redis]\ntimeout = 2s\nconnect_timeout = 2s\n");
    write_more(2, "[nix]\n");
    struct config *config = load_ok("[redis]\ntimeout = 1s\nconnect_timeout = 1s\nstrict = yes\n");
    ck_assert_int_eq(config->redis.timeout_ms, 3000);
    ck_assert_int_eq(config->redis.connect_timeout_ms, 2000);
    ck_assert(config->redis.strict);
    config_free(config);
}
END_TEST

/* The order in the directory does not matter: each file adds a rule. */
START_TEST(files_are_read_in_the_order_of_their_names)
{
    enum { FILES = 16 };
    char paths[FILES][128], text[64];
    for (int i = 0; i < FILES; i++) {
        int number = i * 7 % FILES;
        (void)snprintf(paths[i], sizeof(paths[i]), "%s/%02d.conf", more_dir, number);
        (void)snprintf(text, sizeof(text), "[acl]\nallow = 1 %c\n", 'a' + number);
        write_file(paths[i], text, strlen(text), 0600);
    }
    struct config *config = load_ok("");
    ck_assert_uint_eq(config->acl.n_rules, FILES);
    for (int i = 0; i < FILES; i++) {
        ck_assert_int_eq(config->acl.rules[i].keys[0].text[0], 'a' + i);
        unlink(paths[i]);
    }
    config_free(config);
}
END_TEST

/* Without its files, this host may have another Redis or prefix than the others. */
START_TEST(a_directory_that_cannot_be_read)
{
    skip_unless_root();
    char error[CONFIG_ERROR_CAP] = "", expected[CONFIG_ERROR_CAP];
    struct config *config = NULL;
    write_file(conf_path, "", 0, 0644);
    ck_assert_int_eq(chmod(dir, 0711), 0);
    other_user_become(OTHER_USER);
    int r = config_load(&config, conf_path, error);
    other_user_return();
    ck_assert_int_eq(r, CONFIG_E_BAD);
    snprintf(expected, sizeof(expected), "%s: cannot be opened: Permission denied", more_dir);
    ck_assert_str_eq(error, expected);
}
END_TEST

START_TEST(a_path_is_no_pattern)
{
    char error[CONFIG_ERROR_CAP] = "", path[96], path_of_more[96];
    struct config *config = NULL;
    snprintf(path, sizeof(path), "%s/[1].conf", dir);
    snprintf(path_of_more, sizeof(path_of_more), "%s/[1].conf.d", dir);
    write_file(path, "", 0, 0600);
    some_url_add(path, "");
    write_more(0, "[redis]\ntimeout = 2s\n");
    ck_assert_int_eq(symlink(more_dir, path_of_more), 0);
    ck_assert_msg(config_load(&config, path, error) == 0, "%s", error);
    ck_assert_int_eq(config->redis.timeout_ms, 2000);
    config_free(config);
    unlink(path);
    unlink(path_of_more);
}
END_TEST

START_TEST(faults_name_their_file)
{
    char sentence[CONFIG_ERROR_CAP];
    write_more(0, "timeout = 1s\n");
    write_more(1, "[redis]\ntimeout = 2s\ntimeout = 2s\n");
    snprintf(sentence, sizeof(sentence),
             "1: [nix]: there is no such section\n"
             "%s:1: timeout: must come after a [section]: it belongs in [redis]\n"
             "%s:3: [redis] timeout: is already set in line 2",
             more_paths[0], more_paths[1]);
    load_bad("[nix]", 5, 0600, sentence);

    /* A conflict between options is reported where the last of them was set. */
    char error[CONFIG_ERROR_CAP];
    struct config *config;
    write_more(0, "[redis]\n\nreconnect_min = 3s\n");
    write_more(1, "");
    write_file(conf_path, "[redis]\nreconnect_min = 1ms\n", 28, 0600);
    some_url_add(conf_path, "");
    snprintf(sentence, sizeof(sentence),
             "%s:3: [redis] reconnect_min: must be at most reconnect_max, which is 2s",
             more_paths[0]);
    ck_assert_int_eq(config_load(&config, conf_path, error), CONFIG_E_BAD);
    ck_assert_str_eq(error, sentence);
}
END_TEST

/* Rules add up, over all files. */
START_TEST(rules_are_gathered)
{
    log_setup(LOG_LEVEL_ERROR, false); /* hides the warning about an empty rule */
    write_more(0, "[acl]\nallow = 1 b\nadmin = 7\n");
    write_more(1, "[acl]\nallow =\n");
    struct config *config = load_ok("[acl]\nallow = 1 a\nallow = 1 a\nadmin = 8 9\n");
    ck_assert_uint_eq(config->acl.n_rules, 3);
    ck_assert_uint_eq(config->acl.n_admins, 1);
    ck_assert_uint_eq(config->acl.admins[0].id, 7);
    config_free(config);
}
END_TEST

/* Only root can give a socket to a group of which it is not a member. For other users this is an
 * error in the file, which is found before the daemon listens. */
START_TEST(the_group_of_the_socket)
{
    skip_unless_root();
    static const char text[] = "[listen]\ngroup = daemon\n";
    config_free(load_ok(text));
    ck_assert_int_eq(chmod(dir, 0711), 0);
    write_file(conf_path, text, strlen(text), 0644);
    some_url_add(conf_path, text);
    char error[CONFIG_ERROR_CAP];
    struct config *config;
    other_user_become(OTHER_USER);
    int r = config_load(&config, conf_path, error);
    other_user_return();
    ck_assert_int_eq(r, CONFIG_E_BAD);
    ck_assert_ptr_nonnull(strstr(error, ":2: [listen] group: must be a group that the daemon's "));
}
END_TEST

START_TEST(nul_bytes_are_refused)
{
    static const char text[] = "[redis]\ntimeout = 1s\0 = 2\n";
    static const char utf16[] = "\xff\xfe[\0r\0e\0d\0i\0s\0]\0\n\0\n\0";
    load_bad(text, sizeof(text) - 1, 0600,
             "2: contains a NUL byte: save the file as UTF-8, not as UTF-16 or Unicode");
    load_bad(utf16, sizeof(utf16) - 1, 0600,
             "1: contains a NUL byte: save the file as UTF-8, not as UTF-16 or Unicode");
}
END_TEST

START_TEST(a_file_has_a_limit)
{
    static char text[1024 * 1024 + 1];
    static const char url[] = "[redis]\nurl = " SOME_URL;
    memset(text, '\n', sizeof(text));
    memcpy(text, url, sizeof(url) - 1);
    write_file(conf_path, text, sizeof(text) - 1, 0600);
    char error[CONFIG_ERROR_CAP];
    ck_assert_int_eq(config_test(conf_path, NULL, error), 0);
    load_bad(text, sizeof(text), 0600, "1: the file is larger than 1 MiB");
}
END_TEST

START_TEST(a_file_that_is_not_there)
{
    struct config *config = NULL;
    char error[CONFIG_ERROR_CAP];
    ck_assert_int_eq(config_load(&config, "/nonexistent/rlockd.conf", error), CONFIG_E_BAD);
    ck_assert_str_eq(error,
                     "/nonexistent/rlockd.conf: cannot be opened: No such file or directory");
    ck_assert_int_eq(config_load(&config, "/tmp", error), CONFIG_E_BAD);
    ck_assert_str_eq(error, "/tmp: cannot be read: Is a directory");
}
END_TEST

START_TEST(lines_may_be_written_freely)
{
    char text[512];
    /* a daemon can use no other group, except as root */
    const struct group *own = getgrgid(getgid());
    ck_assert_ptr_nonnull(own);
    snprintf(text, sizeof(text),
             "[redis]\r\n"
             "   timeout=2s\r\n"
             "\tstrict : Yes   ; a comment\n"
             "url = unix:///run/redis.sock?db=3\n"
             "  [lease]\n"
             "prefix = locks:  \n"
             "[listen]\n"
             "group = %s\n"
             "socket = relative/rlockd.sock",
             own->gr_name);
    struct config *config = load_ok(text);
    ck_assert_int_eq(config->redis.timeout_ms, 2000);
    ck_assert(config->redis.strict);
    ck_assert_str_eq(config->redis.unix_path, "/run/redis.sock");
    ck_assert_int_eq(config->redis.db, 3);
    ck_assert_str_eq(config->lease_prefix, "locks:");
    ck_assert_int_eq(config->listen.group, getgid());
    ck_assert_str_eq(config->listen.socket, "relative/rlockd.sock");
    config_free(config);
}
END_TEST

/* The same file as editors and people write it. */
START_TEST(lines_mean_what_they_say)
{
    static const char *const texts[] = {
        "[redis]\rtimeout = 2s\r[listen]\rsocket = /a b\r[acl]\rallow = 1 web/*\r",
        "[redis]  # one\ntimeout = 2s\t# two\n[listen]\nsocket = /a b  # c\n"
        "[acl]\nallow = 1 web/* # not db/*\n",
        "[redis]\ntimeout = '2s' # two\n[listen]\nsocket = \"/a b\"\n[acl]\nallow = \"1 web/*\"\n",
        "[ Redis ]\nTimeOut = 2s\n[LISTEN]\nSOCKET: /a b\n[Acl]\nAllow = 1 web/*\n",
        "# d\xe9lai\n[redis]\ntimeout = 2s ; d\xe9lai\u00a0: two\n[listen]\nsocket = /a b\n"
        "[acl]\nallow = 1 web/*\n",
    };
    struct config *config = load_ok(texts[_i]);
    ck_assert_int_eq(config->redis.timeout_ms, 2000);
    ck_assert_str_eq(config->listen.socket, "/a b");
    ck_assert_uint_eq(config->acl.n_rules, 1);
    ck_assert_uint_eq(config->acl.rules[0].n_keys, 1);
    ck_assert_str_eq(config->acl.rules[0].keys[0].text, "web/*");
    config_free(config);
}
END_TEST

START_TEST(prefixes_that_build_no_name_of_ours)
{
    static const char *const prefixes[] = {
        "rlock:", "rlockd.", "Rlockd:", "lockd:", "x:rlockd:", "rr"};
    char text[64];
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
        snprintf(text, sizeof(text), "[lease]\nprefix = %s\n", prefixes[i]);
        struct config *config = load_ok(text);
        ck_assert_str_eq(config->lease_prefix, prefixes[i]);
        config_free(config);
    }
}
END_TEST

/* The configuration comes before the service's directory. */
static const struct journal_row {
    const char *text, *directory, *journal; /* NULL: none */
} journal_rows[] = {
    {"", NULL, "/run/rlockd/journal"},
    {"", "/run/x", "/run/x/journal"},
    {"", "x", "/run/rlockd/journal"},
    {"[listen]\nsocket = /s\n", "/run/x", "/s.journal"},
    {"[session]\njournal = /j\n", "/run/x", "/j"},
    {"[session]\njournal = /j\n[listen]\nsocket = /s\n", "/run/x", "/j"},
    {"[session]\njournal = none\n", "/run/x", NULL},
};

START_TEST(the_journal_has_its_place)
{
    const struct journal_row *row = &journal_rows[_i];
    if (row->directory != NULL) {
        setenv("RUNTIME_DIRECTORY", row->directory, 1);
    } else {
        unsetenv("RUNTIME_DIRECTORY");
    }
    struct config *config = load_ok(row->text);
    ck_assert_pstr_eq(config->session.journal, row->journal);
    config_free(config);
}
END_TEST

START_TEST(journal_gets_priorities)
{
    struct config *config = load_ok("[log]\ntarget = journal\n");
    struct stat st;
    char stream[64];
    ck_assert(config->log_with_priority);
    config_free(config);

    /* The variable as systemd sets it for a service whose stderr is the journal. */
    ck_assert_int_eq(fstat(STDERR_FILENO, &st), 0);
    snprintf(stream, sizeof(stream), "%ju:%ju", (uintmax_t)st.st_dev, (uintmax_t)st.st_ino);
    setenv("JOURNAL_STREAM", stream, 1);
    config = load_ok("");
    ck_assert(config->log_with_priority);
    config_free(config);
    /* The variable was inherited from a service, but stderr has been redirected since. */
    setenv("JOURNAL_STREAM", "1:1", 1);
    config = load_ok("");
    ck_assert(!config->log_with_priority);
    config_free(config);
    unsetenv("JOURNAL_STREAM");
}
END_TEST

/* -------------------------------------------------------------------------------------
 * passwords */

static void secret_conf(char ret[128], const char *path)
{
    snprintf(ret, 128, "[redis]\nusername = alice\npassword_file = %s\n", path);
}

START_TEST(password_file_is_read)
{
    char text[128];
    const char *const contents[] = {"s3cret", "s3cret\n"};
    secret_conf(text, secret_path);
    for (size_t i = 0; i < 2; i++) {
        write_file(secret_path, contents[i], strlen(contents[i]), i == 0 ? 0600 : 0400);
        struct config *config = load_ok(text);
        ck_assert_str_eq(config->redis.username, "alice");
        ck_assert_str_eq(config->redis.password, "s3cret");
        config_free(config);
    }
    /* A symlink of the same user is accepted. */
    ck_assert_int_eq(symlink(secret_path, link_path), 0);
    secret_conf(text, link_path);
    struct config *config = load_ok(text);
    ck_assert_str_eq(config->redis.password, "s3cret");
    config_free(config);
}
END_TEST

/* The credential exists only while the service runs, so `rlockd -t` does not require it. */
START_TEST(a_credential_is_taken_on_trust_by_a_test)
{
    static const char text[] =
        "[redis]\nusername = alice\n"
        "password_file = /run/credentials/rlockd-not-running.service/redis-password\n";
    char error[CONFIG_ERROR_CAP];
    load_bad(text, strlen(text), 0600, "3: [redis] password_file: must name a file that exists");
    ck_assert_int_eq(config_test(conf_path, NULL, error), 0);
    static const char tls[] = "[redis]\nurl = rediss://h\n[tls]\n"
                              "ca_file = /run/credentials/rlockd-not-running.service/ca\n";
    load_bad(tls, strlen(tls), 0600,
             "4: [tls] ca_file: /run/credentials/rlockd-not-running.service/ca: No such file or "
             "directory");
    ck_assert_int_eq(config_test(conf_path, NULL, error), 0);
    write_file(conf_path, "[redis]\npassword_file = /nonexistent\n", 37, 0600);
    some_url_add(conf_path, "");
    ck_assert_int_eq(config_test(conf_path, NULL, error), CONFIG_E_BAD);
}
END_TEST

START_TEST(sentinels)
{
    struct config *config = load_ok("[redis]\nmode = sentinel\nurl = redis://a,b:7,[::1]/3\n"
                                    "[sentinel]\nmaster = m\n");
    const struct host_ports *hosts = &config->redis.hosts;
    ck_assert_int_eq(config->redis.mode, TOPOLOGY_SENTINEL);
    ck_assert_str_eq(config->sentinel.master, "m");
    ck_assert_int_eq(config->redis.failover_pause_ms, FOREVER);
    ck_assert_int_eq(config->redis.db, 3);
    ck_assert_uint_eq(hosts->n, 3);
    ck_assert_str_eq(hosts->list[0].host, "a");
    ck_assert_int_eq(hosts->list[0].port, 26379);
    ck_assert_str_eq(hosts->list[1].host, "b");
    ck_assert_int_eq(hosts->list[1].port, 7);
    ck_assert_str_eq(hosts->list[2].host, "::1");
    config_free(config);
}
END_TEST

/* As many hosts as allowed, with names as long as those of cloud providers. */
START_TEST(nine_sentinels)
{
    char text[1024] = "[redis]\nmode = sentinel\nurl = redis://";
    for (int i = 1; i <= HOST_PORTS_MAX; i++) {
        size_t len = strlen(text);
        snprintf(text + len, sizeof(text) - len,
                 "%ssentinel-%d.redis.eu-central-1.example.internal", i > 1 ? "," : "", i);
    }
    strcat(text, "/0\n[sentinel]\nmaster = m\n");
    struct config *config = load_ok(text);
    ck_assert_uint_eq(config->redis.hosts.n, HOST_PORTS_MAX);
    ck_assert_str_eq(config->redis.hosts.list[8].host,
                     "sentinel-9.redis.eu-central-1.example.internal");
    config_free(config);
}
END_TEST

START_TEST(password_in_the_url)
{
    static const char text[] = "[redis]\nurl = redis://bob:p%40ss@db.example:7000/2\n";
    struct config *config = load_ok(text);
    ck_assert_str_eq(config->redis.username, "bob");
    ck_assert_str_eq(config->redis.password, "p@ss");
    ck_assert_str_eq(config->redis.hosts.list[0].host, "db.example");
    ck_assert_int_eq(config->redis.hosts.list[0].port, 7000);
    ck_assert_int_eq(config->redis.db, 2);
    ck_assert_str_eq(config->redis.url, "redis://db.example:7000/2");
    config_free(config);
    load_bad(text, strlen(text), 0644,
             "2: [redis] url: must not contain a password in a file that others can read (chown "
             "the file "
             "to the daemon's user, and chmod 600)");

    /* The options have priority over the URL. */
    char both[256];
    write_file(secret_path, "better\n", 7, 0600);
    snprintf(both, sizeof(both), "%susername = eve\npassword_file = %s\n", text, secret_path);
    config = load_ok(both);
    ck_assert_str_eq(config->redis.username, "eve");
    ck_assert_str_eq(config->redis.password, "better");
    config_free(config);
}
END_TEST

/* ---------------------------------------------------------------------------------------
 * garbage */

/* A small generator of our own, so that a failing seed fails everywhere. */
static uint32_t next_random(uint32_t *state)
{
    *state = *state * 1664525 + 1013904223;
    return *state >> 8;
}

/* Pieces of real files in random order, with some bytes changed: the file is accepted or refused
 * with a message, and nothing else happens (sanitizers and valgrind check that). */
START_TEST(garbage_does_no_harm)
{
    static const char *const pieces[] = {
        "[redis]",
        "[",
        "]",
        "\n",
        "\r\n",
        "=",
        ":",
        ";",
        "#",
        " ",
        "\t",
        "url",
        "timeout",
        "1s",
        "redis://",
        "u:p@",
        "unix:///",
        "[lease]",
        "prefix",
        "\xef\xbb\xbf",
        "%",
        "99999999999",
        "[acl]\n",
        "allow = ",
        "@root ",
        "a* ",
        "max_ttl=",
        "password_file",
        "/dev/zero",
        "drift = 1%\n",
        "[lock]\nwait = forever\n",
        NINES,
        "\x80",
        "\"",
    };
    enum { N_PIECES = sizeof(pieces) / sizeof(pieces[0]) };
    uint32_t state = (uint32_t)_i;
    for (int round = 0; round < 50; round++) {
        char text[2048] = "", error[CONFIG_ERROR_CAP] = "";
        size_t len = 0;
        struct config *config = NULL;
        for (uint32_t n = next_random(&state) % 30; n > 0; n--) {
            const char *piece = pieces[next_random(&state) % N_PIECES];
            memcpy(text + len, piece, strlen(piece));
            len += strlen(piece);
        }
        if (len > 0 && next_random(&state) % 4 == 0) {
            text[next_random(&state) % len] = (char)next_random(&state);
        }
        write_file(conf_path, text, len, 0600);
        some_url_add(conf_path, text);
        if (config_load(&config, conf_path, error) == 0) {
            config_free(config);
        } else {
            ck_assert_int_eq(strncmp(error, conf_path, strlen(conf_path)), 0);
        }
    }
}
END_TEST

#define ROWS(table) ((int)(sizeof(table) / sizeof((table)[0])))

Suite *test_config_suite(void)
{
    Suite *suite = suite_create("config");
    TCase *file = tcase_create("file");
    TCase *password = tcase_create("password");
    tcase_add_checked_fixture(file, setup, teardown);
    tcase_add_loop_test(file, empty_file_is_all_defaults, 0, 8);
    tcase_add_test(file, shipped_file_shows_the_defaults);
    tcase_add_loop_test(file, bounds_are_kept, 0, ROWS(bounds));
    tcase_add_loop_test(file, faults_are_named, 0, ROWS(faults));
    tcase_add_test(file, nul_bytes_are_refused);
    tcase_add_test(file, a_file_has_a_limit);
    tcase_add_test(file, a_file_that_is_not_there);
    tcase_add_test(file, lines_may_be_written_freely);
    tcase_add_loop_test(file, lines_mean_what_they_say, 0, 5);
    tcase_add_test(file, prefixes_that_build_no_name_of_ours);
    tcase_add_loop_test(file, the_journal_has_its_place, 0, ROWS(journal_rows));
    tcase_add_test(file, journal_gets_priorities);
    tcase_add_loop_test(file, garbage_does_no_harm, 0, 20);
    tcase_add_test(file, every_fault_is_named);
    tcase_add_test(file, a_thousand_faults);
    tcase_add_test(file, the_group_of_the_socket);
    suite_add_tcase(suite, file);

    TCase *more = tcase_create("more files");
    tcase_add_checked_fixture(more, setup_more, teardown_more);
    tcase_add_test(more, the_last_file_counts);
    tcase_add_test(more, files_are_read_in_the_order_of_their_names);
    tcase_add_test(more, a_directory_that_cannot_be_read);
    tcase_add_test(more, a_path_is_no_pattern);
    tcase_add_test(more, faults_name_their_file);
    tcase_add_test(more, rules_are_gathered);
    suite_add_tcase(suite, more);

    tcase_add_checked_fixture(password, setup, teardown);
    tcase_add_test(password, password_file_is_read);
    tcase_add_test(password, a_credential_is_taken_on_trust_by_a_test);
    tcase_add_test(password, sentinels);
    tcase_add_test(password, nine_sentinels);
    tcase_add_test(password, password_in_the_url);
    suite_add_tcase(suite, password);
    return suite;
}
