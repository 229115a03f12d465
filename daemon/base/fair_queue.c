/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A ring of lists, one for each user. A user's lane is in the ring for as long as something waits
 * in it.
 */

#include "daemon/base/fair_queue.h"

#include <utlist.h>

void fair_queue_push(struct fair_queue *queue, struct fair_queue_lane *lane,
                     struct fair_queue_item *item)
{
    if (item->lane != NULL) {
        return;
    }
    if (lane->first == NULL) {
        DL_APPEND(queue->lanes, lane);
    }
    item->lane = lane;
    DL_APPEND(lane->first, item);
    lane->n_items++;
}

void fair_queue_remove(struct fair_queue *queue, struct fair_queue_item *item)
{
    struct fair_queue_lane *lane = item->lane;
    if (lane == NULL) {
        return;
    }
    DL_DELETE(lane->first, item);
    lane->n_items--;
    item->lane = NULL;
    if (lane->first == NULL) {
        DL_DELETE(queue->lanes, lane);
    }
}

struct fair_queue_item *fair_queue_peek(const struct fair_queue *queue)
{
    return queue->lanes != NULL ? queue->lanes->first : NULL;
}

struct fair_queue_item *fair_queue_pop(struct fair_queue *queue)
{
    struct fair_queue_item *item = fair_queue_peek(queue);
    if (item == NULL) {
        return NULL;
    }
    struct fair_queue_lane *lane = item->lane;
    fair_queue_remove(queue, item);
    if (lane->first != NULL) { /* this user's next turn comes after all others */
        DL_DELETE(queue->lanes, lane);
        DL_APPEND(queue->lanes, lane);
    }
    return item;
}
