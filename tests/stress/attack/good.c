/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the good user, with two connections: one holds locks, the other locks and unlocks. The
 * kernel keeps the few notices for the first until they are counted at the end.
 */

#include "tests/stress/attack/good.h"

#include "tests/stress/attack/wire.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

int64_t attack_now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static void good_rest(void)
{
    (void)clock_nanosleep(CLOCK_MONOTONIC, 0, &(struct timespec){.tv_nsec = 1000000}, NULL);
}

static void good_hold(struct wire *wire)
{
    for (int i = 0; i < GOOD_LOCKS; i++) {
        wire_say(wire, "lock", i, "\"key\":\"good-%d\",\"ttl_ms\":%d", i, GOOD_TTL_MS);
    }
    for (int i = 0; i < GOOD_LOCKS; i++) {
        if (!wire_is_answered(wire)) {
            attack_fail("the locks of the good user");
        }
    }
}

static void good_go_round(struct wire *wire, struct tally *tally)
{
    int64_t since_us = attack_now_us();
    atomic_store(&tally->since_us, since_us);
    wire_say(wire, "lock", 1, "\"key\":\"good\"");
    bool is_served = wire_is_answered(wire);
    if (is_served) {
        wire_say(wire, "unlock", 2, "\"key\":\"good\"");
        is_served = wire_is_answered(wire);
    }
    int phase = atomic_load(&tally->phase);
    struct waits *waits = &tally->waits[phase < PHASE_OVER ? phase : PHASE_ATTACKED];
    if (waits->n < GOOD_WAITS_MAX) {
        waits->us[waits->n] = attack_now_us() - since_us;
        waits->n++;
    }
    waits->n_refused += !is_served;
    atomic_store(&tally->since_us, 0);
}

/* Each loss is reported once, and before the reply to this request. */
static int good_count_lost(struct wire *wire)
{
    const char *line;
    int n_lost = 0;
    wire_say(wire, "ping", GOOD_LOCKS, " ");
    while ((line = wire_line(wire)) != NULL && strstr(line, "\"pong\"") == NULL) {
        n_lost += strstr(line, "\"method\":\"lost\"") != NULL;
    }
    return line != NULL ? n_lost : GOOD_LOCKS;
}

_Noreturn void good_live(const char *socket_path, struct tally *tally)
{
    static struct wire holder, goer;
    wire_open(&holder, socket_path);
    wire_open(&goer, socket_path);
    good_hold(&holder);
    atomic_store(&tally->is_ready, true);
    while (atomic_load(&tally->phase) != PHASE_OVER) {
        good_go_round(&goer, tally);
        good_rest();
    }
    atomic_store(&tally->n_lost, good_count_lost(&holder));
    atomic_store(&tally->is_done, true);
    _exit(0);
}

_Noreturn void bystander_live(struct tally *tally)
{
    for (;;) {
        int64_t due_us = attack_now_us() + 1000;
        good_rest();
        int64_t late_us = attack_now_us() - due_us;
        if (atomic_load(&tally->phase) == PHASE_ATTACKED && late_us > tally->late_us) {
            atomic_store(&tally->late_us, late_us);
        }
    }
}
