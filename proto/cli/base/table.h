/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A table on stdout. Columns are as wide as their texts, unless the table is too wide.
 *
 * On a terminal, the table is for people: columns are narrowed or left out until it fits. In a file
 * or pipe, scripts read the fields, so only the command is cut, to fit 200 columns.
 */

#include <stddef.h>

enum table_content {
    TABLE_PLAIN,   /* never cut */
    TABLE_NUMBER,  /* never cut, and aligned to the right */
    TABLE_KEY,     /* a table with a command must have one such column */
    TABLE_NAME,    /* of a host or user; printed as one word */
    TABLE_COMMAND, /* a command line */
    TABLE_NOTE,
};

/* The values are those of the terminal's escape sequences. */
enum table_colour { TABLE_UNCOLOURED = 0, TABLE_RED = 31, TABLE_YELLOW = 33 };

struct table_column {
    const char *title;
    enum table_content content;
    bool is_hidden;
    /* On a narrow terminal, columns with a rank are left out in its order, from 1 on. */
    int spare_rank;
    enum table_colour (*colour_of)(const char *cell); /* on a terminal; can be NULL */
};

enum { TABLE_COLUMNS_MAX = 10 };

struct table {
    struct table_column columns[TABLE_COLUMNS_MAX]; /* can be changed until the table is printed */
    size_t n_columns;
    size_t terminal_width; /* 0: stdout is no terminal */
    char **cells;          /* row by row */
    size_t n_cells, cells_cap;
};

struct table table_init(const struct table_column *columns, size_t n_columns);
void table_add(struct table *table, const char *const *cells); /* copies and cleans a row */
/* Whether any cell of the column has another text than this. */
bool table_has_other(const struct table *table, size_t column, const char *text);
void table_print(const struct table *table); /* prints nothing if there are no rows */
void table_deinit(struct table *table);
