/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads and checks the configuration: its files, and the variables that override them.
 */

#include "daemon/base/err.h"
#include "daemon/config/fields.h"

#include <stdio.h>

#define CONFIG_DIR "/etc/rlockd"
#define CONFIG_PATH CONFIG_DIR "/rlockd.conf"
#define CONFIG_ERROR_CAP 4096
/* Part of the error for a missing or empty redis.url. systemd/dist/ways.sh looks for this text. */
#define CONFIG_URL_IS_REQUIRED "must name the Redis that all hosts share"

/* Reads the file `path`, then the files PATH.d/NAME.conf in the order of their names, then the
 * variables RLOCKD_SECTION_OPTION. Each can set every option again. If `path` is NULL, it is
 * CONFIG_PATH, and need not exist, because the others can set redis.url. Returns 0 and a
 * configuration that the caller frees with config_free(); or CONFIG_E_BAD, with a line for each
 * error in ret_error: file and line or variable, section, key, and what is allowed. */
enum { CONFIG_E_BAD = 1 };
int config_load(struct config **ret, const char *path, char ret_error[CONFIG_ERROR_CAP]) MUST_CHECK;
/* Loads the files of the running configuration again, only for a comparison with it. This is quick
 * enough for a client's request: it looks up no users or groups, loads no certificates, opens no
 * pipes, and logs nothing. */
int config_preview(struct config **ret, const struct config *running,
                   char ret_error[CONFIG_ERROR_CAP]) MUST_CHECK;
/* Only checks the configuration, and prints every option to `out`, unless that is NULL. If root
 * checks the files of a service, the process becomes that service's user; see service.h. */
int config_test(const char *path, FILE *out, char ret_error[CONFIG_ERROR_CAP]) MUST_CHECK;
/* Logs each error in a line of its own, after `prefix`. */
void config_log_faults(const char *prefix, const char *error);
struct config *config_free(struct config *config); /* returns NULL; wipes the password */
