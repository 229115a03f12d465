/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * rlock, the command line of rlockd: finds the command and calls it. It uses librlock alone to talk
 * to the daemon.
 *
 *     main.c --> run, hold --> lock_holder (lock, signals, clock) --> librlock --> the daemon
 *           |      |--> child (process group, what it leaves behind)   ^
 *           |      `--> parent (terminal), guard: see parent.h         |
 *           `--> show, admin, take --> query --------------------------'
 */

#include "proto/cli/args.h"
#include "proto/cli/commands.h"
#include "proto/cli/query.h"
#include "proto/cli/text.h"
#include "proto/version.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <unistd.h>

static const char help[] =
    "usage: rlock run  [OPTION...] KEY [--] COMMAND [ARG...] | KEY -c STRING\n"
    "       rlock hold [OPTION...] KEY       hold a lock until a signal comes\n"
    "       rlock take KEY --for TIME        for whoever has the token it prints\n"
    "       rlock give KEY TOKEN | extend KEY TOKEN --for TIME | note KEY TEXT\n"
    "       rlock list [--all-hosts] [PREFIX] | show KEY | history [KEY]  who has it\n"
    "       rlock top | watch KEY            the same, live; a line for each holder\n"
    "       rlock doctor | stats | ping [--redis]   what is wrong; counters; is it up\n"
    "       rlock force-unlock KEY           take it away from whoever has it\n"
    "       rlock admin replace              the daemon, while locks are held\n"
    "       rlock call METHOD [JSON]         any method of the protocol\n"
    "\n"
    "  -n, --nonblock            do not wait for the lock\n"
    "  -w, --wait TIME           wait that long (30s): 5, 0.5, 10m, forever\n"
    "  -s, --shared  --limit N [--permits M]   beside sharers; beside N-M others\n"
    "  -K, --key KEY             a further one: all or none\n"
    "      --at-least TIME [--on-success]   it stays taken for so long: once an hour\n"
    "  -t, --ttl TIME            its expiry if this host dies; renewed until then\n"
    "  -E, --conflict-exit-code CODE   the status if somebody else has the lock (1)\n"
    "  -k, --kill-after TIME  --yield SIGNAL   run: if it is lost; if others wait\n"
    "      --stdin  --die-with-parent  --pidfile FILE   hold: how it ends\n"
    "  -q  --verbose  --note TEXT  --connect-wait TIME  --json  --prometheus  -V\n"
    "\n"
    "Exit status: the command's, 128 + n if signal n ended it; 1 somebody else has\n"
    "the lock, 75 lost, 69 no daemon or Redis, 64 usage. Everything else: man rlock.\n";

/* `run` or `ask` is set. */
static const struct cli_command {
    const char *name;
    enum args_shape shape;
    int (*run)(const struct args *args);
    int (*ask)(struct query *query, const struct args *args);
} commands[] = {
    {"run", ARGS_RUN, run_command, NULL},
    {"hold", ARGS_HOLD, hold_command, NULL},
    {"top", ARGS_TOP, top_command, NULL},
    {"take", ARGS_TAKE, NULL, take_command},
    {"give", ARGS_TOKEN, NULL, take_give_back},
    {"extend", ARGS_TOKEN, NULL, take_extend},
    {"note", ARGS_NOTE, NULL, note_change},
    {"list", ARGS_LIST, NULL, show_list},
    {"show", ARGS_SHOW_ONE, NULL, show_key},
    {"history", ARGS_HISTORY, NULL, show_history},
    {"doctor", ARGS_NONE, NULL, doctor_command},
    {"watch", ARGS_SHOW_ONE, NULL, watch_key},
    {"stats", ARGS_STATS, NULL, show_stats},
    {"ping", ARGS_PING, NULL, show_ping},
    {"force-unlock", ARGS_FORCE, NULL, admin_force_unlock},
    {"admin", ARGS_SHOW_ONE, NULL, admin_daemon},
    {"call", ARGS_CALL, NULL, admin_call},
};

static const struct cli_command *command_find(const char *name)
{
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        if (strcmp(commands[i].name, name) == 0) {
            return &commands[i];
        }
    }
    return NULL;
}

/* If a standard descriptor is closed, the connection would get its number and receive messages for
 * stderr. The command still finds it closed. */
static void command_keep_standard_fds(void)
{
    int fd;
    do {
        fd = open("/dev/null", O_RDWR | O_CLOEXEC);
    } while (fd >= 0 && fd <= STDERR_FILENO);
    close(fd);
}

static int command_call(const struct cli_command *command, int argc, char **argv)
{
    struct args args;
    int status = args_parse(command->shape, argc, argv, &args);
    if (status < 0) {
        fputs(help, stdout);
        return EXIT_SUCCESS;
    }
    if (status > 0) {
        return status;
    }
    return command->run != NULL ? command->run(&args) : query_run(command->ask, &args);
}

int main(int argc, char **argv)
{
    const char *name = argc > 1 ? argv[1] : "";
    const struct cli_command *command = command_find(name);
    int status = EXIT_SUCCESS;
    command_keep_standard_fds();
    if (command != NULL) {
        status = command_call(command, argc - 1, argv + 1);
    } else if (strcmp(name, "-h") == 0 || strcmp(name, "--help") == 0) {
        fputs(help, stdout);
    } else if (strcmp(name, "-V") == 0 || strcmp(name, "--version") == 0) {
        printf("rlock %s\n", rlockd_version);
    } else if (name[0] == '\0') {
        fputs(help, stderr);
        return EX_USAGE;
    } else {
        text_warn("there is no command \"%s\"; see rlock --help", name);
        return EX_USAGE;
    }
    if (fflush(stdout) != 0 && status == EXIT_SUCCESS) {
        text_warn("cannot write the output");
        status = EX_IOERR;
    }
    return status;
}
