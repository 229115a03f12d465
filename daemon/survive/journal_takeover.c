/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/survive/journal_takeover.h"

#include "daemon/clients/client_context.h"
#include "daemon/clients/jobs/own_jobs.h"
#include "daemon/clients/session/session_record.h"
#include "daemon/core/effect.h"
#include "daemon/core/recovery/last_run.h"
#include "daemon/core/recovery/recovery.h"
#include "daemon/core/save/journal_record.h"
#include "daemon/redis/lease_values.h"
#include "daemon/survive/journal_file.h"
#include "daemon/survive/journal_v1.h"

struct journal_takeover {
    struct journal *journal;
    bool is_replacement; /* only the history and the host names are read */
    struct journal_record_reader reader;
    struct buf copies;      /* version 1: the id and bytes of each record that is only copied */
    struct id_map obsolete; /* ids of sessions, leases and grants, until they are found in use */
    size_t n_skipped;       /* records that are damaged, or belong to a record that is missing */
};

static bool journal_takeover_has_value(void *values, uint64_t lease_id)
{
    return lease_values_find(values, lease_id) != NULL;
}

static bool journal_takeover_lease(struct journal_takeover *takeover, uint64_t lease_id,
                                   struct record_input *in)
{
    struct lease_values *values = takeover->journal->values;
    bool is_taken =
        lease_values_read_one(values, in) && journal_record_read_lease(&takeover->reader, in);
    if (!is_taken) {
        lease_values_forget(values, lease_id);
    }
    return is_taken;
}

/* A grant without its session could never be released. */
static bool journal_takeover_grant(struct journal_takeover *takeover, struct record_input *in)
{
    uint64_t session_id = (uint64_t)record_read_int(in);
    return session_record_exists(&takeover->journal->context->sessions, session_id) &&
           journal_record_read_grant(&takeover->reader, in);
}

/* Returns false if the record is of no use. */
static bool journal_takeover_record(struct journal_takeover *takeover, enum journal_kind kind,
                                    uint64_t number, struct record_input *in)
{
    struct journal *journal = takeover->journal;
    bool is_history = kind == JOURNAL_HISTORY || kind == JOURNAL_ARCHIVE;
    if (takeover->is_replacement && !is_history && kind != JOURNAL_NAMES) {
        return true;
    }
    switch (kind) {
    case JOURNAL_SESSION:
        session_record_restore_durable(&journal->context->sessions, in);
        return !in->is_bad;
    case JOURNAL_LEASE:
        return journal_takeover_lease(takeover, number, in);
    case JOURNAL_GRANT:
        return journal_takeover_grant(takeover, in);
    case JOURNAL_HOSTS:
        last_run_read(journal->broker, in);
        return !in->is_bad;
    case JOURNAL_HISTORY:
        history_restore(&journal->context->history, number, in->at, (size_t)(in->end - in->at));
        return true;
    case JOURNAL_ARCHIVE:
        return history_restore_archived(&journal->context->history, number, in->at,
                                        (size_t)(in->end - in->at));
    case JOURNAL_NAMES:
        host_names_read(&journal->context->host_names, in->at, (size_t)(in->end - in->at),
                        HOST_NAMES_SECOND_HAND);
        return true;
    case JOURNAL_JOB:
        return own_jobs_restore(journal->context, in);
    case JOURNAL_CLOSED:
        recovery_close_until(journal->broker, record_read_int(in));
        return !in->is_bad;
    }
    return false;
}

static void journal_takeover_on_record(void *ctx, uint64_t id, const char *bytes, size_t len)
{
    struct journal_takeover *takeover = ctx;
    struct record_input in = {.at = bytes, .end = bytes + len};
    enum journal_kind kind = (enum journal_kind)(id >> JOURNAL_NUMBER_BITS);
    bool is_taken = journal_takeover_record(takeover, kind, id - journal_id(kind, 0), &in);
    takeover->n_skipped += !is_taken;
    if (!is_taken || kind == JOURNAL_SESSION || kind == JOURNAL_LEASE || kind == JOURNAL_GRANT) {
        id_map_add(&takeover->obsolete, id, takeover);
    }
}

/* --- version 1 -------------------------------------------------------------------------------- */

static bool journal_takeover_v1_key(struct journal_takeover *takeover, struct record_input *in)
{
    struct journal *journal = takeover->journal;
    while (record_read_int(in) != 0) {
        (void)session_record_restore(&journal->context->sessions, in);
    }
    while (lease_values_read_one(journal->values, in)) {
    }
    if (in->is_bad || !journal_record_read_v1_key(&takeover->reader, in)) {
        return false;
    }
    session_record_read_commands(&journal->context->sessions, in);
    return true;
}

/* Takes over a record that has the same bytes in both versions. */
static bool journal_takeover_copy(struct journal_takeover *takeover, enum journal_kind kind,
                                  uint64_t number, struct record_input *in)
{
    record_write_int(&takeover->copies, (int64_t)journal_id(kind, number));
    record_write_bytes(&takeover->copies, in->at, (size_t)(in->end - in->at));
    return journal_takeover_record(takeover, kind, number, in);
}

static bool journal_takeover_v1(struct journal_takeover *takeover, struct record_input *in)
{
    switch (record_read_int(in)) {
    case JOURNAL_V1_KEY:
        return takeover->is_replacement || journal_takeover_v1_key(takeover, in);
    case JOURNAL_V1_CLOSED:
        return journal_takeover_copy(takeover, JOURNAL_CLOSED, 0, in);
    case JOURNAL_V1_HOSTS:
        return journal_takeover_record(takeover, JOURNAL_HOSTS, 0, in);
    case JOURNAL_V1_HISTORY:
        return journal_takeover_copy(takeover, JOURNAL_HISTORY, (uint64_t)record_read_int(in), in);
    default:
        return false;
    }
}

static void journal_takeover_on_v1(void *ctx, struct record_input *in)
{
    struct journal_takeover *takeover = ctx;
    takeover->n_skipped += !journal_takeover_v1(takeover, in);
}

/* --- the whole file --------------------------------------------------------------------------- */

static void journal_takeover_read(struct journal_takeover *takeover)
{
    struct journal_file *file = takeover->journal->file;
    size_t len;
    const char *v1 = journal_file_v1(file, &len);
    if (v1 != NULL) {
        journal_v1_each(v1, len, journal_takeover_on_v1, takeover);
    } else {
        journal_file_each(file, journal_takeover_on_record, takeover);
        takeover->n_skipped += journal_file_n_damaged(file);
    }
    last_run_assume_if_missing(takeover->journal->broker);
    if (takeover->n_skipped > 0 && !takeover->is_replacement) {
        log_warning("[session] journal: %zu records are damaged or incomplete, possibly because "
                    "the file system was full; their locks are lost, and will expire in Redis",
                    takeover->n_skipped);
    }
}

static void journal_takeover_on_used(void *ctx, const struct fx_journal *change)
{
    struct journal_takeover *takeover = ctx;
    id_map_remove(&takeover->obsolete, journal_id_of(change));
}

static void journal_takeover_drop_obsolete(struct journal_takeover *takeover)
{
    struct id_map *obsolete = &takeover->obsolete;
    journal_record_list(takeover->journal->broker, journal_takeover_on_used, takeover);
    for (size_t at = 0; id_map_next(obsolete, &at) != NULL;) {
        journal_file_drop(takeover->journal->file, id_map_last_id(obsolete, at));
    }
    id_map_deinit(obsolete);
}

/* Records that are still in use stay in the file, so they keep their room on a full disk. */
static void journal_takeover_rewrite(struct journal_takeover *takeover)
{
    struct journal *journal = takeover->journal;
    struct record_input copies = {.at = buf_bytes(&takeover->copies)};
    copies.end = copies.at + takeover->copies.len;
    journal_takeover_drop_obsolete(takeover);
    journal_write(journal, &(struct fx_journal){.subject = SUBJECT_HOSTS});
    journal_write_all(journal);
    while (copies.at < copies.end) {
        size_t len;
        uint64_t id = (uint64_t)record_read_int(&copies);
        const char *bytes = record_read_bytes(&copies, &len);
        (void)!journal_file_put(journal->file, id, bytes, len);
    }
    journal_commit(journal);
    buf_deinit(&takeover->copies);
}

void journal_takeover_start(struct journal *journal)
{
    struct journal_takeover takeover = {
        .journal = journal,
        .reader = {.broker = journal->broker,
                   .has_value = journal_takeover_has_value,
                   .ctx = journal->values},
    };
    if (journal->file == NULL) {
        return;
    }
    journal_takeover_read(&takeover);
    journal_record_finish(&takeover.reader);
    session_record_finish(&journal->context->sessions);
    journal_takeover_rewrite(&takeover);
}

void journal_takeover_replace(struct journal *journal)
{
    struct journal_takeover takeover = {.journal = journal, .is_replacement = true};
    if (journal->file != NULL) {
        journal_takeover_read(&takeover);
        journal_takeover_rewrite(&takeover);
    }
}
