/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Starts processes with a preloaded library. The environment is inherited, so it is changed only
 * while a process is being started.
 */

#include "tests/lib/fake/preload.h"

#include "tests/lib/scratch.h"

#include <check.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

enum { PRELOAD_NS_PER_MS = 1000000 };

void *preload_begin(const char *name, const char *variable, size_t len)
{
    const char *build = getenv("RLOCK_BUILD");
    char path[SCRATCH_PATH_CAP], library[PATH_MAX], given[256];
    int fd = open(scratch_path(path, name), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    void *page;
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(ftruncate(fd, (off_t)len), 0);
    page = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ck_assert_ptr_ne(page, MAP_FAILED);
    close(fd);
    snprintf(given, sizeof(given), "%s/preload/%s.so", build != NULL ? build : "build", name);
    ck_assert_msg(realpath(given, library) != NULL, "there is no %s", given);
    setenv(variable, path, 1);
    setenv("LD_PRELOAD", library, 1);
    return page;
}

void preload_end(const char *variable)
{
    unsetenv("LD_PRELOAD");
    unsetenv(variable);
}

struct clock_page *shifted_clock_begin(void)
{
    return preload_begin("clock", CLOCK_PAGE_VARIABLE, sizeof(struct clock_page));
}

void shifted_clock_end(void)
{
    preload_end(CLOCK_PAGE_VARIABLE);
}

static int64_t preload_machine_ns(clockid_t id)
{
    struct timespec now;
    (void)clock_gettime(id, &now);
    return now.tv_sec * INT64_C(1000000000) + now.tv_nsec;
}

void shifted_clock_stop(struct clock_page *clock)
{
    if (clock->stopped_boottime_ns != 0) {
        return;
    }
    clock->sequence++;
    clock->stopped_boottime_ns = preload_machine_ns(CLOCK_BOOTTIME);
    clock->stopped_realtime_ns = preload_machine_ns(CLOCK_REALTIME);
    clock->sequence++;
}

void shifted_clock_start(struct clock_page *clock)
{
    if (clock->stopped_boottime_ns == 0) {
        return;
    }
    clock->sequence++;
    clock->boottime_ms -=
        (preload_machine_ns(CLOCK_BOOTTIME) - clock->stopped_boottime_ns) / PRELOAD_NS_PER_MS;
    clock->realtime_ms -=
        (preload_machine_ns(CLOCK_REALTIME) - clock->stopped_realtime_ns) / PRELOAD_NS_PER_MS;
    clock->stopped_boottime_ns = 0;
    clock->stopped_realtime_ns = 0;
    clock->sequence++;
}

void shifted_clock_stop_monotonic(struct clock_page *clock)
{
    clock->sequence++;
    clock->stopped_monotonic_ns = preload_machine_ns(CLOCK_MONOTONIC);
    clock->sequence++;
}

int64_t shifted_clock_now_ms(const struct clock_page *clock)
{
    int64_t ns = clock->stopped_boottime_ns != 0 ? clock->stopped_boottime_ns
                                                 : preload_machine_ns(CLOCK_BOOTTIME);
    return ns / PRELOAD_NS_PER_MS + clock->boottime_ms;
}
