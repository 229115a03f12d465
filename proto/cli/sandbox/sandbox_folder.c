/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Chooses, creates and removes the folder of a sandbox. Choosing and creating are separate steps,
 * so that rlock knows the path, while the folder never exists without the process that removes it.
 */

#include "proto/cli/sandbox/sandbox_folder.h"

#include "proto/cli/base/text.h"

#include <errno.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

enum { SANDBOX_FOLDER_OPEN_MAX = 16 }; /* descriptors that nftw() is allowed to use */

/* The paths are relative to the servers' working directory, because the folder's own path might
 * contain characters that have a meaning in this file or in a URL. */
static const char sandbox_folder_config[] =
    "[listen]\n"
    "socket = " SANDBOX_SOCKET "\n"
    "mode = 0600\n"
    "[redis]\n"
    "url = unix:///proc/self/cwd/" SANDBOX_REDIS_SOCKET "\n";

/* False: the path is too long for a socket, or has a colon, which $PATH cannot contain. */
static bool sandbox_folder_join(const char *parent, uint32_t number, char ret[SANDBOX_FOLDER_CAP])
{
    int len = snprintf(ret, SANDBOX_FOLDER_CAP, "%s/rlock-sandbox.%08" PRIx32, parent, number);
    return len < SANDBOX_FOLDER_CAP && strchr(ret, ':') == NULL;
}

static bool sandbox_folder_place(uint32_t number, char ret[SANDBOX_FOLDER_CAP])
{
    char parent[PATH_MAX];
    /* An outer sandbox might kill the processes of this one before they have cleaned up. It then
     * removes this folder together with its own. */
    const char *outer = getenv("RLOCK_SANDBOX");
    if (outer != NULL && realpath(outer, parent) != NULL && access(parent, W_OK | X_OK) == 0 &&
        sandbox_folder_join(parent, number, ret)) {
        return true;
    }
    const char *tmpdir = getenv("TMPDIR");
    if (tmpdir != NULL && tmpdir[0] != '\0') {
        if (realpath(tmpdir, parent) == NULL) {
            text_warn("cannot create the sandbox in %s: %s; set TMPDIR to a writable folder",
                      tmpdir, strerror(errno));
            return false;
        }
        if (sandbox_folder_join(parent, number, ret)) {
            return true;
        }
    }
    return sandbox_folder_join("/tmp", number, ret);
}

bool sandbox_folder_choose(char ret[SANDBOX_FOLDER_CAP])
{
    do {
        uint32_t number;
        if (getrandom(&number, sizeof(number), 0) != sizeof(number)) {
            text_warn("cannot choose a random name for the sandbox: %s", strerror(errno));
            return false;
        }
        if (!sandbox_folder_place(number, ret)) {
            return false;
        }
    } while (access(ret, F_OK) == 0);
    return true;
}

static bool sandbox_folder_write_config(void)
{
    FILE *file = fopen(SANDBOX_CONFIG, "we");
    if (file == NULL) {
        return false;
    }
    bool is_written = fputs(sandbox_folder_config, file) != EOF;
    return fclose(file) == 0 && is_written;
}

bool sandbox_folder_create(const char *folder, const char *rlock)
{
    umask(S_IRWXG | S_IRWXO);
    bool exists = mkdir(folder, S_IRWXU) == 0;
    if (exists && chdir(folder) == 0 && sandbox_folder_write_config() &&
        mkdir(SANDBOX_BIN, S_IRWXU) == 0 && symlink(rlock, SANDBOX_BIN "/rlock") == 0) {
        return true;
    }
    text_warn("cannot create the sandbox %s: %s; set TMPDIR to a writable folder", folder,
              strerror(errno));
    if (exists) {
        sandbox_folder_remove(folder);
    }
    return false;
}

static int sandbox_folder_remove_entry(const char *path, const struct stat *file, int type,
                                       struct FTW *position)
{
    (void)file;
    (void)type;
    (void)position;
    (void)remove(path); /* after a failure, the folder itself cannot be removed either */
    return 0;
}

void sandbox_folder_remove(const char *folder)
{
    (void)nftw(folder, sandbox_folder_remove_entry, SANDBOX_FOLDER_OPEN_MAX, FTW_DEPTH | FTW_PHYS);
    if (rmdir(folder) != 0 && errno != ENOENT) {
        text_warn("cannot remove the sandbox %s: %s", folder, strerror(errno));
    }
}
