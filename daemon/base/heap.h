/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Timers, the earliest first: a heap whose elements know their own place, so that moving or
 * clearing one costs O(log n) without a search. Two timers for the same instant come out in the
 * order in which they were set, so that a run can be repeated exactly.
 *
 * The element is embedded in its owner; the heap only borrows it.
 */

#include <stddef.h>
#include <stdint.h>

/* The struct that contains this timer, or any other member. */
#define CONTAINER_OF(pointer, type, member) ((type *)((char *)(pointer)-offsetof(type, member)))

struct timer {
    int64_t at_ms;
    uint32_t pos; /* its number in the heap, counted from 1; 0: not set */
    int kind;     /* for the owner: tells which struct contains this one */
};

struct heap_slot {
    int64_t at_ms;
    uint32_t seq; /* for equal instants: the lower number was set earlier */
    uint32_t id;  /* of the timer */
};

struct heap {
    struct heap_slot *slots;
    struct timer **timers; /* indexed by the timer's number */
    uint32_t *places;      /* each timer's index in `slots`, by its number */
    uint32_t n_ids;        /* numbers that have ever been given */
    uint32_t len, cap, next_seq;
};

void heap_init(struct heap *heap);
void heap_deinit(struct heap *heap); /* unsets the timers in it, but does not free them */

/* Sets or moves a timer. Setting it to the instant that it already has keeps its turn. */
void heap_set(struct heap *heap, struct timer *timer, int64_t at_ms);
void heap_clear(struct heap *heap, struct timer *timer); /* no-op if not set */
bool timer_is_set(const struct timer *timer);

/* When the earliest timer is due; INT64_MAX: there is none. */
int64_t heap_next_ms(const struct heap *heap);
/* The earliest timer, or NULL. It stays in the heap until cleared or moved. */
struct timer *heap_peek(const struct heap *heap);
