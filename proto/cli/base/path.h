/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/* Parts of a file's path. <libgen.h> is of no use here: in C23, it conflicts with the <string.h> of
 * musl before 1.2.5. */

#include <limits.h>

/* The directory of the file, which is "." for a path without one. Returns ret. */
const char *path_directory(const char *path, char ret[PATH_MAX]);

/* The part after the last slash. */
const char *path_name(const char *path);
