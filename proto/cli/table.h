/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A table on stdout that fits the terminal, or in 200 columns in a file or pipe. Columns are as
 * wide as their texts. If that is too wide, they are cut in the order given by `cut`. In a file or
 * pipe only TABLE_CUT_FIRST is cut, since scripts read the rest.
 */

#include <stdbool.h>
#include <stddef.h>

enum table_cut { TABLE_CUT_NEVER, TABLE_CUT_LAST, TABLE_CUT_FIRST };

struct table_column {
    const char *title;
    bool is_number; /* aligned to the right */
    enum table_cut cut;
    bool is_optional; /* left out if all its cells are empty */
};

enum { TABLE_COLUMNS_MAX = 10 };

struct table {
    const struct table_column *columns;
    size_t n_columns;
    char **cells; /* row by row */
    size_t n_cells, cells_cap;
};

struct table table_init(const struct table_column *columns, size_t n_columns);
void table_add(struct table *table, const char *const *cells); /* copies and cleans a row */
void table_print(const struct table *table); /* prints nothing if there are no rows */
void table_deinit(struct table *table);
