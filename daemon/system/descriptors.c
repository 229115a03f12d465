/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Works out how many file descriptors there may be, from RLIMIT_NOFILE.
 */

#include "daemon/system/descriptors.h"

#include "daemon/base/log.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/resource.h>
#include <unistd.h>

enum {
    DESCRIPTORS_PER_PEER = 3, /* its socket, its process, and that process again for its session */
    /* reserved for Redis, the name service, the loop, logs, and some connections of
     * administrators */
    DESCRIPTORS_OWN = 64,
};

int64_t descriptors_limit(int64_t connections, int64_t reachable)
{
    struct rlimit limit;
    int r = getrlimit(RLIMIT_NOFILE, &limit);
    assert(r == 0);
    rlim_t needed = (rlim_t)connections * DESCRIPTORS_PER_PEER + DESCRIPTORS_OWN;
    if (needed <= limit.rlim_cur) {
        return connections;
    }
    rlim_t spare = limit.rlim_cur > DESCRIPTORS_OWN ? limit.rlim_cur - DESCRIPTORS_OWN : 0;
    int64_t served = spare >= DESCRIPTORS_PER_PEER ? (int64_t)(spare / DESCRIPTORS_PER_PEER) : 1;
    if (served > reachable) {
        return served;
    }
    log_warning("[limits] connections = %" PRId64 " needs %ju file descriptors, but RLIMIT_NOFILE "
                "allows %ju, so only %" PRId64
                " connections are served; raise LimitNOFILE of the service, or ulimit -n",
                connections, (uintmax_t)needed, (uintmax_t)limit.rlim_cur, served);
    return served;
}

void descriptors_reserve(int64_t connections)
{
    int last_fd = (int)connections * DESCRIPTORS_PER_PEER + DESCRIPTORS_OWN - 1;
    int fd = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, last_fd);
    if (fd >= 0) {
        close(fd);
    }
}
