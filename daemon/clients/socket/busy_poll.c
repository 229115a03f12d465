/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Counts polls that were in vain. It neither polls nor reads a clock: conn.c does both.
 */

#include "daemon/clients/socket/busy_poll.h"

#include <stddef.h>

static void busy_poll_give_up(struct busy_poll *poll)
{
    int n_skips = poll->n_skips == 0 ? 1 : 2 * poll->n_skips;
    *poll = (struct busy_poll){
        .n_skips = n_skips < BUSY_POLL_SKIPS_MAX ? n_skips : BUSY_POLL_SKIPS_MAX,
        .n_left = poll->n_skips,
    };
}

void busy_poll_replied(struct busy_poll *poll, const void *client, int64_t now_us)
{
    if (poll->n_left > 0) {
        poll->n_left--;
    } else if (poll->client == NULL) {
        poll->client = client;
        poll->until_us = now_us + BUSY_POLL_US;
    }
}

void busy_poll_asked(struct busy_poll *poll, const void *client)
{
    if (poll->client == client) {
        *poll = (struct busy_poll){0};
    } else if (poll->client != NULL) {
        busy_poll_give_up(poll);
    }
}

bool busy_poll_goes_on(struct busy_poll *poll, int64_t now_us)
{
    if (poll->client != NULL && now_us >= poll->until_us) {
        busy_poll_give_up(poll);
    }
    return poll->client != NULL;
}
