/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Completes the configuration of a test whose subject is another option than redis.url.
 */

#include <check.h>
#include <stdio.h>
#include <string.h>

#define SOME_URL "redis://redis.invalid:6379/0"

/* Appends a URL to the file, unless its `text` mentions one. The other lines keep their numbers. */
static inline void some_url_add(const char *path, const char *text)
{
    if (strcasestr(text, "url") == NULL) {
        FILE *file = fopen(path, "ae");
        ck_assert_ptr_nonnull(file);
        fputs("\n[redis]\nurl = " SOME_URL "\n", file);
        ck_assert_int_eq(fclose(file), 0);
    }
}
