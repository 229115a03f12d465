/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The log: one line per fact, to stderr. If systemd's journal reads stderr, the line begins with
 * the syslog priority ("<6>..."); if it is a file, with the time. Logging never blocks: if stderr
 * does not take a line, the line is dropped and counted. Foreign text must have gone through
 * text_safe() (text.h).
 */

#include "daemon/base/err.h"

#include <stddef.h>
#include <stdint.h>

enum log_level {
    LOG_LEVEL_ERROR = 3,
    LOG_LEVEL_WARNING = 4,
    LOG_LEVEL_NOTICE = 5,
    LOG_LEVEL_INFO = 6,
    LOG_LEVEL_DEBUG = 7
};

void log_setup(enum log_level level, bool with_priority);
enum log_level log_set_level(enum log_level level); /* returns the previous level */
bool log_is_to_systemd(void); /* stderr is a stream to the journal, which needs priorities */
/* Sends lines with a priority to the journal's socket at `path`, where they have fields
 * (log_systemd.h). They go to stderr only if that fails. Do not use this in a process that may end
 * at once: the journal could not find out which process has sent its last lines. */
void log_use_systemd(const char *path);
bool log_is_on(enum log_level level);
void log_line(enum log_level level, const char *fmt, ...) PRINTF_LIKE(2, 3);
enum { LOG_FACTS_MAX = 768 }; /* bytes */
/* Logs a line that is formatted already, without control characters, in which each name=value is a
 * field, as in log_systemd.h. This is for lines that may come thousands of times a second: many are
 * written at once, by log_flush() or before the next other line. */
void log_facts(enum log_level level, const char *line, size_t len);
bool log_needs_flush(void);
void log_flush(void);
uint64_t log_dropped(void); /* lines that could not be written since the start */

#define log_error(...) log_line(LOG_LEVEL_ERROR, __VA_ARGS__)
#define log_warning(...) log_line(LOG_LEVEL_WARNING, __VA_ARGS__)
#define log_notice(...) log_line(LOG_LEVEL_NOTICE, __VA_ARGS__)
#define log_info(...) log_line(LOG_LEVEL_INFO, __VA_ARGS__)
#define log_debug(...)                              \
    do {                                            \
        if (log_is_on(LOG_LEVEL_DEBUG))             \
            log_line(LOG_LEVEL_DEBUG, __VA_ARGS__); \
    } while (0)

/* Allows at most so many lines of a kind in `every_ms`. The next line then says how many were left
 * out. */
enum { LOG_SELDOM_MS = 60000 }; /* the usual `every_ms` */
struct log_limit {
    uint32_t burst;   /* lines allowed per interval; 0 means 1 */
    uint32_t n_said;  /* lines logged in this interval */
    int64_t since_ms; /* when the interval began; 0: no line yet */
    uint64_t held_back;
};
void log_limited(struct log_limit *limit, int64_t every_ms, enum log_level level, const char *fmt,
                 ...) PRINTF_LIKE(4, 5);
/* The same in two steps, if the message is expensive to make. The first function returns whether
 * there will be a line; otherwise it counts as left out. The second one logs the line, in which
 * each name=value is a field, as in log_systemd.h. */
bool log_is_due(struct log_limit *limit, int64_t every_ms, enum log_level level);
void log_due(struct log_limit *limit, enum log_level level, const char *fmt, ...) PRINTF_LIKE(3, 4);
