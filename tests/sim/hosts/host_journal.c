/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writes and reads the journal of a host's daemon: the real records in the real journal, which is a
 * file in memory. It belongs to the host, and stays when a daemon is killed.
 */

#include "daemon/clients/jobs/own_jobs.h"
#include "daemon/clients/session/session.h"
#include "daemon/clients/session/session_record.h"
#include "daemon/config/config.h"
#include "daemon/core/events/departure.h"
#include "daemon/core/save/journal_record.h"
#include "daemon/core/state/state.h"
#include "daemon/survive/journal_file.h"
#include "daemon/survive/journal_takeover.h"
#include "tests/sim/hosts/client.h"
#include "tests/sim/hosts/held.h"
#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"

#include <assert.h>
#include <sys/mman.h>
#include <unistd.h>

/* The journal is compared with the broker in every eighth step, because that takes long. */
enum { HOST_JUDGED_EVERY = 8 };

/* The sessions that the journal has as ended, while a daemon reads it. */
static struct buf host_ended_sessions;

/* Sessions are those of client_return.c. Their record says only whether they have ended. */
bool session_record_write_durable(const struct session_set *set, uint64_t id, struct buf *out)
{
    record_write_int(out, broker_is_departing(set->broker, id) ? (int64_t)id : 0);
    return true;
}

bool session_record_exists(const struct session_set *set, uint64_t id)
{
    (void)set, (void)id;
    return true;
}

bool session_record_is_detached(const struct session_set *set, uint64_t id)
{
    (void)set, (void)id;
    return false;
}

void session_record_finish(struct session_set *set)
{
    struct record_input in = {.at = buf_bytes(&host_ended_sessions)};
    in.end = in.at + host_ended_sessions.len;
    while (in.at < in.end) {
        struct ev_gone gone = {.session_id = (uint64_t)record_read_int(&in)};
        departure_begin(set->broker, &gone, /* n_max= */ 0);
    }
    buf_deinit(&host_ended_sessions);
}

/* Nor is there a history. */
void history_save(struct history *history,
                  void (*save)(void *ctx, uint64_t page, const char *bytes, size_t len), void *ctx)
{
    (void)history, (void)save, (void)ctx;
}

void history_restore(struct history *history, uint64_t page, const char *bytes, size_t len)
{
    (void)history, (void)page, (void)bytes, (void)len;
}

void history_archive_save(struct history_archive *archive, history_save_fn save, void *ctx)
{
    (void)archive, (void)save, (void)ctx;
}

bool history_restore_archived(struct history *history, uint64_t number, const char *bytes,
                              size_t len)
{
    (void)history, (void)number, (void)bytes, (void)len;
    return true;
}

void job_set_save_all(const struct job_set *jobs, job_set_save_fn save, void *ctx)
{
    (void)jobs, (void)save, (void)ctx;
}

bool own_jobs_restore(struct client_context *context, struct record_input *in)
{
    (void)context, (void)in;
    return true;
}

struct session *session_record_restore(struct session_set *set, struct record_input *in)
{
    (void)set, (void)in;
    return NULL;
}

void session_record_restore_durable(struct session_set *set, struct record_input *in)
{
    int64_t ended_id = record_read_int(in);
    (void)set;
    if (ended_id != 0) {
        record_write_int(&host_ended_sessions, ended_id);
    }
}

void session_record_read_commands(struct session_set *set, struct record_input *in)
{
    (void)set, (void)in;
}

void host_begin_journal(struct host *host)
{
    host->journal_fd = -1;
    host->n_unused = 0;
    host->n_steps = 0;
    if (host->world->plan.is_durable) {
        host->journal_fd = memfd_create("journal", MFD_CLOEXEC);
        assert(host->journal_fd >= 0);
    }
}

void host_copy_journal(struct host *host, const struct host *original)
{
    char block[4096];
    ssize_t len;
    for (off_t at = 0; (len = pread(original->journal_fd, block, sizeof(block), at)) > 0;
         at += len) {
        ssize_t n_written = pwrite(host->journal_fd, block, (size_t)len, at);
        assert(n_written == len);
    }
    assert(len == 0);
}

void host_end_journal(struct host *host)
{
    if (host->journal_fd >= 0) {
        close(host->journal_fd);
    }
}

void host_open_notes(struct host *host)
{
    const struct config config = {.session.journal = (char[]){"journal"}};
    host->journal = (struct journal){0};
    if (host->journal_fd >= 0) {
        int r = journal_open(&host->journal, &config, dup(host->journal_fd), host->instance_name,
                             /* is_replacement= */ false);
        assert(r == 0 && host->journal.file != NULL);
        host->journal.context = &host->clients;
    }
}

static void host_count_record(void *n_records, const struct fx_journal *change)
{
    (void)change;
    ++*(size_t *)n_records;
}

void host_commit_journal(struct host *host)
{
    size_t n_records = 1; /* that of the other hosts */
    journal_commit(&host->journal);
    if (host->journal.file == NULL || ++host->n_steps % HOST_JUDGED_EVERY != 0) {
        return;
    }
    journal_write_all(&host->journal);
    journal_record_list(host->broker, host_count_record, &n_records);
    if (journal_file_commit(host->journal.file) ||
        journal_file_n_records(host->journal.file) != n_records) {
        world_judge(host->world, "sessions: a change on host %d has not reached its journal",
                    host->idx);
    }
}

/* Whether a client was told that it holds the lease's key. */
static bool host_has_holder(const struct lease *lease)
{
    const struct claim *grant;
    DL_FOREACH (lease->key->grants, grant) {
        if (lease->state == LEASE_HELD && grant->multi_lock == NULL) {
            return true;
        }
    }
    return false;
}

void host_close_journal(struct host *host)
{
    const struct lease *lease;
    host->n_unused = 0;
    for (size_t at = 0; (lease = id_map_next(&host->broker->leases, &at)) != NULL;) {
        if (!host_has_holder(lease) && host->n_unused < HOST_UNUSED_MAX) {
            host->unused[host->n_unused++] = lease->id;
        }
    }
    journal_close(&host->journal);
}

/* The next daemon must know each lease that no client holds, so that it can release the lease. */
static void host_judge_unused(const struct host *host)
{
    for (size_t i = 0; i < host->n_unused; i++) {
        if (id_map_find(&host->broker->leases, host->unused[i]) == NULL) {
            world_judge(host->world, "sessions: host %d leaves a lease without holders to expire",
                        host->idx);
        }
    }
}

/* Clients that left while no daemon ran are reported to the next one at once. */
static void host_miss_clients(struct host *host)
{
    struct held list[HELD_MAX];
    size_t n_held = held_list(host->broker, list);
    for (size_t i = 0; i < n_held; i++) {
        if (client_find(host, list[i].session_id) == NULL) {
            host_post(host, &(struct event){.kind = EV_SESSION_GONE,
                                            .gone.session_id = list[i].session_id});
        }
    }
}

void host_take_over(struct host *host)
{
    if (host->journal_fd < 0) {
        return;
    }
    journal_takeover_start(&host->journal);
    if (host->is_hidden) { /* the clients of a clone still seem to hold their locks */
        return;
    }
    host_judge_unused(host);
    oracle_taken_over(host->world->oracle, host);
    host_post(host, &(struct event){.kind = EV_TIME});
    host_miss_clients(host);
}
