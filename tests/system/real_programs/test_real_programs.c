/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs rlockd with real programs that others wrote: application servers, and commands under `rlock
 * run`. Each row of the tables in tests/system/real_programs is a test case of the same name, with
 * a Redis and two daemons.
 */

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/guest.h"

#include <assert.h>
#include <stdio.h>

Suite *test_real_programs_suite(void);

enum { ROWS_MAX = 64 };

static struct row {
    char name[64];      /* the name of the table's section */
    const char *script; /* the program that runs the row */
} rows[ROWS_MAX];
static int n_rows;

START_TEST(test_row)
{
    struct rlockd *other = scene_add_host("");
    setenv("OTHER_RLOCK_SOCKET", other->socket_path, 1);
    guest_run((const char *[]){"python3", "-S", "-B", "-Xfaulthandler", rows[_i].script,
                               rows[_i].name, NULL});
    rlockd_signal(other, SIGTERM);
    ck_assert_int_eq(rlockd_wait(other), 0);
    rlockd_free(other);
}
END_TEST

START_TEST(test_missing_table)
{
    ck_abort_msg("cannot read a table in tests/system/real_programs");
}
END_TEST

static void add_table(Suite *suite, const char *path, const char *script)
{
    FILE *table = fopen(path, "re");
    if (table == NULL) {
        tcase_add_test(scene_case(suite, path, scene_open_default), test_missing_table);
        return;
    }
    for (char line[256]; fgets(line, sizeof(line), table) != NULL;) {
        assert(n_rows < ROWS_MAX);
        struct row *row = &rows[n_rows];
        if (sscanf(line, "[%63[^]]", row->name) == 1 && strcmp(row->name, "DEFAULT") != 0) {
            row->script = script;
            TCase *tcase = scene_case(suite, row->name, scene_open_default);
            tcase_add_loop_test(tcase, test_row, n_rows, n_rows + 1);
            n_rows++;
        }
    }
    (void)fclose(table);
}

Suite *test_real_programs_suite(void)
{
    Suite *suite = suite_create("real_programs");
    add_table(suite, "tests/system/real_programs/programs.ini",
              "tests/system/real_programs/run.py");
    add_table(suite, "tests/system/real_programs/commands.ini",
              "tests/system/real_programs/commands.py");
    return suite;
}
