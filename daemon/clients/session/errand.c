/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A user has a queue while it has errands. An errand that is admitted begins as a job of the
 * connections' turn, so the end of one errand never calls into another session.
 */

#include "daemon/clients/session/errand.h"

#include "daemon/base/table.h"

enum { ERRAND_ADMITTED_MAX = 8 };

struct errand_queue {
    struct user *user;
    struct errand_set *set;
    struct conn_set *conns;
    struct errand *waiting;
    size_t n_admitted;
    UT_hash_handle hh; /* in set->queues, by user */
};

struct errand {
    struct errand_queue *queue;
    struct conn_job job;
    bool is_admitted;
    struct errand *prev, *next; /* in queue->waiting, until it is admitted */
};

static struct errand_queue *errand_get_queue(struct errand_set *set, struct conn_set *conns,
                                             struct user *user)
{
    struct errand_queue *queue;
    HASH_FIND_PTR(set->queues, &user, queue);
    if (queue == NULL) {
        queue = alloc_bytes(sizeof(*queue));
        *queue = (struct errand_queue){.user = user, .set = set, .conns = conns};
        HASH_ADD_PTR(set->queues, user, queue);
    }
    return queue;
}

/* Reading is paused before the program is replaced, which waits for all errands. No new ones come
 * then, so all are admitted. */
static void errand_admit(struct errand_queue *queue)
{
    while (queue->waiting != NULL &&
           (queue->n_admitted < ERRAND_ADMITTED_MAX || queue->conns->is_paused)) {
        struct errand *errand = queue->waiting;
        DL_DELETE(queue->waiting, errand);
        errand->is_admitted = true;
        queue->n_admitted++;
        conn_set_add_job(queue->conns, queue->user, &errand->job);
    }
}

struct errand *errand_new(struct errand_set *set, struct conn_set *conns, struct user *user,
                          void (*begin)(void *ctx), void *ctx)
{
    struct errand_queue *queue = errand_get_queue(set, conns, user);
    struct errand *errand = alloc_bytes(sizeof(*errand));
    user_charge_anyway(user, sizeof(*errand));
    *errand = (struct errand){.queue = queue, .job = {.run = begin, .ctx = ctx}};
    DL_APPEND(queue->waiting, errand);
    errand_admit(queue);
    return errand;
}

void errand_free(struct errand *errand)
{
    if (errand == NULL) {
        return;
    }
    struct errand_queue *queue = errand->queue;
    if (errand->is_admitted) {
        conn_set_remove_job(queue->conns, &errand->job);
        queue->n_admitted--;
    } else {
        DL_DELETE(queue->waiting, errand);
    }
    user_discharge(queue->user, sizeof(*errand));
    free(errand);

    errand_admit(queue);
    if (queue->n_admitted == 0) {
        HASH_DEL(queue->set->queues, queue);
        free(queue);
    }
}
