/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * rlock, the command line of rlockd: parses the line and calls its command. It uses librlock alone
 * to talk to the daemon. syntax.c has the table of all commands.
 *
 *     main.c --> run, hold, take --> acquire (until the grant) --> link --> librlock --> the daemon
 *           |--> run, hold --> lock_holder (after the grant) --------^
 *           |      |--> child (process group, what it leaves behind) |
 *           |      `--> parent (terminal), guard: see parent.h       |
 *           |--> show, admin, give, doctor --> query ----------------'
 *           `--> parse, help, complete --> syntax
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/socket_path.h"
#include "proto/cli/base/text.h"
#include "proto/cli/process/child.h"
#include "proto/cli/process/signals.h"
#include "proto/cli/query/query.h"
#include "proto/cli/syntax/complete.h"
#include "proto/cli/syntax/help.h"
#include "proto/cli/syntax/parse.h"
#include "proto/cli/syntax/syntax.h"
#include "proto/version.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

/* If a standard descriptor is closed, the connection would get its number and receive messages for
 * stderr. The command still finds it closed. */
static void main_keep_standard_fds(void)
{
    int fd;
    do {
        fd = child_open_null();
    } while (fd >= 0 && fd <= STDERR_FILENO);
    close(fd);
}

static int main_call(const struct syntax_command *command, const struct args *args)
{
    bool runs_program = syntax_has_operand(command, SYNTAX_OPERAND_PROGRAM);
    if (args->socket != NULL && !socket_path_choose(args->socket, runs_program)) {
        text_warn("--socket: cannot set RLOCK_SOCKET: %s", strerror(errno));
        return EX_OSERR;
    }
    socket_path_find_default();
    if (command->run != NULL) {
        return command->run(args);
    }
    signals_end_first_process();
    return query_run(command->ask, args);
}

/* `words` are the words after "rlock", which are parsed into `args`. Returns the exit status. */
static int main_obey(char **words, struct args *args)
{
    const struct syntax_command *command;
    if (words[0] != NULL && strcmp(words[0], COMPLETE_OPTION) == 0) {
        complete_print(words + 1);
        return EXIT_SUCCESS;
    }
    switch (parse_line(words, &command, args)) {
    case PARSE_COMMAND:
        return main_call(command, args);
    case PARSE_HELP:
        if (command != NULL) {
            help_print_command(command);
        } else {
            help_print_overview(stdout);
        }
        return EXIT_SUCCESS;
    case PARSE_VERSION:
        printf("rlock %s\n", rlockd_version);
        return EXIT_SUCCESS;
    case PARSE_MISTAKE:
        break;
    }
    return EX_USAGE;
}

int main(int argc, char **argv)
{
    struct args args = {0};
    main_keep_standard_fds();
    int status = main_obey(argc > 0 ? argv + 1 : argv, &args);
    members_free(&args.members);
    if (fflush(stdout) != 0 && status == EXIT_SUCCESS) {
        text_warn("cannot write to standard output: %s", strerror(errno));
        return EX_IOERR;
    }
    return status;
}
