/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Searches for the daemon and for Redis. The daemon that was built or installed together with this
 * rlock comes before any in $PATH, which for most users does not include /usr/sbin.
 */

#include "proto/cli/sandbox/sandbox_programs.h"

#include "proto/cli/base/path.h"
#include "proto/cli/base/text.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

const char *sandbox_programs_path(void)
{
    const char *path = getenv("PATH");
    if (path == NULL || path[0] == '\0') {
        return "/usr/local/bin:/usr/bin:/bin";
    }
    return path;
}

/* Whether the folder has the program. A link to the program is not resolved, because Redis chooses
 * what it does by the name under which it is started. */
static bool sandbox_programs_is_in(const char *folder, const char *name, char ret[PATH_MAX])
{
    char absolute[PATH_MAX];
    struct stat file;
    return realpath(folder, absolute) != NULL &&
           snprintf(ret, PATH_MAX, "%s/%s", absolute, name) < PATH_MAX && stat(ret, &file) == 0 &&
           S_ISREG(file.st_mode) && access(ret, X_OK) == 0;
}

static bool sandbox_programs_is_in_path(const char *name, char ret[PATH_MAX])
{
    const char *entry = sandbox_programs_path();
    for (;;) {
        char folder[PATH_MAX] = "."; /* the meaning of an empty entry */
        size_t len = strcspn(entry, ":");
        if (len > 0) {
            snprintf(folder, sizeof(folder), "%.*s", (int)len, entry);
        }
        if (sandbox_programs_is_in(folder, name, ret)) {
            return true;
        }
        if (entry[len] == '\0') {
            return false;
        }
        entry += len + 1;
    }
}

static bool sandbox_programs_find_daemon(const char *rlock, char ret[PATH_MAX])
{
    char beside[PATH_MAX], sbin[PATH_MAX + sizeof("/../sbin")];
    snprintf(sbin, sizeof(sbin), "%s/../sbin", path_directory(rlock, beside));
    if (sandbox_programs_is_in(beside, "rlockd", ret) ||
        sandbox_programs_is_in(sbin, "rlockd", ret) || sandbox_programs_is_in_path("rlockd", ret)) {
        return true;
    }
    text_warn("the sandbox needs the daemon, but there is no rlockd in %s, in %s or in $PATH; "
              "install rlockd, or add its folder to $PATH",
              beside, sbin);
    return false;
}

static bool sandbox_programs_find_redis(char ret[PATH_MAX])
{
    if (sandbox_programs_is_in_path("redis-server", ret) ||
        sandbox_programs_is_in_path("valkey-server", ret)) {
        return true;
    }
    text_warn("the sandbox needs Redis, but there is no redis-server or valkey-server in $PATH; "
              "install one of them, for example with \"sudo apt install redis-server\"");
    return false;
}

bool sandbox_programs_find(struct sandbox_programs *ret)
{
    if (realpath("/proc/self/exe", ret->rlock) == NULL) {
        text_warn("the sandbox needs /proc, but cannot read /proc/self/exe: %s", strerror(errno));
        return false;
    }
    return sandbox_programs_find_daemon(ret->rlock, ret->daemon) &&
           sandbox_programs_find_redis(ret->redis);
}
