/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Shares the terminal between rlock and its command.
 *
 * The terminal stays with rlock's own process group, as if there were only one, so that Ctrl-C and
 * Ctrl-Z reach a whole pipeline or script. rlock passes them on. If the command reads the terminal
 * or changes its settings, the kernel stops it, because it is a background group. Only then is the
 * terminal lent to it.
 */

#include <stdbool.h>
#include <sys/types.h>

struct terminal {
    int fd;       /* the controlling terminal; -1: there is none */
    pid_t group;  /* the command's */
    bool is_lent; /* the command's group is in the foreground */
};

void terminal_open(struct terminal *terminal, pid_t group);
void terminal_close(struct terminal *terminal); /* takes the terminal back if it is lent */

/* Handles a stop of the command by that signal. True: the command must be continued at once.
 * Otherwise the shell or another process continues it; if it is the shell, this process has been
 * stopped and continued meanwhile. */
bool terminal_settle_stop(struct terminal *terminal, int signo);
