/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Uses each struct of rlock.h. run.sh compiles and links it with the last release, and upgrade.sh
 * runs it with today's librlock.so.
 */

#include <rlock.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static struct rlock_client *program_open(void)
{
    struct rlock_client *client;
    int r = rlock_open(NULL, 5000, &client);
    if (r != 0) {
        fprintf(stderr, "no daemon: %s\n", rlock_strerror(r));
        exit(EXIT_FAILURE);
    }
    return client;
}

static void program_check(int is_right, const char *what, const struct rlock_client *client)
{
    if (!is_right) {
        fprintf(stderr, "%s: %s\n", what, rlock_error(client)->message);
        exit(EXIT_FAILURE);
    }
}

int main(void)
{
    struct rlock_options options = RLOCK_OPTIONS;
    options.ttl_ms = 60000;
    options.wait_ms = 100;
    options.note = "a note";
    struct rlock_client *one = program_open(), *other = program_open();
    struct rlock *held, *second;
    struct rlock_list *list;

    program_check(rlock_lock(one, "program", &options, 5000, &held) == 0, "lock", one);
    program_check(rlock_lock(other, "program", &options, 5000, &second) == RLOCK_E_TIMEOUT,
                  "a second client has got an exclusive lock", other);
    program_check(rlock_try(other, "program", &options, 5000, &second) == RLOCK_E_HELD, "try",
                  other);

    options.wait_ms = 60000;
    program_check(rlock_lock_start(other, "program", &options, &second) == 0, "start", other);
    program_check(rlock_inspect(one, "program", 5000, &list) == 0, "inspect", one);
    const struct rlock_info *info = &list->locks[0];
    program_check(info->fence == rlock_fence(held) && info->holder->pid == getpid() &&
                      strcmp(info->holder->note, "a note") == 0,
                  "who holds it", one);
    program_check(info->n_waiting == 1 && info->waiting[0].pid == getpid() &&
                      strcmp(info->waiting[0].note, "a note") == 0,
                  "who waits", one);
    rlock_list_free(list);

    program_check(rlock_unlock(held, 5000) == 0, "unlock", one);
    rlock_free(held);
    rlock_free(second);
    program_check(rlock_list(one, "none", NULL, 0, 5000, &list) == 0 && list->n_locks == 0, "list",
                  one);
    rlock_list_free(list);
    rlock_close(other);
    rlock_close(one);
    return EXIT_SUCCESS;
}
