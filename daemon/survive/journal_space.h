/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The space of the journal's file: small cells of one size, mapped into memory.
 *
 * Cells are handed out lowest first, so the end of the file tends to be free and can be cut off.
 * Space is allocated in the file system before it is used, so a full disk is an error and not a
 * signal. Growing and shrinking can move the mapping: keep the numbers of cells, not pointers.
 */

#include "daemon/base/err.h"

#include <stddef.h>
#include <stdint.h>

enum {
    JOURNAL_SPACE_CELL_LEN = 64,
    /* The size of a file without locks, in bytes. It has room for the usual history. */
    JOURNAL_SPACE_START_LEN = 512 * 1024,
};

struct journal_space {
    int fd; /* borrowed */
    char *map;
    size_t n_cells, n_used;
    uint64_t *is_used;  /* a bit for each cell */
    size_t lowest_free; /* all cells below this one are used */
};

/* Maps the file with its present content. All cells count as free. Returns 0 or -errno. */
int journal_space_open(struct journal_space *space, int fd) MUST_CHECK;
void journal_space_close(struct journal_space *space);

static inline void *journal_space_at(const struct journal_space *space, size_t cell)
{
    return space->map + cell * JOURNAL_SPACE_CELL_LEN;
}

/* Grows the file until `n_free` cells are free. Returns 0 or -errno. */
int journal_space_reserve(struct journal_space *space, size_t n_free) MUST_CHECK;
/* Marks the lowest free cell as used, and returns it. There must be a free cell. */
size_t journal_space_take(struct journal_space *space);
void journal_space_mark_used(struct journal_space *space, size_t cell);
void journal_space_mark_free(struct journal_space *space, size_t cell);
bool journal_space_is_used(const struct journal_space *space, size_t cell);
/* The first used cell from `cell` on, or n_cells if there is none. */
size_t journal_space_next_used(const struct journal_space *space, size_t cell);

/* The number of cells that the file should have: fewer than now if it is mostly empty. */
size_t journal_space_ideal(const struct journal_space *space);
/* Cuts the file to `n_cells`, which journal_space_ideal() has returned, but keeps used cells. */
void journal_space_shrink(struct journal_space *space, size_t n_cells);
