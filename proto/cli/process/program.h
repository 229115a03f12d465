/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Predicts whether execvp() can execute a program, so that a host which lacks the program of a
 * scheduled job leaves the period to the other hosts.
 */

/* Returns 0, or the errno with which execvp() would fail. In a case of doubt, the result is 0. */
int program_check(const char *name);
