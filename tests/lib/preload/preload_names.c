/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A name service for a process under test, loaded before the C library with LD_PRELOAD: it resolves
 * every name to the loopback address, and hangs for as long as the test wants. Numeric addresses
 * are not affected. Without a page it changes nothing.
 */

#include "tests/lib/fake/names_page.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static struct names_page *page;

__attribute__((constructor)) static void names_map(void)
{
    const char *path = getenv(NAMES_PAGE_VARIABLE);
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;
    if (fd >= 0) {
        void *map = mmap(NULL, sizeof(*page), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        close(fd);
        page = map != MAP_FAILED ? map : NULL;
    }
}

int getaddrinfo(const char *restrict name, const char *restrict service,
                const struct addrinfo *restrict hints, struct addrinfo **restrict ret)
{
    __typeof__(&getaddrinfo) next = (__typeof__(&getaddrinfo))dlsym(RTLD_NEXT, "getaddrinfo");
    const struct timespec moment = {.tv_nsec = 1000000};
    if (page == NULL || (hints != NULL && (hints->ai_flags & AI_NUMERICHOST) != 0)) {
        return next(name, service, hints, ret);
    }
    page->n_lookups++;
    while (page->is_hanging) {
        (void)nanosleep(&moment, NULL);
    }
    return next("127.0.0.1", service, hints, ret);
}
