/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads a journal of version 1.
 */

#include "daemon/base/record.h"

/* The first number of a record, and what follows it. */
enum journal_v1_kind {
    /* sessions, values of leases, the key (core/save/journal_record.h), commands of detached
     * locks */
    JOURNAL_V1_KEY = 1,
    JOURNAL_V1_CLOSED,  /* until when nothing new is granted after a failover */
    JOURNAL_V1_HOSTS,   /* what core/recovery/last_run.h writes */
    JOURNAL_V1_HISTORY, /* the number of a page of clients/history/history.h, and the page */
};

/* Calls `take` for each undamaged record of the file, in no particular order. */
void journal_v1_each(const char *file, size_t len, void (*take)(void *ctx, struct record_input *in),
                     void *ctx);
