/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides whether the loop stays awake after a reply, for the next request of the same client.
 *
 * To wake a process costs more than to serve a request, above all in a virtual machine. So the loop
 * polls for BUSY_POLL_US before it sleeps. That only pays for one client that asks again at once.
 * If the client takes longer, or another one comes first, the poll was in vain. From the second
 * time in a row on, the loop does not poll after the next 1, 2, 4 ... replies.
 */

#include <stdint.h>

enum { BUSY_POLL_US = 50, BUSY_POLL_SKIPS_MAX = 256 };

/* A struct of zeroes is ready for use. */
struct busy_poll {
    const void *client; /* is waited for, and only compared; NULL: the loop does not poll */
    int64_t until_us;
    int n_skips; /* polls to leave out if the next one is in vain */
    int n_left;  /* polls that are still to be left out */
};

/* Output was written to this client: a poll may begin. */
void busy_poll_replied(struct busy_poll *poll, const void *client, int64_t now_us);
/* Input was read from this client: a poll ends. */
void busy_poll_asked(struct busy_poll *poll, const void *client);

/* Whether the loop must stay awake. */
bool busy_poll_goes_on(struct busy_poll *poll, int64_t now_us);
