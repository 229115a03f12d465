/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The texts in the cells come from strangers, so they are cleaned first.
 */

#include "proto/cli/base/table.h"

#include "proto/cli/base/shorten.h"
#include "proto/cli/base/text.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sysexits.h>
#include <unistd.h>

enum {
    TABLE_GAP = 2,
    TABLE_PIPE_WIDTH = 200,
    /* The widths at which these texts can still be recognised, and the least for any text. */
    TABLE_COMMAND_WIDTH = 24,
    TABLE_KEY_WIDTH = 36,
    TABLE_NAME_WIDTH = 16,
    TABLE_LEAST_WIDTH = 8,
};

/* --- rows ------------------------------------------------------------------------------------- */

struct table table_init(const struct table_column *columns, size_t n_columns)
{
    struct table table = {.n_columns = n_columns};
    struct winsize size;
    assert(n_columns > 0 && n_columns <= TABLE_COLUMNS_MAX);
    memcpy(table.columns, columns, n_columns * sizeof(*columns));
    if (isatty(STDOUT_FILENO) && ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0) {
        table.terminal_width = size.ws_col;
    }
    return table;
}

static char *table_copy(const char *text, enum table_content content)
{
    char *copy = strdup(text);
    if (copy == NULL) {
        exit(EX_OSERR);
    }
    if (content == TABLE_NAME) {
        text_make_word(copy);
    } else {
        text_clean(copy);
    }
    return copy;
}

void table_add(struct table *table, const char *const *cells)
{
    if (table->n_cells + table->n_columns > table->cells_cap) {
        table->cells_cap = table->cells_cap * 2 + table->n_columns;
        char **grown = realloc(table->cells, table->cells_cap * sizeof(*grown));
        if (grown == NULL) {
            exit(EX_OSERR);
        }
        table->cells = grown;
    }
    for (size_t i = 0; i < table->n_columns; i++) {
        table->cells[table->n_cells++] = table_copy(cells[i], table->columns[i].content);
    }
}

bool table_has_other(const struct table *table, size_t column, const char *text)
{
    for (size_t i = column; i < table->n_cells; i += table->n_columns) {
        if (strcmp(table->cells[i], text) != 0) {
            return true;
        }
    }
    return false;
}

void table_deinit(struct table *table)
{
    for (size_t i = 0; i < table->n_cells; i++) {
        free(table->cells[i]);
    }
    free(table->cells);
}

/* --- widths ----------------------------------------------------------------------------------- */

struct table_layout {
    const struct table *table;
    size_t widths[TABLE_COLUMNS_MAX]; /* 0: the column is left out */
    size_t width_max;                 /* of a whole row */
};

static size_t table_row_width(const struct table_layout *layout)
{
    size_t width = 0;
    for (size_t i = 0; i < layout->table->n_columns; i++) {
        if (layout->widths[i] > 0) {
            width += layout->widths[i] + TABLE_GAP;
        }
    }
    return width - TABLE_GAP;
}

static bool table_fits(const struct table_layout *layout)
{
    return table_row_width(layout) <= layout->width_max;
}

/* Makes each column as wide as its texts, and leaves out the spare ones up to that rank. */
static void table_measure(struct table_layout *layout, int last_dropped_rank)
{
    const struct table *table = layout->table;
    for (size_t i = 0; i < table->n_columns; i++) {
        const struct table_column *column = &table->columns[i];
        bool is_dropped = column->spare_rank > 0 && column->spare_rank <= last_dropped_rank;
        layout->widths[i] = 0;
        if (column->is_hidden || is_dropped) {
            continue;
        }
        layout->widths[i] = strlen(column->title);
        for (size_t at = i; at < table->n_cells; at += table->n_columns) {
            size_t width = text_width(table->cells[at]);
            layout->widths[i] = width > layout->widths[i] ? width : layout->widths[i];
        }
    }
}

/* Narrows the columns with this content until the table fits, but not below `width_min`. */
static void table_narrow(struct table_layout *layout, enum table_content content, size_t width_min)
{
    for (size_t i = 0; i < layout->table->n_columns; i++) {
        while (layout->table->columns[i].content == content && layout->widths[i] > width_min &&
               !table_fits(layout)) {
            layout->widths[i]--;
        }
    }
}

/* Spare columns go before the command or a name would have to become hard to recognise. */
static void table_fit_terminal(struct table_layout *layout)
{
    for (int rank = 0; rank < TABLE_COLUMNS_MAX; rank++) {
        table_measure(layout, rank);
        table_narrow(layout, TABLE_COMMAND, TABLE_COMMAND_WIDTH);
        table_narrow(layout, TABLE_NAME, TABLE_NAME_WIDTH);
        table_narrow(layout, TABLE_KEY, TABLE_KEY_WIDTH);
        if (table_fits(layout)) {
            return;
        }
    }
    table_narrow(layout, TABLE_KEY, TABLE_COMMAND_WIDTH);
    table_narrow(layout, TABLE_NOTE, TABLE_LEAST_WIDTH);
    table_narrow(layout, TABLE_COMMAND, TABLE_NAME_WIDTH);
    table_narrow(layout, TABLE_NAME, TABLE_LEAST_WIDTH);
    table_narrow(layout, TABLE_KEY, TABLE_LEAST_WIDTH);
    table_narrow(layout, TABLE_COMMAND, TABLE_LEAST_WIDTH);
}

static struct table_layout table_lay_out(const struct table *table)
{
    struct table_layout layout = {.table = table, .width_max = table->terminal_width};
    if (table->terminal_width > 0) {
        table_fit_terminal(&layout);
    } else {
        layout.width_max = TABLE_PIPE_WIDTH;
        table_measure(&layout, /* last_dropped_rank= */ 0);
        table_narrow(&layout, TABLE_COMMAND, TABLE_LEAST_WIDTH);
    }
    return layout;
}

/* --- printing --------------------------------------------------------------------------------- */

static const char *table_find_key(const struct table *table, char *const *row)
{
    size_t i = 0;
    while (table->columns[i].content != TABLE_KEY) {
        i++;
    }
    return row[i];
}

/* Goes from right to left, because the command needs the key before that is cut. */
static void table_cut_row(const struct table_layout *layout, char *const *row)
{
    const struct table *table = layout->table;
    for (size_t i = table->n_columns; i-- > 0;) {
        enum table_content content = table->columns[i].content;
        if (content == TABLE_NOTE) {
            text_cut(row[i], layout->widths[i]);
        } else if (content == TABLE_COMMAND && table->terminal_width > 0) {
            shorten_command(row[i], table_find_key(table, row), layout->widths[i]);
        } else {
            text_cut_middle(row[i], layout->widths[i]);
        }
    }
}

static bool table_can_use_colours(void)
{
    const char *no_colour = getenv("NO_COLOR"), *terminal = getenv("TERM");
    if (no_colour != NULL && no_colour[0] != '\0') {
        return false;
    }
    return isatty(STDOUT_FILENO) && terminal != NULL && strcmp(terminal, "dumb") != 0;
}

static void table_print_cell(const struct table_column *column, const char *cell, bool has_colours)
{
    if (has_colours && column->colour_of != NULL && column->colour_of(cell) != TABLE_UNCOLOURED) {
        printf("\033[%dm%s\033[0m", (int)column->colour_of(cell), cell);
    } else {
        fputs(cell, stdout);
    }
}

/* printf's widths count bytes, so the padding is added here. */
static void table_print_row(const struct table_layout *layout, const char *const *row,
                            bool has_colours)
{
    int n_blanks = 0; /* to be printed before the next cell */
    for (size_t i = 0; i < layout->table->n_columns; i++) {
        if (layout->widths[i] == 0) {
            continue;
        }
        int n_padding = (int)(layout->widths[i] - text_width(row[i]));
        if (layout->table->columns[i].content == TABLE_NUMBER) {
            n_blanks += n_padding;
            n_padding = 0;
        }
        printf("%*s", n_blanks, "");
        table_print_cell(&layout->table->columns[i], row[i], has_colours);
        n_blanks = n_padding + TABLE_GAP;
    }
    putchar('\n');
}

void table_print(const struct table *table)
{
    const char *titles[TABLE_COLUMNS_MAX] = {0};
    if (table->n_cells == 0) {
        return;
    }
    struct table_layout layout = table_lay_out(table);
    for (size_t i = 0; i < table->n_columns; i++) {
        titles[i] = table->columns[i].title;
    }
    table_print_row(&layout, titles, /* has_colours= */ false);
    bool has_colours = table_can_use_colours();
    for (size_t at = 0; at < table->n_cells; at += table->n_columns) {
        table_cut_row(&layout, table->cells + at);
        table_print_row(&layout, (const char *const *)table->cells + at, has_colours);
    }
}
