/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A queue in which users take turns. It is used wherever many wait for something shared: to be
 * read, to be sent to Redis, to be listed. The things of one user are served in the order in which
 * they came. So nobody waits for longer than it takes to serve each other user once, however much
 * one of them has to do.
 *
 *      queue --> lane of user 0: a --> b --> c          next: a, d, e, b, f, c
 *            --> lane of user 7: d
 *            --> lane of user 9: e --> f
 *
 * Lanes and items are embedded in their owners. A lane or an item of all zeroes is valid and empty.
 */

#include <stddef.h>

/* An item in the queue. */
struct fair_queue_item {
    struct fair_queue_lane *lane; /* NULL: it does not wait */
    struct fair_queue_item *prev, *next;
    int kind; /* for the owner: tells which struct contains this one */
};

/* The items of one user. */
struct fair_queue_lane {
    struct fair_queue_item *first;
    size_t n_items;
    struct fair_queue_lane *prev, *next;
};

struct fair_queue {
    struct fair_queue_lane *lanes; /* the lanes that are not empty, in the order of their turns */
};

/* Adds the item at the end of its lane. An item that waits already keeps its place. */
void fair_queue_push(struct fair_queue *queue, struct fair_queue_lane *lane,
                     struct fair_queue_item *item);
/* Removes the item, if it is in the queue. */
void fair_queue_remove(struct fair_queue *queue, struct fair_queue_item *item);
/* Removes and returns the item whose turn it is. The next one is another user's, if any waits.
 * NULL: the queue is empty. */
struct fair_queue_item *fair_queue_pop(struct fair_queue *queue);
/* The same without removing it. */
struct fair_queue_item *fair_queue_peek(const struct fair_queue *queue);
