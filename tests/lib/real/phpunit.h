/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/* Runs a file of tests/libraries/php, which must pass. If any of its tests lacks a package, the
 * calling test is skipped after the others have passed. */
void phpunit_run(const char *path);
