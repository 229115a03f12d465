/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: outage_client [WORD...]
 *
 * The program in C for test_c_and_php_outages.c, which describes its dialogue. The words are
 * options of the lock (job, on_success, ttl, refresh, share), and the calls that end it.
 */

#include <rlock.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TTL_MS = 120000, DAY_MS = 86400000 };

static char **words;

static bool has(const char *word)
{
    for (char **each = words; *each != NULL; each++) {
        if (strcmp(*each, word) == 0) {
            return true;
        }
    }
    return false;
}

static void report_and_wait(const char *text)
{
    char line[8];
    if (puts(text) == EOF || fflush(stdout) != 0 || fgets(line, sizeof(line), stdin) == NULL) {
        exit(0);
    }
}

static struct rlock *acquire(struct rlock_client *client)
{
    struct rlock_options options = {.ttl_ms = has("ttl") ? TTL_MS : 0,
                                    .wait_ms = RLOCK_DEFAULT,
                                    .once_per_ms = has("job") ? DAY_MS : 0,
                                    .on_success = has("on_success")};
    struct rlock *lock = NULL;
    if ((has("share") && rlock_share(client) < 0) ||
        rlock_lock(client, "k", &options, RLOCK_FOREVER, &lock) != 0 ||
        (has("refresh") && rlock_refresh(lock, TTL_MS, RLOCK_FOREVER) != 0)) {
        (void)puts(rlock_error_text(client));
        exit(1);
    }
    return lock;
}

int main(int argc, char **argv)
{
    struct rlock_client *client = NULL;
    words = argv + 1;
    if (argc < 2 || rlock_open(NULL, RLOCK_FOREVER, &client) != 0) {
        return 1;
    }
    struct rlock *lock = acquire(client);
    report_and_wait("works");
    if (has("check")) {
        report_and_wait(rlock_valid(lock) ? "valid" : "not valid");
    }
    rlock_set_exit_status(lock, 0);
    if (has("unlock") || has("brief_unlock")) {
        (void)rlock_unlock(lock, has("unlock") ? RLOCK_FOREVER : 1);
    }
    if (has("free")) {
        rlock_free(lock);
    }
    if (has("close")) {
        rlock_close(client);
    }
    report_and_wait("released");
    lock = acquire(client);
    report_and_wait("works");
    report_and_wait(rlock_valid(lock) ? "valid" : "not valid");
    return 0;
}
