/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/core/recovery/host_list.h"

#include "daemon/base/alloc.h"

#include <stdlib.h>
#include <string.h>

static bool host_list_has(const char *list, const char *line, size_t len)
{
    for (const char *at = list; at != NULL && *at != '\0'; at = strchr(at, '\n')) {
        at += *at == '\n';
        if (strncmp(at, line, len) == 0 && (at[len] == '\n' || at[len] == '\0')) {
            return true;
        }
    }
    return false;
}

/* `more` has no line twice. So each line is only looked for in the list as it was, which is mostly
 * empty: with very many hosts, anything else takes long. */
void host_list_add(char **list, const char *more)
{
    if (more == NULL || *more == '\0') {
        return;
    }
    size_t old_len = *list != NULL ? strlen(*list) : 0;
    char *old = old_len > 0 ? alloc_copy(*list, old_len) : NULL;
    *list = alloc_resize(*list, old_len + strlen(more) + 2);
    char *end = *list + old_len;
    while (*more != '\0') {
        size_t len = strcspn(more, "\n");
        if (len > 0 && !host_list_has(old, more, len)) {
            memcpy(end, more, len);
            end[len] = '\n';
            end += len + 1;
        }
        more += len + (more[len] == '\n');
    }
    *end = '\0';
    free(old);
    if (end == *list) {
        host_list_set(list, NULL);
    }
}

void host_list_set(char **list, const char *lines)
{
    free(*list);
    *list = NULL;
    if (lines != NULL && *lines != '\0') {
        *list = alloc_copy(lines, strlen(lines));
    }
}
