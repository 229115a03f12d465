/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A program as people have written it with the rlock.h of an earlier release, with the functions
 * and members that there have always been. run.sh compiles it with old headers, and runs it with
 * today's librlock.so. Its argument is what lies in memory behind the options: not theirs.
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

#ifdef RLOCK_OPTIONS
/* A huge number is refused. It does not make the library drop the options that follow it. */
static void program_check_huge(void)
{
    struct rlock_client *client = program_open();
    struct rlock_options options = RLOCK_OPTIONS;
    struct rlock *lock;
    options.more_keys = (const char *const[]){"second", NULL};
    options.at_least_ms = INT64_MAX;
    program_check(rlock_try(client, "first", &options, 5000, &lock) == RLOCK_E_INVALID_PARAMS,
                  "a huge at_least_ms", client);
    rlock_close(client);
}
#endif

int main(int argc, char **argv)
{
    struct {
        struct rlock_options options;
        int64_t behind[4];
    } a = {.options = {.ttl_ms = 5000, .wait_ms = 100, .note = "a note"}};
    for (int i = 0; i < 4; i++) {
        a.behind[i] = argc > 1 ? strtoll(argv[1], NULL, 0) : 0;
    }
    struct rlock_client *one = program_open(), *other = program_open();
    struct rlock *held, *second;
    struct rlock_list *list;

    program_check(rlock_lock(one, "program", &a.options, 5000, &held) == 0, "lock", one);
    program_check(rlock_lock(other, "program", &a.options, 5000, &second) == RLOCK_E_TIMEOUT,
                  "a second client has got an exclusive lock", other);
    program_check(rlock_try(other, "program", &a.options, 5000, &second) == RLOCK_E_HELD, "try",
                  other);

    program_check(rlock_lock_start(other, "program", &a.options, &second) == 0, "start", other);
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
#ifdef RLOCK_OPTIONS
    program_check_huge();
#endif
    return EXIT_SUCCESS;
}
