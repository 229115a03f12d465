/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The table of options, and the lookups and reports that all steps of a reading share.
 */

#include "daemon/config/reading.h"

#include "daemon/base/alloc.h"
#include "daemon/base/log.h"
#include "daemon/config/secret.h"

#include <ctype.h>
#include <stdarg.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#define MINUTE INT64_C(60000)
#define HOUR (60 * MINUTE)
#define KIB INT64_C(1024)
#define MIB (1024 * KIB)

enum { CONFIG_WARNING_CAP = 1024 };

const struct option config_options[N_OPTIONS] = {
#define OPTION(section, key, kind, field, min, max, when, normal, help) \
    {#section, #key, OPTION_##kind, offsetof(struct config, field),     \
     min,      max,  normal,        OPTION_##when},
#include "daemon/config/options.def"
#undef OPTION
};

void config_fault(struct config_reading *reading, struct config_place place, const char *fmt, ...)
{
    va_list args;
    fprintf(reading->faults, reading->n_faults++ > 0 ? "\n%s:" : "%s:", place.path);
    fprintf(reading->faults, place.line > 0 ? "%d: " : " ", place.line);
    va_start(args, fmt);
    vfprintf(reading->faults, fmt, args);
    va_end(args);
}

/* Logs the warning, and returns its text, which the caller frees. */
static char *PRINTF_LIKE(2, 0)
    config_log_warning(struct config_place place, const char *fmt, va_list args)
{
    char text[CONFIG_WARNING_CAP];
    vsnprintf(text, sizeof(text), fmt, args);
    char *warning = place.line > 0 ? alloc_printf("%s:%d: %s", place.path, place.line, text)
                                   : alloc_printf("%s: %s", place.path, text);
    log_warning("%s", warning);
    return warning;
}

void config_warn(struct config_place place, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    free(config_log_warning(place, fmt, args));
    va_end(args);
}

void config_advise(struct config_reading *reading, struct config_place place, const char *fmt, ...)
{
    struct advice *advice = &reading->config->advice;
    va_list args;
    va_start(args, fmt);
    char *warning = config_log_warning(place, fmt, args);
    va_end(args);
    if (advice->n_warnings < ADVICE_MAX) {
        advice->warnings[advice->n_warnings++] = warning;
    } else {
        free(warning);
    }
}

bool config_is_daemon_user(const struct config_reading *reading)
{
    return !reading->is_test || reading->service != NULL;
}

struct service_file config_locate(const struct config_reading *reading, const char *path)
{
    if (path == NULL || !reading->is_test) {
        return (struct service_file){.view = SERVICE_SAME};
    }
    if (reading->service != NULL) {
        return service_locate(reading->service, path);
    }
    return (struct service_file){.view =
                                     secret_is_credential(path) ? SERVICE_UNKNOWN : SERVICE_SAME};
}

struct service_file config_locate_option(struct config_reading *reading, enum option_name option)
{
    const char *section = config_options[option].section, *key = config_options[option].key;
    struct config_place place = reading->given[option];
    struct service_file file = config_locate(reading, config_text(reading, option));
    if (file.view == SERVICE_HIDDEN) {
        config_fault(reading, place, "[%s] %s: " CONFIG_HIDDEN "; use a copy in /etc/rlockd",
                     section, key, file.origin);
    } else if (file.view == SERVICE_NO_CREDENTIAL) {
        config_fault(reading, place,
                     "[%s] %s: %s.service gets no such credential; that needs LoadCredential= in "
                     "the unit, and systemd 247 or later",
                     section, key, reading->service_name);
    } else if (file.view == SERVICE_COPY && file.fd < 0) {
        config_fault(reading, place, "[%s] %s: systemd copies it from %s, which does not exist",
                     section, key, file.origin);
    } else {
        return file;
    }
    return (struct service_file){.view = SERVICE_UNKNOWN};
}

bool config_is_stream(const char *path)
{
    struct stat st;
    return stat(path, &st) == 0 && !S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode);
}

const char *config_text(const struct config_reading *reading, enum option_name option)
{
    return *(char **)((char *)reading->config + config_options[option].offset);
}

bool config_has_variable(const char *text)
{
    for (const char *at = strchr(text, '$'); at != NULL; at = strchr(at + 1, '$')) {
        bool begins_word = at == text || !isalnum((unsigned char)at[-1]);
        if ((at[1] == '{' && strchr(at, '}') != NULL) ||
            (at[1] == '(' && strchr(at, ')') != NULL) ||
            (begins_word && isupper((unsigned char)at[1]))) {
            return true;
        }
    }
    return false;
}

size_t config_find(const char *section, const char *key)
{
    size_t i = 0;
    while (i < N_OPTIONS && (strcasecmp(config_options[i].section, section) != 0 ||
                             (key != NULL && strcasecmp(config_options[i].key, key) != 0))) {
        i++;
    }
    return i;
}

struct config_place config_either(const struct config_reading *reading, enum option_name one,
                                  enum option_name other)
{
    return reading->given[reading->given[one].path != NULL ? one : other];
}

struct config_place config_conflict(const struct config_reading *reading, enum option_name one,
                                    enum option_name other)
{
    if (reading->given[other].is_variable && !reading->given[one].is_variable) {
        return reading->given[other];
    }
    return config_either(reading, one, other);
}
