/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock top`: asks the daemon for its counters and its keys, again and again, without blocking.
 *
 *     stats --> all keys, as in hosts.h --> pause --> stats --> ...
 *
 * It reads the keyboard meanwhile. If the daemon has gone, it tries to connect until the daemon is
 * back.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/commands.h"
#include "proto/cli/inspect/top_keys.h"
#include "proto/cli/inspect/top_screen.h"
#include "proto/cli/process/signals.h"
#include "proto/cli/query/hosts.h"
#include "proto/cli/query/link.h"
#include "proto/cli/query/no_daemon.h"
#include "proto/cli/query/reply.h"

#include <inttypes.h>
#include <ncurses.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Before a limit's name. The daemon's own message names the limit beyond the edge of the screen. */
#define TOP_LIMIT "a limit of the daemon is reached: "

enum {
    TOP_PAUSE_MS = 1000,
    TOP_SILENCE_MS = 3000, /* then rlock prints that the daemon does not reply */
    TOP_CONNECT_MS = 100,
    TOP_KEY_CAP = 513,
    TOP_LINE_CAP = 2 * TOP_KEY_CAP,
    TOP_ESCAPE = 27,
    TOP_DELETE = 127,
};

struct top {
    struct link link;
    struct signals signals;
    int64_t call_id; /* of the request for counters or keys; 0: none is in flight */
    int64_t asked_at_ms, next_at_ms;
    int64_t force_id;
    struct top_keys top_keys;
    json_t *stats;        /* the latest counters; NULL: none yet */
    int64_t grants_per_s; /* on this host */
    struct hosts hosts;   /* the keys, as far as they have come */
    bool all_hosts;
    bool is_new; /* the screen must be drawn again */

    enum { TOP_LOOKING, TOP_FILTERING, TOP_FORCING, TOP_OVER } mode;
    enum top_keys_order order;
    char filter[TOP_KEY_CAP];
    size_t selected;
    char key[TOP_KEY_CAP]; /* the selected key; "": the first one, whichever that is */
    char forced[TOP_KEY_CAP];
    char head[TOP_LINE_CAP], news[TOP_LINE_CAP]; /* news: of the last force_unlock; "": none */
};

/* --- the daemon ------------------------------------------------------------------------------- */

/* Prints an error in the place of the counters. */
static void top_complain(struct top *top, const char *what, const char *why)
{
    snprintf(top->head, sizeof(top->head), "%s%s", what, why);
    top->is_new = true;
}

/* Prints the first line with the numbers of held locks and of waiters. */
static void top_print_head(struct top *top, int64_t n_held, int64_t n_waiting)
{
    char age[TEXT_AGE_CAP];
    snprintf(top->head, sizeof(top->head),
             "rlockd, up %s: %" PRId64 " held, %" PRId64 " waiting%s %" PRId64 " grants/s%s%s",
             text_age(reply_int(top->stats, "uptime_ms", 0), age), n_held, n_waiting,
             top->all_hosts ? " on all hosts;" : ",", top->grants_per_s,
             top->all_hosts ? " here" : "",
             reply_int(top->stats, "redis_up", 0) == 1 ? "" : "; Redis cannot be reached");
    top->is_new = true;
}

/* Takes over the new counters. Grants per second are counted since the last ones of the same
 * daemon. */
static void top_take_stats(struct top *top, json_t *stats)
{
    int64_t elapsed_ms = reply_int(stats, "uptime_ms", 0) - reply_int(top->stats, "uptime_ms", 0);
    int64_t n_grants = reply_int(stats, "grants", 0) - reply_int(top->stats, "grants", 0);
    top->grants_per_s = elapsed_ms > 0 && top->stats != NULL ? n_grants * 1000 / elapsed_ms : 0;
    json_decref(top->stats);
    top->stats = stats;
    if (!top->all_hosts) {
        top_print_head(top, reply_int(stats, "leases_held", 0),
                       reply_int(stats, "claims_waiting", 0));
    }
}

/* The daemon's counters cover only this host, so the numbers for all hosts come from the keys. */
static void top_count_keys(struct top *top, const json_t *locks)
{
    int64_t n_held = 0;
    int64_t n_waiting = 0;
    for (size_t i = 0; i < json_array_size(locks); i++) {
        const json_t *lock = json_array_get(locks, i);
        n_held += reply_count_holders(lock) > 0;
        n_waiting += clock_later(clock_earlier(reply_int(lock, "waiting_count", 0), INT32_MAX), 0);
    }
    top_print_head(top, n_held, n_waiting);
}

/* Asks for more keys. After the last ones, the first line says what is missing. */
static void top_ask_keys(struct top *top)
{
    const char *method;
    json_t *params;
    if (hosts_next(&top->hosts, &method, &params)) {
        top->asked_at_ms = clock_now_ms();
        top->call_id = link_send(&top->link, method, params);
        return;
    }
    json_t *locks = hosts_locks(&top->hosts);
    if (top->all_hosts) {
        top_count_keys(top, locks);
    }
    size_t len = strlen(top->head), n_missing = json_array_size(top->hosts.peers.missing);
    if (n_missing > 0) {
        snprintf(top->head + len, sizeof(top->head) - len,
                 n_missing > 1 ? "; %s; and more" : "; %s",
                 json_string_value(json_array_get(top->hosts.peers.missing, 0)));
    }
    top_keys_take(&top->top_keys, locks, clock_now_ms());
    top->is_new = true;
    json_decref(locks);
}

static void top_take_forced(struct top *top, const struct rlock_error *error)
{
    top->force_id = 0;
    top->is_new = true;
    if (error == NULL) {
        snprintf(top->news, sizeof(top->news), "revoked the lock on %s", top->forced);
    } else if (error->code == RLOCK_E_NOT_HELD) { /* the daemon's own message addresses holders */
        snprintf(top->news, sizeof(top->news), "nobody holds %s", top->forced);
    } else if (error->code == RLOCK_E_LIMIT) {
        snprintf(top->news, sizeof(top->news), TOP_LIMIT "%s", error->limit);
    } else {
        snprintf(top->news, sizeof(top->news), "%s", text_error_without_keys(error).message);
    }
}

static void top_on_event(struct rlock_client *client, const struct rlock_event *event, void *ctx)
{
    struct top *top = ctx;
    (void)client;
    if (event->type != RLOCK_EVENT_REPLY) {
        return;
    }
    if (event->call_id == top->force_id) {
        top_take_forced(top, event->error);
        return;
    }
    top->call_id = 0;
    top->next_at_ms = clock_now_ms() + TOP_PAUSE_MS;
    if (event->error != NULL && !hosts_skip(&top->hosts, event->error->message)) {
        if (event->error->code == RLOCK_E_LIMIT) {
            top_complain(top, TOP_LIMIT, event->error->limit);
        } else {
            top_complain(top, event->error->message, "");
        }
        return;
    }
    json_t *result = event->result != NULL ? json_loads(event->result, 0, NULL) : NULL;
    if (top->hosts.own == NULL) { /* the round has begun with the counters */
        top_take_stats(top, json_incref(result));
        hosts_begin(&top->hosts, "", top->all_hosts);
        top->hosts.tells_apart = true;
    } else if (result != NULL) {
        hosts_take(&top->hosts, result);
    }
    json_decref(result);
    top_ask_keys(top);
}

/* Starts the next round if it is due. */
static void top_tend(struct top *top)
{
    int64_t now_ms = clock_now_ms();
    if (top->link.state == LINK_ENDED) {
        link_close(&top->link);
        /* A daemon that has refused the connection would refuse the next one at once, too. */
        top->next_at_ms = top->link.error.code == RLOCK_E_LIMIT ? now_ms + TOP_PAUSE_MS : now_ms;
    }
    if (top->call_id != 0 && now_ms >= top->asked_at_ms + TOP_SILENCE_MS) {
        top_complain(top, "the daemon does not reply", "");
    }
    if (top->call_id != 0 || now_ms < top->next_at_ms) {
        return;
    }
    top->asked_at_ms = now_ms;
    top->next_at_ms = now_ms + TOP_PAUSE_MS;
    if (top->link.state == LINK_CLOSED && link_open(&top->link, TOP_CONNECT_MS) != 0) {
        top_complain(top, "no daemon at ", rlock_socket_path());
    }
    hosts_deinit(&top->hosts);
    top->call_id = link_send(&top->link, "stats", json_object());
}

/* --- the keyboard ----------------------------------------------------------------------------- */

static void top_select(struct top *top, int64_t to)
{
    int64_t last = (int64_t)top->top_keys.n_view - 1;
    top->selected = (size_t)clock_later(clock_earlier(to, last), 0);
    snprintf(top->key, sizeof(top->key), "%s",
             top->selected > 0 ? top->top_keys.view[top->selected]->name : "");
}

static void top_type_filter(struct top *top, int c)
{
    size_t len = strlen(top->filter);
    if (c == TOP_ESCAPE || c == '\r' || c == KEY_ENTER) {
        top->mode = TOP_LOOKING;
        top->filter[c == TOP_ESCAPE ? 0 : len] = '\0';
    } else if (c == KEY_BACKSPACE || c == TOP_DELETE || c == '\b') {
        while (len > 0 && ((unsigned char)top->filter[--len] & 0xc0) == 0x80) {
        }
        top->filter[len] = '\0';
    } else if (c >= ' ' && c <= 0xff && len < sizeof(top->filter) - 1) {
        top->filter[len] = (char)c;
        top->filter[len + 1] = '\0';
    }
}

static void top_type(struct top *top, int c)
{
    int64_t at = (int64_t)top->selected, n_rows = (int64_t)top_screen_n_rows();
    switch (c) {
    case 'q':
        top->mode = TOP_OVER;
        break;
    case 's':
        top->order = (top->order + 1) % TOP_KEYS_ORDERS;
        break;
    case '/':
        top->mode = TOP_FILTERING;
        break;
    case 'u':
        if (top->top_keys.n_view > 0 && top->force_id == 0) {
            strcpy(top->forced, top->top_keys.view[top->selected]->name);
            top->mode = TOP_FORCING;
            flushinp(); /* keys that were typed before the question do not answer it */
        }
        break;
    case KEY_UP:
    case KEY_DOWN:
        top_select(top, c == KEY_UP ? at - 1 : at + 1);
        break;
    case KEY_PPAGE:
    case KEY_NPAGE:
        top_select(top, c == KEY_PPAGE ? at - n_rows : at + n_rows);
        break;
    case 'L' & 0x1f: /* Ctrl-L */
        clearok(curscr, TRUE);
        break;
    default:;
    }
}

static void top_take_key(struct top *top, int c)
{
    top->is_new = true;
    if (c == TOP_SCREEN_STOP) {
        (void)kill(0, SIGTSTP); /* returns after SIGCONT; then the screen is drawn again */
    }
    if (c == TOP_SCREEN_STOP || c == KEY_RESIZE) {
        return;
    }
    top->news[0] = '\0';
    if (top->mode == TOP_FILTERING) {
        top_type_filter(top, c);
    } else if (top->mode == TOP_FORCING) {
        top->mode = TOP_LOOKING;
        if (c == 'y' || c == 'Y') {
            top->force_id =
                link_send(&top->link, "force_unlock", json_pack("{s:s}", "key", top->forced));
            strcpy(top->news,
                   top->force_id != 0 ? "waiting for the daemon ..." : "the daemon is not running");
        }
    } else {
        top_type(top, c);
    }
}

/* --- the main loop ---------------------------------------------------------------------------- */

static void top_print_foot(const struct top *top, char foot[TOP_LINE_CAP])
{
    static const char *const orders[] = {"waiting", "grants", "age", "name"};
    char key[TOP_KEY_CAP];
    if (top->mode == TOP_FILTERING) {
        snprintf(foot, TOP_LINE_CAP, "keys with: %s_", top->filter);
    } else if (top->mode == TOP_FORCING) {
        snprintf(key, sizeof(key), "%s", top->forced);
        text_cut(key, COLS > 32 ? (size_t)COLS - 24 : 8); /* so that the question mark is visible */
        snprintf(foot, TOP_LINE_CAP, "Force-unlock %s? (y/N)", key);
    } else if (top->news[0] != '\0') {
        strcpy(foot, top->news);
    } else {
        snprintf(foot, TOP_LINE_CAP, "q quit  s sort: %s  u force-unlock  / filter%s%s",
                 orders[top->order], top->filter[0] != '\0' ? ": " : "", top->filter);
    }
}

static void top_draw(struct top *top)
{
    char foot[TOP_LINE_CAP];
    int64_t at = top->key[0] != '\0' ? (int64_t)top->selected : 0;
    top_keys_sort(&top->top_keys, top->order, top->filter);
    for (size_t i = 0; i < top->top_keys.n_view; i++) {
        at = strcmp(top->top_keys.view[i]->name, top->key) == 0 ? (int64_t)i : at;
    }
    top_select(top, at);
    top_print_foot(top, foot);
    top_screen_draw(&top->top_keys, top->selected, top->head, foot);
    top->is_new = false;
}

/* Waits for a key, a signal, the daemon or the next round. */
static void top_wait(struct top *top)
{
    int signo;
    int64_t until_ms = top->call_id != 0 ? clock_now_ms() + TOP_PAUSE_MS : top->next_at_ms;
    struct pollfd fds[] = {
        {.fd = STDIN_FILENO, .events = POLLIN},
        {.fd = top->signals.fd, .events = POLLIN},
    };
    link_wait(&top->link, until_ms, fds, 2);
    if ((fds[0].revents & ~POLLIN) != 0) {
        top->mode = TOP_OVER; /* the terminal has gone */
    }
    while ((signo = signals_next(&top->signals)) != 0) {
        top->mode = signo != SIGCHLD ? TOP_OVER : top->mode;
    }
}

/* The kernel must stop this process if it uses the terminal from the background, so TTOU is not
 * held back. */
static void top_take_signals(struct top *top)
{
    sigset_t ttou;
    signals_take(&top->signals);
    sigemptyset(&ttou);
    sigaddset(&ttou, SIGTTOU);
    sigprocmask(SIG_UNBLOCK, &ttou, NULL);
}

int top_command(const struct args *args)
{
    struct top top = {.mode = TOP_LOOKING, .is_new = true, .all_hosts = args->all_hosts};
    top.link = (struct link){.on_event = top_on_event, .ctx = &top};
    if (link_open(&top.link, LINK_HANG_MS) != 0) {
        return no_daemon_say("", top.link.error.code);
    }
    top_take_signals(&top);
    int c, status = top_screen_open();
    while (status == 0 && top.mode != TOP_OVER) {
        top_tend(&top);
        if (top.is_new) {
            top_draw(&top);
        }
        top_wait(&top);
        while ((c = getch()) != ERR) {
            top_take_key(&top, c);
            top_draw(&top); /* the next key refers to the new screen */
        }
    }
    if (status == 0) {
        top_screen_close();
    }
    link_close(&top.link);
    signals_close(&top.signals);
    top_keys_free(&top.top_keys);
    hosts_deinit(&top.hosts);
    json_decref(top.stats);
    return status;
}
