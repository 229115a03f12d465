/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The screen of `rlock top`:
 *
 *     head                                      the state of the daemon
 *     KEY    WAITING GRANTS LAST MINUTE ...     a row for each key; one of them is selected
 *     foot                                      questions, and the keys that can be typed
 *
 * Only changes are sent to the terminal.
 */

#include <stddef.h>

struct top_keys;

/* Ctrl-Z is read as a key, and top.c stops the job. As a signal it could get lost, since ncurses
 * ignores it while it draws. */
enum { TOP_SCREEN_STOP = 'Z' & 0x1f };

int top_screen_open(void); /* 0, or an exit status after a message */
void top_screen_close(void);

size_t top_screen_n_rows(void); /* how many keys fit on the screen */
void top_screen_draw(const struct top_keys *top_keys, size_t selected, const char *head,
                     const char *foot);
