/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A heap of timers in an array. A slot has an instant and a number, by which the heap finds the
 * timer and its place. So comparing and moving touches only the array, not the timers, which are
 * spread over the memory.
 *
 *                 0                 the parent of place p is (p - 1) / 4,
 *        1     2     3     4        its children are 4p + 1 to 4p + 4;
 *      5 6 7 8 9 ...                no child is due before its parent
 */

#include "daemon/base/heap.h"

#include "daemon/base/alloc.h"

#include <assert.h>
#include <stdlib.h>

enum { HEAP_CAP_MIN = 16, HEAP_CHILDREN = 4 };

void heap_init(struct heap *heap)
{
    *heap = (struct heap){0};
}

void heap_deinit(struct heap *heap)
{
    for (uint32_t place = 0; place < heap->len; place++) {
        heap->timers[heap->slots[place].id]->pos = 0;
    }
    free(heap->slots);
    free(heap->timers);
    free(heap->places);
    heap_init(heap);
}

/* Sequence numbers wrap around, so their difference is compared. */
static bool heap_is_before(struct heap_slot a, struct heap_slot b)
{
    return a.at_ms != b.at_ms ? a.at_ms < b.at_ms : (int32_t)(a.seq - b.seq) < 0;
}

static void heap_put(struct heap *heap, uint32_t place, struct heap_slot slot)
{
    heap->slots[place] = slot;
    heap->places[slot.id] = place;
}

/* Moves the slot from a free place upwards, until its parent is due no later. */
static void heap_sift_up(struct heap *heap, uint32_t place, struct heap_slot slot)
{
    while (place > 0) {
        uint32_t parent = (place - 1) / HEAP_CHILDREN;
        if (!heap_is_before(slot, heap->slots[parent])) {
            break;
        }
        heap_put(heap, place, heap->slots[parent]);
        place = parent;
    }
    heap_put(heap, place, slot);
}

/* The child that is due first; 0: there is none. */
static uint32_t heap_first_child(const struct heap *heap, uint32_t place)
{
    uint32_t child = HEAP_CHILDREN * place + 1, end = child + HEAP_CHILDREN, first = child;
    if (child >= heap->len) {
        return 0;
    }
    while (++child < end && child < heap->len) {
        if (heap_is_before(heap->slots[child], heap->slots[first])) {
            first = child;
        }
    }
    return first;
}

/* Moves the slot from a free place downwards, until no child is due earlier. */
static void heap_sift_down(struct heap *heap, uint32_t place, struct heap_slot slot)
{
    uint32_t child;
    while ((child = heap_first_child(heap, place)) != 0 &&
           heap_is_before(heap->slots[child], slot)) {
        heap_put(heap, place, heap->slots[child]);
        place = child;
    }
    heap_put(heap, place, slot);
}

static void heap_settle(struct heap *heap, uint32_t place, struct heap_slot slot)
{
    if (place > 0 && heap_is_before(slot, heap->slots[(place - 1) / HEAP_CHILDREN])) {
        heap_sift_up(heap, place, slot);
    } else {
        heap_sift_down(heap, place, slot);
    }
}

/* Gives the timer the last place, and a number. Free numbers are in the slots behind those in use:
 * the slot that was freed last still has its number. */
static void heap_add(struct heap *heap, struct timer *timer)
{
    if (heap->len == heap->cap) {
        uint32_t cap = heap->cap > 0 ? 2 * heap->cap : HEAP_CAP_MIN;
        heap->slots = alloc_resize(heap->slots, cap * sizeof(*heap->slots));
        heap->timers = alloc_resize(heap->timers, cap * sizeof(struct timer *));
        heap->places = alloc_resize(heap->places, cap * sizeof(*heap->places));
        heap->cap = cap;
    }
    uint32_t id = heap->len < heap->n_ids ? heap->slots[heap->len].id : heap->n_ids++;
    heap->timers[id] = timer;
    heap->places[id] = heap->len++;
    timer->pos = id + 1;
}

void heap_set(struct heap *heap, struct timer *timer, int64_t at_ms)
{
    if (timer->pos == 0) {
        heap_add(heap, timer);
    } else if (timer->at_ms == at_ms) {
        return;
    }
    uint32_t id = timer->pos - 1;
    assert(heap->timers[id] == timer);
    timer->at_ms = at_ms;
    heap_settle(heap, heap->places[id],
                (struct heap_slot){.at_ms = at_ms, .seq = heap->next_seq++, .id = id});
}

void heap_clear(struct heap *heap, struct timer *timer)
{
    if (timer->pos == 0) {
        return;
    }
    uint32_t id = timer->pos - 1, place = heap->places[id];
    assert(heap->timers[id] == timer && place < heap->len);
    timer->pos = 0;

    struct heap_slot last = heap->slots[--heap->len];
    heap->slots[heap->len].id = id;
    if (last.id != id) {
        heap_settle(heap, place, last);
    }
}

bool timer_is_set(const struct timer *timer)
{
    return timer->pos != 0;
}

struct timer *heap_peek(const struct heap *heap)
{
    return heap->len > 0 ? heap->timers[heap->slots[0].id] : NULL;
}

int64_t heap_next_ms(const struct heap *heap)
{
    return heap->len > 0 ? heap->slots[0].at_ms : INT64_MAX;
}
