/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/base/path.h"

#include <stdio.h>
#include <string.h>

const char *path_directory(const char *path, char ret[PATH_MAX])
{
    int len = (int)(path_name(path) - path); /* with the slash, which only the root keeps */
    if (len == 0) {
        return strcpy(ret, ".");
    }
    snprintf(ret, PATH_MAX, "%.*s", len > 1 ? len - 1 : len, path);
    return ret;
}

const char *path_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? slash + 1 : path;
}
