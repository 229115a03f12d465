/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs rlockd with real programs that others wrote, such as application servers. Each row of
 * tests/servers/programs.ini is a test case of the same name, with a Redis and two daemons.
 */

#include "tests/lib/guest.h"
#include "tests/lib/scene.h"

#include <assert.h>
#include <stdio.h>

Suite *test_real_programs_suite(void);

#define PROGRAMS_TABLE "tests/servers/programs.ini"

enum { ROWS_MAX = 64 };

static char *rows[ROWS_MAX]; /* the names of the table's sections */

START_TEST(test_row)
{
    struct rlockd *other = scene_add_host("");
    setenv("OTHER_RLOCK_SOCKET", other->socket_path, 1);
    guest_run((const char *[]){"python3", "-S", "-B", "-Xfaulthandler", "tests/servers/run.py",
                               rows[_i], NULL});
    rlockd_signal(other, SIGTERM);
    ck_assert_int_eq(rlockd_wait(other), 0);
    rlockd_free(other);
}
END_TEST

START_TEST(test_missing_table)
{
    ck_abort_msg("cannot read " PROGRAMS_TABLE);
}
END_TEST

Suite *test_real_programs_suite(void)
{
    Suite *suite = suite_create("real_programs");
    FILE *table = fopen(PROGRAMS_TABLE, "re");
    if (table == NULL) {
        tcase_add_test(scene_case(suite, "table", scene_open_default), test_missing_table);
        return suite;
    }
    int n_rows = 0;
    for (char line[256], name[64]; fgets(line, sizeof(line), table) != NULL;) {
        if (sscanf(line, "[%63[^]]", name) == 1 && strcmp(name, "DEFAULT") != 0) {
            assert(n_rows < ROWS_MAX);
            rows[n_rows] = strdup(name);
            TCase *tcase = scene_case(suite, rows[n_rows], scene_open_default);
            tcase_add_loop_test(tcase, test_row, n_rows, n_rows + 1);
            n_rows++;
        }
    }
    (void)fclose(table);
    return suite;
}
