/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Tests that an option has its effect on the real daemon. A row names two values of the option and
 * a function that tells them apart from outside. The daemon goes through four steps:
 *
 *     step       the file has   the effect is there   and if the option needs a restart
 *     start      value          yes                   yes
 *     reload     other          no                    yes
 *     restart    other          no                    no
 *     reload     value          yes                   no
 *
 * options.def says which column applies. So a row fails if the option is ignored, if a reload does
 * too little or too much, and also if its function cannot tell the values apart.
 * tests/lint/options.sh demands a row for each option.
 *
 * The daemon, Redis and the probe are those of scene.h, with the test's own clock.
 */

#include "tests/lib/scene.h"

#include <stdbool.h>

struct effect_row {
    const char *option; /* "section.key" */
    /* Further lines can follow a value. $NAME is replaced from the environment; $DIR is the test's
     * directory, $SOCKET the daemon's socket and $REDIS the socket of Redis. */
    const char *value, *other;
    /* Whether the daemon behaves as `value` says. Its clients are closed afterwards. */
    bool (*is_there)(void);
    const char *base; /* other options for all steps, with their sections */
    /* Runs before the daemon starts. It can skip the test, see skip.h. */
    void (*prepare)(void);
    bool needs_restart; /* these two values need one, although the option's row does not say so */
};

/* The body of a test. */
void effect_check(const struct effect_row *row);

/*
 * Returns whether `condition` becomes true, for effects whose absence is no event. If the step
 * expects the effect, this waits as long as AWAIT does, and otherwise briefly. So a busy machine
 * fails no correct daemon.
 */
#define EFFECT_HAPPENS(condition)                                                   \
    __extension__({                                                                 \
        int64_t effect_end_ms = await_now_ms() + effect_patience_ms();              \
        bool effect_is_seen;                                                        \
        while (!(effect_is_seen = (condition)) && await_now_ms() < effect_end_ms) { \
            (void)poll(NULL, 0, 1);                                                 \
        }                                                                           \
        effect_is_seen;                                                             \
    })
int64_t effect_patience_ms(void);

/* A key that no earlier step has used. */
const char *effect_key(void);
/* As scene_stat(), but also after a restart. */
int64_t effect_stat(const char *name);
/* Reads the next message, a reply. Returns the reason of its error, or "" for a result. */
const char *effect_read_reason(struct client *client);
/* Whether the daemon has sent this client something, now that all due deadlines are handled. */
bool effect_has_message(struct client *client);
/* Whether a reply arrives, with the patience of EFFECT_HAPPENS. The reply stays unread. */
bool effect_gets_reply(struct client *client);
/* Ends the daemon's connections to Redis. Returns whether Redis and the daemon accept new ones. */
bool effect_reconnects(void);

/* Writes a file in $DIR that only its owner can read. */
void effect_write_file(const char *name, const char *text);
/* Sets the variable `name` to a free port. Returns the port as text. */
const char *effect_reserve_port(const char *name);
/* Starts a second daemon on the same Redis, see rlockd_start(). It ends with the test. */
struct rlockd *effect_start_neighbour(const char *extra);
