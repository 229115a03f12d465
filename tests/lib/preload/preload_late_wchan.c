/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Imitates the kernel of a busy machine, where the wchan of a process stays "0" for a while after
 * the process has gone to sleep. The library is loaded with LD_PRELOAD.
 */

#undef _FORTIFY_SOURCE /* it defines open() */

#include <fcntl.h>
#include <fnmatch.h>
#include <stdarg.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { LATE_WCHAN_READS = 40 }; /* several scans of a job */

static int n_reads;

int open(const char *path, int flags, ...)
{
    if (fnmatch("/proc/*/wchan", path, FNM_PATHNAME) == 0 && n_reads < LATE_WCHAN_READS) {
        n_reads++;
        int fd = memfd_create("wchan", MFD_CLOEXEC);
        return pwrite(fd, "0", 1, 0) == 1 ? fd : -1;
    }
    va_list args;
    va_start(args, flags);
    bool has_mode = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE;
    mode_t mode = has_mode ? va_arg(args, mode_t) : 0;
    va_end(args);
    return (int)syscall(SYS_openat, AT_FDCWD, path, flags, mode);
}
