/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Names the variable of each option, and finds variables whose names seem to be mistyped.
 *
 * An unknown name cannot be an error: Kubernetes sets variables for every service, such as
 * RLOCKD_REDIS_PORT for a service that is called rlockd-redis.
 */

#include "daemon/config/environment.h"

#include "daemon/base/log.h"
#include "daemon/config/reading.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#define ENVIRONMENT_PREFIX "RLOCKD_"
#define ENVIRONMENT_NAME_BYTES "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.-"

enum { ENVIRONMENT_NAME_CAP = 64 };

const char *environment_name(size_t i)
{
    static char names[N_OPTIONS][ENVIRONMENT_NAME_CAP];
    char *name = names[i];
    if (name[0] == '\0') {
        snprintf(name, ENVIRONMENT_NAME_CAP, ENVIRONMENT_PREFIX "%s_%s", config_options[i].section,
                 config_options[i].key);
        for (char *at = name; *at != '\0'; at++) {
            *at = (char)toupper((unsigned char)*at);
        }
    }
    return name;
}

void environment_log_overrides(void)
{
    char names[N_OPTIONS * (ENVIRONMENT_NAME_CAP + 2)];
    size_t len = 0;
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (getenv(environment_name(i)) != NULL) {
            len += (size_t)snprintf(names + len, sizeof(names) - len, "%s%s", len > 0 ? ", " : "",
                                    environment_name(i));
        }
    }
    if (len > 0) {
        log_info("options from the environment: %s", names);
    }
}

/* --- near misses ------------------------------------------------------------------------------ */

static bool environment_begins(const char *text, const char *begin)
{
    return strncasecmp(text, begin, strlen(begin)) == 0;
}

static bool environment_ends(const char *text, const char *end)
{
    size_t len = strlen(text), end_len = strlen(end);
    return len >= end_len && strcasecmp(text + len - end_len, end) == 0;
}

/* For a service NAME, Kubernetes sets NAME_SERVICE_HOST, NAME_SERVICE_PORT..., NAME_PORT_80_TCP...
 * and NAME_PORT=tcp://... */
static bool environment_is_of_kubernetes(const char *name, const char *variable)
{
    return strstr(name, "_SERVICE_") != NULL || strstr(name, "_PORT_") != NULL ||
           (environment_ends(name, "_PORT") && strstr(variable, "://") != NULL);
}

/* Whether the name has a section of ours at its start, or the key of an option at its end. */
static bool environment_resembles_option(const char *name)
{
    if (!environment_begins(name, ENVIRONMENT_PREFIX)) {
        return false;
    }
    const char *rest = name + strlen(ENVIRONMENT_PREFIX);
    for (size_t i = 0; i < N_OPTIONS; i++) {
        if (environment_begins(rest, config_options[i].section) ||
            environment_ends(rest, config_options[i].key)) {
            return true;
        }
    }
    return environment_ends(rest, "password");
}

/* The option whose variable is `name`, but with the prefix of the clients' variables; or
 * N_OPTIONS. */
static size_t environment_find_with_client_prefix(const char *name)
{
    static const char prefix[] = "RLOCK_";
    for (size_t i = 0; i < N_OPTIONS && environment_begins(name, prefix); i++) {
        if (strcmp(name + strlen(prefix), environment_name(i) + strlen(ENVIRONMENT_PREFIX)) == 0) {
            return i;
        }
    }
    return N_OPTIONS;
}

static bool environment_is_option(const char *variable)
{
    for (size_t i = 0; i < N_OPTIONS; i++) {
        size_t len = strlen(environment_name(i));
        if (strncmp(variable, environment_name(i), len) == 0 && variable[len] == '=') {
            return true;
        }
    }
    return false;
}

/* `variable` is NAME=VALUE. */
static void environment_warn_of_near_miss(const char *variable)
{
    /* After a slip such as NAME:VALUE, the text before the first = can contain a password. */
    char name[ENVIRONMENT_NAME_CAP];
    snprintf(name, sizeof(name), "%.*s", (int)strspn(variable, ENVIRONMENT_NAME_BYTES), variable);
    if (environment_is_option(variable) || environment_is_of_kubernetes(name, variable)) {
        return;
    }
    size_t meant = environment_find_with_client_prefix(name);
    if (meant < N_OPTIONS) {
        log_warning("%s: is ignored: did you mean %s?", name, environment_name(meant));
        return;
    }
    if (!environment_resembles_option(name)) {
        return;
    }
    const char *remedy = "write " ENVIRONMENT_PREFIX "SECTION_OPTION=VALUE, with a name in upper "
                         "case; `rlockd --show-config` lists the options";
    if (environment_ends(name, "password")) {
        remedy = "use an option password_file, or put the password into RLOCKD_REDIS_URL";
    }
    log_warning("%s: is ignored, because it names no option: %s", name, remedy);
}

void environment_warn_of_near_misses(void)
{
    for (char **variable = environ; variable != NULL && *variable != NULL; variable++) {
        environment_warn_of_near_miss(*variable);
    }
}
