/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/* Runs a file of tests/libraries/php, which must pass. If any of its tests lacks a package, the
 * calling test is skipped after the others have passed. With $RLOCK_TEST_PART, it runs only
 * that part of the file's methods, each with all its data sets; see tests/parts.h. */
void phpunit_run(const char *path);
