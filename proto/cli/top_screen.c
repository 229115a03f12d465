/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Draws the screen of `rlock top` with ncurses. ncurses compares each screen with the one before,
 * so all of it is drawn anew each time. Text that is too long for its column is cut.
 */

#include "proto/cli/top_screen.h"

#include "proto/cli/reply.h"
#include "proto/cli/text.h"
#include "proto/cli/top_keys.h"
#include "proto/rlock.h"

#include <inttypes.h>
#include <locale.h>
#include <ncurses.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <term.h>
#include <termios.h>
#include <unistd.h>

enum { TOP_SCREEN_AROUND = 3, TOP_SCREEN_ESCAPE_MS = 100 }; /* head, titles and foot */

/* The columns for key and holder share the rest of the width. */
enum {
    TOP_SCREEN_KEY,
    TOP_SCREEN_WAITING,
    TOP_SCREEN_GRANTS,
    TOP_SCREEN_MINUTE,
    TOP_SCREEN_HELD,
    TOP_SCREEN_HOLDER
};
static const struct top_screen_column {
    const char *title;
    int width; /* 0: a share of the rest */
} top_screen_columns[] = {
    [TOP_SCREEN_KEY] = {"KEY", 0},       [TOP_SCREEN_WAITING] = {"WAITING", 7},
    [TOP_SCREEN_GRANTS] = {"GRANTS", 6}, [TOP_SCREEN_MINUTE] = {"LAST MINUTE", TOP_KEYS_SLOTS},
    [TOP_SCREEN_HELD] = {"HELD", 6},     [TOP_SCREEN_HOLDER] = {"HOLDER", 0},
};
enum { TOP_SCREEN_COLUMNS = sizeof(top_screen_columns) / sizeof(top_screen_columns[0]) };

static void top_screen_read_stops(void)
{
    struct termios settings;
    if (tcgetattr(STDIN_FILENO, &settings) == 0) {
        settings.c_cc[VSUSP] = _POSIX_VDISABLE;
        (void)tcsetattr(STDIN_FILENO, TCSADRAIN, &settings); /* on failure it stays a signal */
        def_prog_mode();
    }
}

int top_screen_open(void)
{
    int error;
    if (!isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO)) {
        text_warn("top needs a terminal; rlock list does without");
        return EX_USAGE;
    }
    (void)setlocale(LC_CTYPE, "C.UTF-8"); /* for keys and bars in UTF-8 */
    if (setupterm(NULL, STDOUT_FILENO, &error) != OK || tigetstr("cup") == NULL) {
        const char *type = getenv("TERM");
        text_warn("top cannot move the cursor of this terminal (TERM is \"%s\")",
                  type != NULL ? type : "");
        return EX_USAGE;
    }
    del_curterm(cur_term); /* only a test: initscr() would exit on an unknown terminal */
    initscr();
    cbreak();
    noecho();
    nonl();
    top_screen_read_stops();
    keypad(stdscr, TRUE);
    nodelay(stdscr, TRUE);
    set_escdelay(TOP_SCREEN_ESCAPE_MS);
    curs_set(0);
    return 0;
}

void top_screen_close(void)
{
    endwin();
}

size_t top_screen_n_rows(void)
{
    return LINES > TOP_SCREEN_AROUND ? (size_t)(LINES - TOP_SCREEN_AROUND) : 1;
}

/* --- cells ------------------------------------------------------------------------------------ */

/* Some characters take two columns. The next cell overwrites the part that does not fit. */
static void top_screen_put(int row, int at, int width, bool is_number, const char *text)
{
    char cell[TEXT_HOLDER_CAP];
    snprintf(cell, sizeof(cell), "%s", text);
    text_clean(cell);
    width = width < COLS - at ? width : COLS - at;
    if (width > 0) {
        text_cut(cell, (size_t)width);
        mvhline(row, at > 0 ? at - 1 : 0, ' ', COLS);
        mvaddstr(row, is_number ? at + width - (int)text_width(cell) : at, cell);
    }
}

/* A bar for each part of the minute: the largest number of waiting requests, on a logarithmic
 * scale. */
static void top_screen_bars(const struct top_key *key, char *ret)
{
    static const char *const bars[] = {" ", "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█"};
    *ret = '\0';
    for (size_t i = 0; i < TOP_KEYS_SLOTS; i++) {
        size_t height = 0;
        for (int64_t n = key->slots[i].n_waiting; n > 0 && height < 8; n /= 2) {
            height++;
        }
        ret = stpcpy(ret, bars[height]);
    }
}

/* The time that is left comes first, where a long command cannot push it out of sight. */
static void top_screen_holder(const json_t *lock, char ret[TEXT_HOLDER_CAP])
{
    char user[REPLY_USER_CAP], process[REPLY_PROCESS_CAP], others[32] = "", left[TEXT_AGE_CAP];
    char permits[TEXT_AGE_CAP];
    const json_t *holder = reply_find_holder(lock, 0);
    size_t n_holders = reply_count_holders(lock);
    reply_left_text(lock, holder, left);
    const char *unit = left[0] != '\0' ? " left: " : "";
    if (n_holders == 0) {
        snprintf(ret, TEXT_HOLDER_CAP, "%s%s%s", left, unit,
                 text_absence(reply_text(lock, "state")));
        return;
    }
    if (n_holders > 1) {
        snprintf(others, sizeof(others), "+%zu ", n_holders - 1);
    }
    snprintf(ret, TEXT_HOLDER_CAP, "%s%s%s%s%s %s %s", left, unit, others,
             reply_permits(holder, ": ", permits), reply_process(holder, "", process),
             reply_user(holder, /* with_host= */ true, user), reply_text(holder, "command"));
}

/* --- rows ------------------------------------------------------------------------------------- */

static int top_screen_width(int column)
{
    int left = COLS - (TOP_SCREEN_COLUMNS - 1);
    for (int i = 0; i < TOP_SCREEN_COLUMNS; i++) {
        left -= top_screen_columns[i].width;
    }
    if (top_screen_columns[column].width > 0) {
        return top_screen_columns[column].width;
    }
    return left / 2 > 8 ? (left + (column == TOP_SCREEN_KEY)) / 2 : 8;
}

static void top_screen_row(int row, const char *const *cells)
{
    for (int i = 0, at = 0; i < TOP_SCREEN_COLUMNS; at += top_screen_width(i) + 1, i++) {
        top_screen_put(row, at, top_screen_width(i), i != TOP_SCREEN_KEY && i != TOP_SCREEN_HOLDER,
                       cells[i]);
    }
}

static void top_screen_key(int row, const struct top_key *key)
{
    char waiting[32], grants[32], age[TEXT_AGE_CAP], bars[4 * TOP_KEYS_SLOTS], who[TEXT_HOLDER_CAP];
    const char *cells[] = {
        [TOP_SCREEN_KEY] = key->name, [TOP_SCREEN_WAITING] = waiting, [TOP_SCREEN_GRANTS] = grants,
        [TOP_SCREEN_MINUTE] = bars,   [TOP_SCREEN_HELD] = age,        [TOP_SCREEN_HOLDER] = who,
    };
    snprintf(waiting, sizeof(waiting), "%" PRId64, key->n_waiting);
    snprintf(grants, sizeof(grants), "%" PRId64, top_keys_rate(key));
    text_age(key->held_ms, age);
    top_screen_bars(key, bars);
    top_screen_holder(key->lock, who);
    top_screen_row(row, cells);
}

void top_screen_draw(const struct top_keys *top_keys, size_t selected, const char *head,
                     const char *foot)
{
    size_t n_rows = top_screen_n_rows(), first = selected < n_rows ? 0 : selected - n_rows + 1;
    const char *titles[TOP_SCREEN_COLUMNS];
    for (int i = 0; i < TOP_SCREEN_COLUMNS; i++) {
        titles[i] = top_screen_columns[i].title;
    }
    erase();
    top_screen_put(0, 0, COLS, false, head);
    top_screen_row(1, titles);
    mvchgat(1, 0, -1, A_UNDERLINE, 0, NULL);
    for (size_t i = 0; i < n_rows && first + i < top_keys->n_view; i++) {
        top_screen_key((int)i + 2, top_keys->view[first + i]);
        if (first + i == selected) {
            mvchgat((int)i + 2, 0, -1, A_REVERSE, 0, NULL);
        }
    }
    top_screen_put(LINES - 1, 0, COLS, false, foot);
    refresh();
}
