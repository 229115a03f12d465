/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * For a preloaded library that replaces the clocks. Valkey 9.1 reads the processor's counter
 * instead if /proc/cpuinfo says that its rate is constant. So a server finds that file empty.
 */

#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

FILE *fopen64(const char *restrict path, const char *restrict mode)
{
    __typeof__(&fopen64) next = (__typeof__(&fopen64))dlsym(RTLD_NEXT, "fopen64");
    bool is_server = strstr(program_invocation_short_name, "-server") != NULL;
    return next(is_server && strcmp(path, "/proc/cpuinfo") == 0 ? "/dev/null" : path, mode);
}
