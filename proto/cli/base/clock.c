/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/base/clock.h"

#include "proto/cli/base/text.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/timerfd.h>

int clock_open_timer(void)
{
    int timer_fd = timerfd_create(CLOCK_BOOTTIME, TFD_CLOEXEC | TFD_NONBLOCK);
    if (timer_fd < 0) {
        text_warn("cannot create a timer: timerfd_create failed (%s)", strerror(errno));
    }
    return timer_fd;
}

void clock_set_timer(int timer_fd, int64_t at_ms)
{
    /* 0 would disarm the timer, so a past instant becomes the first millisecond. */
    int64_t due_ms = clock_later(at_ms, 1);
    struct itimerspec timer = {.it_value = {due_ms / 1000, due_ms % 1000 * 1000000}};
    if (at_ms >= CLOCK_NEVER_MS) {
        timer = (struct itimerspec){0};
    }
    if (timerfd_settime(timer_fd, TFD_TIMER_ABSTIME, &timer, NULL) != 0) {
        abort(); /* it cannot fail with these arguments */
    }
}
