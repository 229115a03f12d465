/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/core/recovery/last_run.h"

#include "daemon/base/alloc.h"
#include "daemon/core/recovery/host_list.h"
#include "daemon/core/recovery/restore.h"
#include "daemon/core/recovery/window.h"
#include "daemon/core/state/route.h"

#include <inttypes.h>
#include <string.h>

/* A version is the time at which a recovery began, so no master has this one. */
enum { LAST_RUN_UNKNOWN_VERSION = 1 };

static void last_run_add(struct broker *broker, struct recovery former)
{
    broker->former = alloc_resize(broker->former, (broker->n_former + 1) * sizeof(former));
    broker->former[broker->n_former++] = former;
}

static void last_run_drop(struct broker *broker, size_t i)
{
    host_list_set(&broker->former[i].known, NULL);
    broker->former[i] = broker->former[--broker->n_former];
}

/* Whether each master that the daemon uses has accepted a version. */
static bool last_run_is_superseded(const struct broker *broker, bool has_leases)
{
    bool has_version = false;
    for (size_t i = 0; i < broker->n_routes; i++) {
        const struct route *route = broker->routes[i];
        if (route->recovery.version != 0) {
            has_version = true;
        } else if (has_leases || route->state == LINK_UP) {
            return false;
        }
    }
    return has_version;
}

void last_run_age(struct broker *broker, bool has_leases)
{
    bool is_superseded = last_run_is_superseded(broker, has_leases);
    for (size_t i = broker->n_former; i-- > 0;) {
        if (!recovery_is_over(broker, &broker->former[i])) {
            continue;
        }
        if (is_superseded) {
            last_run_drop(broker, i);
        } else if (!has_leases) {
            broker->former[i].version = 0;
        }
    }
}

void last_run_write_version(const struct broker *broker, const struct route *route, struct buf *out)
{
    const struct recovery *recovery = &route->recovery;
    for (size_t i = broker->n_former; recovery->version == 0 && i-- > 0;) {
        if (broker->former[i].version != 0) {
            buf_printf(out, "%s%" PRId64, out->len > 0 ? " " : "", broker->former[i].version);
        }
    }
    if (out->len == 0) {
        buf_printf(out, "%" PRId64, recovery->version);
    } else if (!restore_is_needed(broker, route)) {
        buf_printf(out, " 0"); /* if the master has none of the versions, it needs no recovery */
    }
    buf_append(out, "", 1);
}

void last_run_name_known(const struct broker *broker, char **list)
{
    for (size_t i = 0; i < broker->n_former; i++) {
        host_list_add(list, broker->former[i].known);
    }
}

void last_run_recognise(struct broker *broker, struct recovery *recovery,
                        const struct ev_roll_call *answer)
{
    bool is_ambiguous = answer->is_recovering && broker->n_former > 1;
    for (size_t i = 0; i < broker->n_former; i++) {
        struct recovery *former = &broker->former[i];
        bool is_recent = !recovery_is_over(broker, former);
        if (former->version == answer->version && !is_ambiguous) {
            recovery->version = former->version;
            recovery->is_up_to_date = is_recent;
            recovery->secured_window_ms = is_recent ? former->secured_window_ms : 0;
            host_list_set(&recovery->known, former->known);
            recovery->known_digest = 0;
            last_run_drop(broker, i);
            return;
        }
        if (answer->is_recovering) {
            /* In a cluster, the recent list can be that of another master. */
            recovery->is_up_to_date |= is_recent && broker->n_routes == 1;
            host_list_add(&recovery->known, former->known);
            recovery->known_digest = 0;
        }
    }
}

static bool last_run_is_worth_keeping(const struct recovery *recovery)
{
    return recovery->version != 0 || recovery->known != NULL;
}

/* The record has no members for a window that is not secured, or for a list that is out of date.
 * So it has the secured window, and the time of a roll call whose entry has expired. */
static void last_run_write_one(const struct recovery *recovery, struct buf *out)
{
    const char *known = recovery->known != NULL ? recovery->known : "";
    int64_t answered_at_ms = recovery->answered_at_ms;
    if (!recovery->is_up_to_date) {
        answered_at_ms -= recovery_stay_ms(recovery);
    }
    record_write_int(out, recovery->version);
    record_write_int(out, answered_at_ms);
    record_write_int(out, recovery->secured_window_ms);
    record_write_bytes(out, known, strlen(known));
}

void last_run_write(const struct broker *broker, struct buf *out)
{
    size_t n = broker->n_former;
    for (size_t i = 0; i < broker->n_routes; i++) {
        n += last_run_is_worth_keeping(&broker->routes[i]->recovery);
    }
    record_write_int(out, (int64_t)n);
    for (size_t i = 0; i < broker->n_former; i++) {
        last_run_write_one(&broker->former[i], out);
    }
    for (size_t i = 0; i < broker->n_routes; i++) {
        if (last_run_is_worth_keeping(&broker->routes[i]->recovery)) {
            last_run_write_one(&broker->routes[i]->recovery, out);
        }
    }
}

void last_run_read(struct broker *broker, struct record_input *in)
{
    for (int64_t n = record_read_int(in); n > 0 && !in->is_bad; n--) {
        size_t known_len;
        struct recovery former = {.version = record_read_int(in), .is_up_to_date = true};
        former.answered_at_ms = record_read_int(in);
        int64_t window_ms = record_read_int(in);
        /* A journal of version 1 can have a window of any width. */
        if (!window_is_too_wide(&broker->settings, window_ms)) {
            former.window_ms = former.secured_window_ms = window_ms;
        }
        const char *known = record_read_bytes(in, &known_len);
        if (!in->is_bad) {
            former.known = known_len > 0 ? alloc_copy(known, known_len) : NULL;
            last_run_add(broker, former);
        }
    }
}

void last_run_assume_if_missing(struct broker *broker)
{
    if (broker->n_former == 0 && broker->leases.n_items > 0) {
        last_run_add(broker, (struct recovery){.version = LAST_RUN_UNKNOWN_VERSION});
    }
}

void last_run_forget(struct broker *broker)
{
    while (broker->n_former > 0) {
        last_run_drop(broker, 0);
    }
    free(broker->former);
    broker->former = NULL;
}
