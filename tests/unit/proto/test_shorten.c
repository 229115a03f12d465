/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tests which part of a command line is shown in a narrow column.
 */

#include "proto/cli/base/shorten.h"

#include "proto/cli/base/text.h"
#include "tests/sim/dice.h"

#include <check.h>
#include <stdio.h>
#include <string.h>

Suite *test_shorten_suite(void);

static const struct {
    const char *command, *key;
    size_t width;
    const char *shown;
} commands[] = {
    {"rlock run k -- true", "k", 24, "rlock run k -- true"},
    {"/usr/bin/rlock run -n -E 0 nightly -- /opt/backup --all", "nightly", 24, "/opt/backup --all"},
    {"rlock run -n nightly /usr/local/bin/backup --all", "nightly", 20, "backup --all"},
    {"rlock run -w 10m two words -c ./deploy production", "two words", 24, "./deploy production"},
    {"rlock run -K b --note a a git log -- README", "a", 24, "git log -- README"},
    {"rlock run -K b a -- make install", "b", 24, "make install"},
    {"rlock --socket /s run run -- make install", "run", 24, "make install"},
    {"/usr/bin/python3.11 -u /srv/shop/manage.py send_reports", "k", 24, "manage.py send_reports"},
    {"/srv/venv/bin/python -m celery worker --queue mail", "k", 20, "celery worker -…mail"},
    {"java -Xmx2g -Dlog=debug -jar /opt/billing/billing.jar", "k", 20, "billing.jar"},
    {"rlock run k -- env A=1 nice -n 19 timeout 1h bash /x/sync.sh", "k", 16, "/x/sync.sh"},
    {"rsync -a /srv/data/photos/ /mnt/backup/photos/", "k", 26, "rsync -a photos/ photos/"},
    {"/opt/rebuild_search_index --full", "k", 16, "rebuild_search_…"},
    {"/usr/local/bin/python3 -i", "k", 12, "python3 -i"},
    {"rlock hold --die-with-parent stock", "stock", 16, "rlock hold -…ock"},
    {"make 0123456789 0123456789 0123456789 0123456789 install", "k", 40,
     "make 0123456789 0123456789 0123… install"},
};

START_TEST(the_job_remains)
{
    char command[128];
    (void)snprintf(command, sizeof(command), "%s", commands[_i].command);
    shorten_command(command, commands[_i].key, commands[_i].width);
    ck_assert_str_eq(command, commands[_i].shown);
}
END_TEST

START_TEST(any_command_fits_and_keeps_some_text)
{
    static const char *const parts[] = {"rlock", " run", " ",    " k",      " --", " -c",  "/",
                                        " sh",   " -K",  "漢字", "e\u0301", "=",   "\xff", "1"};
    struct dice dice = {.state = 1};
    for (int i = 0; i < 20000; i++) {
        char command[256];
        char *end = stpcpy(command, i % 2 == 0 ? "rlock run" : "sh");
        for (int64_t n = dice_between(&dice, 0, 20); n > 0; n--) {
            end = stpcpy(end, parts[dice_between(&dice, 0, sizeof(parts) / sizeof(parts[0]) - 1)]);
        }
        size_t width = (size_t)dice_between(&dice, 1, 60);
        shorten_command(command, "k", width);
        if (text_width(command) > width || command[0] == '\0') {
            ck_abort_msg("\"%s\" in %zu columns", command, width);
        }
    }
}
END_TEST

START_TEST(widths_are_columns)
{
    char wide[] = "漢字漢字漢字";
    char middle[] = "漢字漢字漢字";
    ck_assert_uint_eq(text_width(wide), 12);
    ck_assert_uint_eq(text_width("cafe\u0301"), 4);
    text_cut(wide, 6);
    ck_assert_str_eq(wide, "漢字…");
    text_cut_middle(middle, 8);
    ck_assert_str_eq(middle, "漢字…字");
}
END_TEST

Suite *test_shorten_suite(void)
{
    Suite *suite = suite_create("shorten");
    TCase *tcase = tcase_create("shorten");
    tcase_add_loop_test(tcase, the_job_remains, 0, sizeof(commands) / sizeof(commands[0]));
    tcase_add_test(tcase, any_command_fits_and_keeps_some_text);
    tcase_add_test(tcase, widths_are_columns);
    suite_add_tcase(suite, tcase);
    return suite;
}
