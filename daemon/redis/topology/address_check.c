/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Takes the samples in batches, so that a distant server costs few round trips. A sample's callback
 * only records the result; the timer closes the batch and takes the next step.
 */

#include "daemon/redis/topology/address_check.h"

#include "daemon/base/alloc.h"
#include "daemon/base/stats.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/connection/link_config.h"
#include "daemon/redis/connection/resolve.h"

#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum {
    ADDRESS_CHECK_BATCH = 10,
    /* A refused link repeats its check for hours, and must not pass by chance. */
    ADDRESS_CHECK_THOROUGH = 3 * ADDRESS_CHECK_BATCH,
};

#define ADDRESS_CHECK_MOVED "its address has just led to another master"
#define ADDRESS_CHECK_SEVERAL \
    "its address leads to more than one master, so two hosts could get the same lock"

/* What the daemon has seen since the last check that passed. */
enum address_sighting {
    ADDRESS_ONE_MASTER,
    ADDRESS_MOVED,           /* another master, once */
    ADDRESS_SEVERAL_MASTERS, /* another master again, after a new connection */
};

struct address_sample {
    struct address_check *check;
    struct link *link;
    bool is_done;
};

struct address_check {
    struct link *link;
    const struct link_config *config;
    struct stats stats; /* for the samples, whose counters are not shown */
    uv_timer_t timer;
    enum address_sighting sighting;
    char run_id[HANDSHAKE_RUN_ID_CAP];        /* of the link's latest connection */
    char passed_run_id[HANDSHAKE_RUN_ID_CAP]; /* of the last check that passed */

    /* The addresses that the link has looked up. Another lookup could take seconds. */
    struct sockaddr_storage *addresses;
    size_t n_addresses;
    size_t n_wanted, n_taken; /* samples of the present check */

    struct address_sample batch[ADDRESS_CHECK_BATCH];
    size_t n_batch;
    bool has_found_other; /* a sample of the batch has reached another master */
};

static void address_check_on_timer(uv_timer_t *timer);

/* --- samples ---------------------------------------------------------------------------------- */

static void address_check_on_sample(void *ctx, int link_state, const char *text)
{
    struct address_sample *sample = ctx;
    struct address_check *check = sample->check;
    const char *run_id = link_run_id(sample->link);
    (void)text;
    sample->is_done |= link_state != LINK_STATE_CONNECTING;
    check->has_found_other |= run_id[0] != '\0' && strcmp(run_id, check->run_id) != 0;

    bool are_all_done = true;
    for (size_t i = 0; i < check->n_batch; i++) {
        are_all_done = are_all_done && check->batch[i].is_done;
    }
    if (are_all_done || check->has_found_other) {
        uv_timer_start(&check->timer, address_check_on_timer, 0, /* repeat= */ 0);
    }
}

/* `address` NULL: the sample connects to the host or socket of the configuration. */
static void address_check_add_sample(struct address_check *check,
                                     const struct sockaddr_storage *address)
{
    char host[NI_MAXHOST];
    struct link_config config = *check->config;
    config.is_second = config.is_sample = true;
    if (address != NULL && getnameinfo((const struct sockaddr *)address, sizeof(*address), host,
                                       sizeof(host), NULL, 0, NI_NUMERICHOST) == 0) {
        config.tls_name = config.tls_name != NULL ? config.tls_name : config.host;
        config.host = host;
    }
    struct address_sample *sample = &check->batch[check->n_batch++];
    const struct link_sinks sinks = {.on_state = address_check_on_sample, .ctx = sample};
    *sample = (struct address_sample){
        .check = check, .link = link_open(check->timer.loop, &config, &sinks, &check->stats)};
}

static void address_check_begin_batch(struct address_check *check)
{
    for (; check->n_taken < check->n_wanted && check->n_batch < ADDRESS_CHECK_BATCH;
         check->n_taken++) {
        size_t n = check->n_addresses;
        address_check_add_sample(check, n > 0 ? &check->addresses[check->n_taken % n] : NULL);
    }
}

static void address_check_end_batch(struct address_check *check)
{
    while (check->n_batch > 0) {
        link_close(check->batch[--check->n_batch].link);
    }
    check->has_found_other = false;
    uv_timer_stop(&check->timer);
}

/* --- decisions -------------------------------------------------------------------------------- */

/* Returns the reason for ending the link's connection. */
static const char *address_check_record_other(struct address_check *check)
{
    bool is_first = check->sighting == ADDRESS_ONE_MASTER;
    check->sighting = is_first ? ADDRESS_MOVED : ADDRESS_SEVERAL_MASTERS;
    return is_first ? ADDRESS_CHECK_MOVED : ADDRESS_CHECK_SEVERAL;
}

void address_check_on_other_master(struct address_check *check)
{
    /* Several connections can report the same move before the link's connection has ended. */
    if (check != NULL && check->sighting == ADDRESS_ONE_MASTER) {
        link_break(check->link, address_check_record_other(check));
    }
}

/* The next step while the link waits for its check. */
static void address_check_continue(struct address_check *check, bool has_found_other)
{
    if (has_found_other) {
        link_end_check(check->link, address_check_record_other(check));
    } else if (check->n_taken < check->n_wanted) {
        address_check_begin_batch(check);
    } else {
        check->sighting = ADDRESS_ONE_MASTER;
        memcpy(check->passed_run_id, check->run_id, sizeof(check->run_id));
        link_end_check(check->link, NULL);
    }
}

static void address_check_on_timer(uv_timer_t *timer)
{
    struct address_check *check = timer->data;
    bool has_found_other = check->has_found_other;
    address_check_end_batch(check);
    if (link_awaits_check(check->link)) {
        address_check_continue(check, has_found_other);
    }
}

bool address_check_begin(struct address_check *check, const char *run_id,
                         const struct resolve_addresses *addresses)
{
    address_check_end_batch(check);
    (void)snprintf(check->run_id, sizeof(check->run_id), "%s", run_id);
    if (run_id[0] == '\0') {
        check->sighting = ADDRESS_ONE_MASTER; /* no sample could show anything else */
        return true;
    }
    /* A server that is merely overloaded must not get more connections. */
    bool is_known = addresses == NULL || strcmp(run_id, check->passed_run_id) == 0;
    if (is_known && check->sighting == ADDRESS_ONE_MASTER) {
        return true;
    }

    check->n_addresses = addresses != NULL ? addresses->n : 0;
    if (addresses != NULL) {
        size_t size = addresses->n * sizeof(addresses->list[0]);
        check->addresses = memcpy(alloc_resize(check->addresses, size), addresses->list, size);
    }
    size_t n = check->sighting == ADDRESS_ONE_MASTER ? ADDRESS_CHECK_BATCH : ADDRESS_CHECK_THOROUGH;
    check->n_wanted = n > check->n_addresses ? n : check->n_addresses;
    check->n_taken = 0;
    address_check_begin_batch(check);
    return false;
}

bool address_check_has_several_masters(const struct address_check *check)
{
    return check != NULL && check->sighting == ADDRESS_SEVERAL_MASTERS;
}

/* --- opening and closing ---------------------------------------------------------------------- */

struct address_check *address_check_open(uv_loop_t *loop, struct link *link,
                                         const struct link_config *config)
{
    struct address_check *check = alloc_zeroed(1, sizeof(*check));
    check->link = link;
    check->config = config;
    uv_timer_init(loop, &check->timer); /* it cannot fail */
    check->timer.data = check;
    return check;
}

static void address_check_on_closed(uv_handle_t *handle)
{
    struct address_check *check = handle->data;
    free(check->addresses);
    free(check);
}

void address_check_close(struct address_check *check)
{
    if (check != NULL) {
        address_check_end_batch(check);
        uv_close((uv_handle_t *)&check->timer, address_check_on_closed);
    }
}
