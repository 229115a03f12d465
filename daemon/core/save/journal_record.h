/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The part of the core's state that outlives a crash, as records for the journal, and what the next
 * run of the daemon makes of these records.
 *
 * A grant has a record if it is durable and its client holds it. A lease has a record from its
 * first command on, so that the next run can release a lease that nobody uses. The exception is a
 * lease that is held, while no session holds or wants its key: the next run could only let that
 * lease expire.
 *
 * A lease's record counts all grants that clients know of. If the next run finds fewer records than
 * that, for whatever reason, it keeps the lease until the end that the other holders rely on.
 *
 * Readers ignore bytes after the end of a record, so later versions can append members.
 */

#include "daemon/base/buf.h"
#include "daemon/base/id_map.h"
#include "daemon/base/record.h"

struct broker;
struct claim;
struct fx_journal;
struct lease;

/* --- writing --- */

/* Return the subject of a change, or NULL if it has ended or needs no record. */
const struct lease *journal_record_find_lease(const struct broker *broker,
                                              const struct fx_journal *change);
const struct claim *journal_record_find_grant(const struct broker *broker,
                                              const struct fx_journal *change);
void journal_record_write_lease(const struct lease *lease, struct buf *out);
void journal_record_write_grant(const struct claim *grant, struct buf *out);

/* Calls `take` for each session, lease and grant that needs a record. */
void journal_record_list(const struct broker *broker,
                         void (*take)(void *ctx, const struct fx_journal *change), void *ctx);

/* --- reading --- */

/* Reads records into a broker that has not made its first step. */
struct journal_record_reader {
    struct broker *broker;
    /* Whether the lease's value in Redis is known. A lease without a value is left out. */
    bool (*has_value)(void *ctx, uint64_t lease_id);
    void *ctx;
    struct id_map unread; /* zero at first. By lease id: how many holders have not been read */
};

/* Leases are read before grants, and both in the order of their ids. These functions return false
 * if the record makes no sense, or a grant's lease is missing. */
bool journal_record_read_lease(struct journal_record_reader *reader, struct record_input *in);
bool journal_record_read_grant(struct journal_record_reader *reader, struct record_input *in);
/* Reads a key of a journal of version 1, with its leases and grants. */
bool journal_record_read_v1_key(struct journal_record_reader *reader, struct record_input *in);

/* Ends the reading. In the broker's first step, grants that have expired meanwhile are lost, and
 * leases without a holder are released in Redis. */
void journal_record_finish(struct journal_record_reader *reader);
