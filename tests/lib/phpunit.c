/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs tests of the client for PHP. They start their servers themselves.
 */

#include "tests/lib/phpunit.h"

#include "tests/lib/command.h"

#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PHPUNIT_SILENCE_MS_MAX = 300 * 1000 };

void phpunit_run(const char *path)
{
    const char *argv[] = {"phpunit",     "--do-not-cache-result",   "--stop-on-failure",
                          "--bootstrap", "tests/php/bootstrap.php", path,
                          NULL};
    if (!command_is_there("phpunit")) {
        return;
    }
    struct command *command = command_start(argv);
    command->silence_ms_max = PHPUNIT_SILENCE_MS_MAX;
    command_expect_end(command);
    char *said = strdup(command->said != NULL ? command->said : "");
    int status = command_wait(command);
    if (status != 0 || getenv("RLOCK_TEST_DELAYS") != NULL) {
        fputs(said, stderr);
    } else if (strstr(said, "Skipped:") != NULL) {
        fprintf(stderr, "php-fpm or a library is not here, so tests of %s were left out\n", path);
    }
    free(said);
    ck_assert_msg(status == 0, "%s: status %d, see above", path, status);
}
