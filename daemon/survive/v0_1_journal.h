/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Reads a journal of version 1, which 0.1.0 and 0.2.0 write.
 */

#include "daemon/base/record.h"

/* The first number of a record, and what follows it. */
enum v0_1_journal_kind {
    /* sessions, values of leases, the key (core/save/journal_record.h), commands of detached
     * locks */
    V0_1_JOURNAL_KEY = 1,
    V0_1_JOURNAL_CLOSED,  /* 0.1.0: until when nothing new is granted after a failover */
    V0_1_JOURNAL_HOSTS,   /* what core/recovery/last_run.h writes */
    V0_1_JOURNAL_HISTORY, /* the number of a page of clients/history/history.h, and the page */
};

/* Calls `take` for each undamaged record of the file, in no particular order. */
void v0_1_journal_each(const char *file, size_t len,
                       void (*take)(void *ctx, struct record_input *in), void *ctx);
