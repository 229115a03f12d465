/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Messages and texts of rlock for people. Keys, commands and notes are other people's text:
 * characters that move the cursor or change the direction of the line never reach a terminal.
 */

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

struct rlock_error;

enum { TEXT_AGE_CAP = 32, TEXT_TIME_CAP = 32, TEXT_USER_CAP = 64, TEXT_HOLDER_CAP = 512 };

/* One line on stderr, with "rlock: " before it, in one write. */
void text_warn(const char *fmt, ...) __attribute__((format(printf, 1, 2)));

/* Whether standard error is a terminal or systemd's journal, where a line causes no mail. */
bool text_warns_to_terminal_or_journal(void);

/* From now on, text_warn() never blocks, because it only queues its line; see outlet.h. The process
 * must call one of the next two functions before it exits. */
void text_queue_warnings(void);
/* As outlet_flush(). False: lines are still queued. */
bool text_flush_warnings(int64_t max_ms);
/* Waits without a limit until the queued lines have been written. */
void text_drain_warnings(void);

/* One line on stdout, after a title that is padded to `width`. */
void text_line(int width, const char *title, const char *fmt, ...)
    __attribute__((format(printf, 3, 4)));

/*
 * Prints `what` and the error's message, or librlock's message for the code (`error` NULL). Returns
 * the exit status: EX_USAGE; EX_UNAVAILABLE if the daemon or Redis is the cause; otherwise 1.
 */
int text_warn_failure(int code, const struct rlock_error *error, const char *what);

/* Returns the length of a message of librlock without the keys at its end. rlock names the key in
 * its own words. */
size_t text_len_without_keys(const char *message);
/* Returns a copy of an error of librlock whose message lacks these keys. */
struct rlock_error text_error_without_keys(const struct rlock_error *error);

/* Prints a value as one line of JSON. On a terminal, characters that could control it are written
 * as \\u and four digits, which means the same. */
void text_print_json(const json_t *value);

/* Replaces characters that control the terminal, change the direction of the text or are invisible
 * by a question mark. */
void text_clean(char *text);
/* Like text_clean(), and replaces blanks by underscores, so that a shell reads one field. */
void text_make_word(char *text);

size_t text_width(const char *text); /* in columns of a terminal */
/* Cuts the text to that many columns; a cut text ends with an ellipsis. */
void text_cut(char *text, size_t width);
/* Like text_cut(), but cuts out the middle, because both ends of a command say most. */
void text_cut_middle(char *text, size_t width);
/* Like text_cut(), but keeps `end_width` columns of the end, which must be fewer than `width`. */
void text_cut_before_end(char *text, size_t width, size_t end_width);

/* "0.4s", "12s", "3m20s", "5h12m", "2d3h"; "-" for what is not known (negative). Returns ret. */
const char *text_age(int64_t ms, char ret[TEXT_AGE_CAP]);
/* "2026-12-22 03:00:07", by the clock of this host: so long from now, or before now if it is
 * negative. Returns ret. */
const char *text_time(int64_t in_ms, char ret[TEXT_TIME_CAP]);
/* The same without the year: "Dec 22 03:00:07". */
const char *text_short_time(int64_t in_ms, char ret[TEXT_TIME_CAP]);
/* The user's name, or the number where there is none. Returns ret. */
const char *text_user(int64_t uid, char ret[TEXT_USER_CAP]);
/* The reason why a key in that state has no known holder: "(held on another host)". */
const char *text_absence(const char *state);
