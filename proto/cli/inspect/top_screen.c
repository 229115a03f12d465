/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Draws the screen of `rlock top` with ncurses. ncurses compares each screen with the one before,
 * so all of it is drawn anew each time. Text that is too long for its column is cut.
 */

#include "proto/cli/inspect/top_screen.h"

#include "proto/cli/base/shorten.h"
#include "proto/cli/base/text.h"
#include "proto/cli/inspect/top_keys.h"
#include "proto/cli/query/reply.h"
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

/* The widths below which a column gives way to others. */
enum { TOP_SCREEN_LEAST_WIDTH = 8, TOP_SCREEN_COMMAND_WIDTH = 16 };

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
        text_warn("top needs a terminal; use rlock list in a file or pipe");
        return EX_USAGE;
    }
    (void)setlocale(LC_CTYPE, "C.UTF-8"); /* for keys and bars in UTF-8 */
    bool is_known = setupterm(NULL, STDOUT_FILENO, &error) == OK;
    if (!is_known || tigetstr("cup") == NULL) {
        const char *type = getenv("TERM");
        text_warn("top cannot move the cursor of this terminal (TERM is \"%s\")%s",
                  type != NULL ? type : "",
                  is_known ? "" : ": this system has no terminfo entry for it; use rlock list");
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

/* The parts of the holder's cell before its command, from the most details to the fewest. */
enum top_screen_detail {
    TOP_SCREEN_ALL,
    TOP_SCREEN_NO_PID,
    TOP_SCREEN_NO_USER,
    TOP_SCREEN_NO_TIME
};

/* "59m3s left: +2 3 permits: 812 ada@web1 " */
static void top_screen_describe(const json_t *lock, enum top_screen_detail detail,
                                char ret[TEXT_HOLDER_CAP])
{
    char text[REPLY_USER_CAP];
    const json_t *holder = reply_first_holder(lock);
    char *end = stpcpy(ret, "");
    if (detail < TOP_SCREEN_NO_TIME && reply_left_text(lock, holder, text)[0] != '\0') {
        end = stpcpy(stpcpy(end, text), " left: ");
    }
    if (holder == NULL) {
        return;
    }
    if (reply_count_holders(lock) > 1) {
        snprintf(text, sizeof(text), "+%zu ", reply_count_holders(lock) - 1);
        end = stpcpy(end, text);
    }
    end = stpcpy(end, reply_permits(holder, ": ", text));
    if (detail < TOP_SCREEN_NO_PID) {
        end = stpcpy(stpcpy(end, reply_process(holder, "", text)), " ");
    }
    if (detail < TOP_SCREEN_NO_USER) {
        stpcpy(stpcpy(end, reply_user(holder, /* with_host= */ true, text)), " ");
    } else if (reply_text(holder, "host")[0] != '\0') {
        snprintf(end, REPLY_USER_CAP, "%s ", reply_text(holder, "host"));
    }
    text_clean(ret);
}

/* The columns that the holder's command needs. That of a token is only `rlock take`. */
static size_t top_screen_command_width(const json_t *holder)
{
    if (json_is_true(json_object_get(holder, "detached"))) {
        return 0;
    }
    char job[REPLY_JOB_CAP];
    size_t width = text_width(reply_job(holder, job));
    return width < TOP_SCREEN_COMMAND_WIDTH ? width : TOP_SCREEN_COMMAND_WIDTH;
}

/* Shows as many details as leave room for the command. */
static void top_screen_holder(const struct top_key *key, size_t width, char ret[TEXT_HOLDER_CAP])
{
    char rest[TEXT_HOLDER_CAP];
    const json_t *holder = reply_first_holder(key->lock);
    size_t command_width = top_screen_command_width(holder);
    for (enum top_screen_detail detail = TOP_SCREEN_ALL; detail <= TOP_SCREEN_NO_TIME; detail++) {
        top_screen_describe(key->lock, detail, ret);
        if (text_width(ret) + command_width <= width) {
            break;
        }
    }
    size_t len = strlen(ret);
    if (holder == NULL) {
        snprintf(ret + len, TEXT_HOLDER_CAP - len, "%s", reply_absence(key->lock, rest));
    } else if (text_width(ret) < width) {
        size_t room = width - text_width(ret);
        snprintf(ret + len, TEXT_HOLDER_CAP - len, "%s", reply_job(holder, rest));
        text_clean(ret + len);
        shorten_command(ret + len, key->name, room);
    }
}

/* --- rows ------------------------------------------------------------------------------------- */

/* The keys get the width that they need, but at most half of what they share with the holders. */
static void top_screen_measure(const struct top_keys *top_keys, int ret[TOP_SCREEN_COLUMNS])
{
    int shared = COLS - (TOP_SCREEN_COLUMNS - 1);
    for (int i = 0; i < TOP_SCREEN_COLUMNS; i++) {
        ret[i] = top_screen_columns[i].width;
        shared -= ret[i];
    }
    int key_width = TOP_SCREEN_LEAST_WIDTH;
    for (size_t i = 0; i < top_keys->n_view; i++) {
        int width = (int)text_width(top_keys->view[i]->name);
        while (key_width < width && key_width < (shared + 1) / 2) {
            key_width++;
        }
    }
    ret[TOP_SCREEN_KEY] = key_width;
    ret[TOP_SCREEN_HOLDER] = shared - key_width;
    if (ret[TOP_SCREEN_HOLDER] < TOP_SCREEN_LEAST_WIDTH) {
        ret[TOP_SCREEN_HOLDER] = TOP_SCREEN_LEAST_WIDTH;
    }
}

static void top_screen_row(int row, const int *widths, const char *const *cells)
{
    for (int i = 0, at = 0; i < TOP_SCREEN_COLUMNS; at += widths[i] + 1, i++) {
        top_screen_put(row, at, widths[i], i != TOP_SCREEN_KEY && i != TOP_SCREEN_HOLDER, cells[i]);
    }
}

static void top_screen_key(int row, const int *widths, const struct top_key *key)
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
    top_screen_holder(key, (size_t)widths[TOP_SCREEN_HOLDER], who);
    top_screen_row(row, widths, cells);
}

void top_screen_draw(const struct top_keys *top_keys, size_t selected, const char *head,
                     const char *foot)
{
    size_t n_rows = top_screen_n_rows(), first = selected < n_rows ? 0 : selected - n_rows + 1;
    const char *titles[TOP_SCREEN_COLUMNS];
    for (int i = 0; i < TOP_SCREEN_COLUMNS; i++) {
        titles[i] = top_screen_columns[i].title;
    }
    int widths[TOP_SCREEN_COLUMNS];
    top_screen_measure(top_keys, widths);
    erase();
    top_screen_put(0, 0, COLS, false, head);
    top_screen_row(1, widths, titles);
    mvchgat(1, 0, -1, A_UNDERLINE, 0, NULL);
    for (size_t i = 0; i < n_rows && first + i < top_keys->n_view; i++) {
        top_screen_key((int)i + 2, widths, top_keys->view[first + i]);
        if (first + i == selected) {
            mvchgat((int)i + 2, 0, -1, A_REVERSE, 0, NULL);
        }
    }
    top_screen_put(LINES - 1, 0, COLS, false, foot);
    refresh();
}
