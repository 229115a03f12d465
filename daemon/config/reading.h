/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The state while the configuration is read: config.c fills it in, check.c checks it, show.c prints
 * it.
 */

#include "daemon/base/err.h"
#include "daemon/config/fields.h"
#include "daemon/config/option.h"
#include "daemon/config/service.h"

#include <stdio.h>

enum option_name {
#define OPTION(section, key, kind, field, min, max, when, normal, help) OPTION_IS_##section##_##key,
#include "daemon/config/options.def"
#undef OPTION
    N_OPTIONS,
};

extern const struct option config_options[N_OPTIONS];

/* A place in a file, or an environment variable. Without a path it is no place at all. */
struct config_place {
    const char *path; /* of the file; or the name of the variable */
    int line;         /* counted from 1; 0: the file as a whole, or a variable */
    bool is_variable;
};

enum { CONFIG_SERVICE_CAP = 256 };

/* One reading of the files and of the environment. */
struct config_reading {
    struct config *config;
    struct config_place here;
    const char *setup_file; /* see struct config; NULL: no file has set such an option yet */
    const char *section;    /* the current section; NULL: none yet; "": an unknown one */
    struct config_place given[N_OPTIONS]; /* where each option was set last */
    const char *derived[N_OPTIONS];       /* the source of a value that no file sets */
    struct config_place *rules_given;     /* for each rule of [acl] */
    struct config_place empty_rule;       /* the last `allow =` without a value */
    bool is_test;                         /* `rlockd -t`: the daemon will not start */
    const struct config *running;         /* NULL unless this is config_preview() */
    FILE *faults;                         /* a line per error, with its place */
    size_t n_faults;
    char service_name[CONFIG_SERVICE_CAP]; /* the service that reads these files; "": none */
    char *default_password_file;           /* that of this service; NULL: none */
    struct service *service;               /* NULL unless this is a test that runs as the service */
};

/* Adds an error, in a line of its own. Text that does not fit is cut. */
void config_fault(struct config_reading *reading, struct config_place place, const char *fmt, ...)
    PRINTF_LIKE(3, 4);
/* Logs a warning that begins with the place. */
void config_warn(struct config_place place, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* The same for a warning that `rlock doctor` repeats, to any client. */
void config_advise(struct config_reading *reading, struct config_place place, const char *fmt, ...)
    PRINTF_LIKE(3, 4);

/* Whether this process has the daemon's permissions. Anybody can run a test. */
bool config_is_daemon_user(const struct config_reading *reading);
/* Returns what the daemon will find at the path. Outside a test, that is SERVICE_SAME. */
struct service_file config_locate(const struct config_reading *reading, const char *path);
/* The same for the file that an option names. If the service will lack that file, adds an error
 * and returns SERVICE_UNKNOWN, so that the caller does not read it. */
struct service_file config_locate_option(struct config_reading *reading, enum option_name option);
#define CONFIG_HIDDEN "systemd hides %s from the service"

/* Whether the path is a pipe or a device, whose content cannot be read a second time. */
bool config_is_stream(const char *path);

/* The value of an option whose kind is a text; NULL: none. */
const char *config_text(const struct config_reading *reading, enum option_name option);
/* Whether the text has ${NAME}, $(NAME), or a word that begins like $NAME. */
bool config_has_variable(const char *text);

/* The number of an option, or N_OPTIONS. If `key` is NULL, the first one of the section. */
size_t config_find(const char *section, const char *key);
/* The place where `one` was set, or that of `other` if `one` was not set. */
struct config_place config_either(const struct config_reading *reading, enum option_name one,
                                  enum option_name other);
/* The place to name if two options do not fit together: as config_either(), but a variable comes
 * before a file, because it was applied last. */
struct config_place config_conflict(const struct config_reading *reading, enum option_name one,
                                    enum option_name other);

/* Logs a warning if the value that the current place gives to option `i` seems to contain a
 * variable. The warning does not quote the value, which might be secret. */
void config_warn_of_variable(const struct config_reading *reading, size_t i, const char *value);
/* Checks what involves several options, and loads what some options refer to: passwords,
 * certificates, the address of Redis. Adds what it finds to the errors. */
void config_check(struct config_reading *reading);
/* Prints the configuration as it was understood, for `rlockd --show-config`. */
void config_show(const struct config_reading *reading, FILE *out);
