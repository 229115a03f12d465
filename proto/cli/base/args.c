/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/base/args.h"

#include "proto/cli/base/path.h"
#include "proto/rlock.h"

#include <stdlib.h>
#include <string.h>

enum { ARGS_CONNECT_WAIT_MS = 5000 }; /* without --connect-wait */

bool args_tells_conflicts(const struct args *args)
{
    return args->is_verbose || (!args->is_quiet && !args->expects_conflict);
}

bool args_is_detached(const struct args *args)
{
    return args->for_ms != 0;
}

const char *args_key(const struct args *args, size_t at)
{
    return at == 0 ? args->operand : args->more_keys[at - 1];
}

void args_set_keys(struct args *args, const char *const *keys, size_t n_keys)
{
    args->operand = keys[0];
    args->n_more_keys = n_keys - 1;
    for (size_t i = 1; i < n_keys; i++) {
        args->more_keys[i - 1] = keys[i];
    }
    args->more_keys[args->n_more_keys] = NULL;
}

bool args_has_connect_wait(const struct args *args)
{
    return args->connect_wait_ms != RLOCK_DEFAULT;
}

int64_t args_patience_ms(const struct args *args)
{
    int64_t most_ms = args_has_connect_wait(args) ? args->connect_wait_ms : ARGS_CONNECT_WAIT_MS;
    return args->wait_ms >= 0 && args->wait_ms < most_ms ? args->wait_ms : most_ms;
}

char *args_shell(void)
{
    static char standard[] = "/bin/sh";
    char *shell = getenv("SHELL");
    if (shell == NULL || shell[0] == '\0') {
        return standard;
    }
    /* For a system user, sudo and systemd set $SHELL to a program that only refuses a login. */
    const char *name = path_name(shell);
    return strcmp(name, "nologin") == 0 || strcmp(name, "false") == 0 ? standard : shell;
}
