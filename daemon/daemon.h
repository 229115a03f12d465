/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Runs the daemon: builds all parts, runs the loop until a signal stops it, and takes everything
 * down again.
 */

struct config;

/* Returns the exit status of the process: 0 after SIGTERM or SIGINT, 1 if it could not start, which
 * is logged. Takes `config`, and frees it. On SIGHUP it reads `config_path` again, with
 * config_load(); NULL is the default file, which need not exist. `predecessor_fd` is the state that
 * an earlier program in the same process has left (replace.h), or -1. */
int daemon_run(struct config *config, const char *config_path, int predecessor_fd);

/* Notifies systemd if the errors of config_load() are about a missing redis.url. */
void daemon_report_bad_config(const char *error);
