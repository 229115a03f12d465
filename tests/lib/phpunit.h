/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/* Runs a file of tests/php, which must pass. Does nothing if PHPUnit is not installed. */
void phpunit_run(const char *path);
