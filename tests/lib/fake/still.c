/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Sets rlock's clock, and waits until rlock has nothing more to do. A poll(2) that finds nothing
 * may have begun before the test's last action; the next one has not.
 */

#include "tests/lib/fake/still.h"

#include "tests/lib/await.h"
#include "tests/lib/fake/preload.h"

struct still *still_begin(int64_t now_ms)
{
    struct still *still = preload_begin("still", STILL_PAGE_VARIABLE, sizeof(*still));
    still->now_ms = now_ms;
    return still;
}

void still_end(void)
{
    preload_end(STILL_PAGE_VARIABLE);
}

void still_freeze(void)
{
    (void)still_begin(await_now_ms());
}

void still_settle(struct still *still)
{
    int64_t n_idles = still->n_idles;
    AWAIT(still->n_idles >= n_idles + 2);
}

void still_pass_ms(struct still *still, int64_t ms)
{
    still_settle(still);
    still->now_ms += ms;
}

int64_t still_signalled_at_ms(const struct still *still, int signo)
{
    for (int i = 0; i < still->n_signals; i++) {
        if (still->signals[i].signo == signo) {
            return still->signals[i].at_ms;
        }
    }
    return -1;
}
