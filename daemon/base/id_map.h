/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A table from number to pointer, for objects that the daemon has numbered itself and looks up on
 * every answer of Redis. The number lies beside the pointer, so a search mostly reads one place.
 * Tables by name are another matter, see table.h.
 *
 *      slots   | 7 -> lease |  -  | 12 -> lease | 3 -> lease |  -  |  ...      at most 4/5 are used
 *                                   home of 12    home of 12,
 *                                                 and so 3 lies behind it
 */

#include <stddef.h>
#include <stdint.h>

struct id_map_slot {
    uint64_t id; /* 0: free */
    void *item;
};

/* A struct of zeroes is an empty table. */
struct id_map {
    struct id_map_slot *slots;
    size_t n_slots; /* a power of two, or 0 */
    size_t n_items;
};

void id_map_deinit(struct id_map *id_map); /* does not free the items */

void *id_map_find(const struct id_map *id_map, uint64_t id); /* NULL if the id is absent */
/* The id must not be 0, or in the table already. */
void id_map_add(struct id_map *id_map, uint64_t id, void *item);
/* Adds the id, which must not be 0, or replaces its item. */
void id_map_set(struct id_map *id_map, uint64_t id, void *item);
/* Returns the removed item, or NULL if the id is absent. */
void *id_map_remove(struct id_map *id_map, uint64_t id);
/* Makes room for so many ids, so that the table need not grow step by step. */
void id_map_reserve(struct id_map *id_map, size_t n_items);
/* Gives memory back if the table is mostly empty. Do not call it while going through the table. */
void id_map_shrink(struct id_map *id_map);

/* The next item from `*at` on, which is 0 at first; NULL: there are no more. The order is
 * random. */
void *id_map_next(const struct id_map *id_map, size_t *at);
/* The id of the item that id_map_next() has just returned. */
static inline uint64_t id_map_last_id(const struct id_map *id_map, size_t at)
{
    return id_map->slots[at - 1].id;
}
