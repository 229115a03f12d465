/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "tests/lib/await.h"

#include "tests/lib/idle.h"

enum { AWAIT_BUSY_PAUSE_NS = 200000 };

int64_t (*await_step)(void);

static int64_t await_followed_ms; /* the sum of all steps */

struct await_wait await_begin(int64_t limit_ms)
{
    return (struct await_wait){.real_end_ms = await_now_ms() + limit_ms,
                               .followed_end_ms = await_followed_ms + limit_ms};
}

static bool await_is_over(const struct await_wait *wait)
{
    return await_now_ms() >= wait->real_end_ms || await_followed_ms >= wait->followed_end_ms;
}

/* The first pause only waits for idleness, because the condition might need no time to pass. */
bool await_pause(struct await_wait *wait)
{
    if (await_is_over(wait)) {
        return false;
    }
    if (await_step == NULL) {
        (void)poll(NULL, 0, 1);
        return true;
    }
    idle_await();
    if (wait->has_paused) {
        await_followed_ms += await_step();
        idle_await();
    }
    wait->has_paused = true;
    return true;
}

int await_poll(struct pollfd *fds, nfds_t n_fds, int timeout_ms)
{
    if (await_step == NULL) {
        return poll(fds, n_fds, timeout_ms);
    }
    struct await_wait wait = await_begin(timeout_ms);
    for (;;) {
        int n_ready = ppoll(fds, n_fds, &(struct timespec){.tv_nsec = AWAIT_BUSY_PAUSE_NS}, NULL);
        if (n_ready != 0 || await_is_over(&wait)) {
            return n_ready;
        }
        if (idle_is_reached() && poll(fds, n_fds, 0) == 0) {
            await_followed_ms += await_step();
        }
    }
}
