/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Changes the effective user of the test's process. Only the effective ids change, so that there is
 * a way back.
 */

#include "tests/lib/other_user.h"
#include "tests/lib/scratch.h"

#include <check.h>
#include <grp.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

void other_user_become(uid_t uid)
{
    ck_assert_int_eq(setegid(uid), 0);
    ck_assert_int_eq(seteuid(uid), 0);
}

/* The groups of this process before it joined another one. */
static gid_t other_user_groups[64];
static int other_user_n_groups = -1;

void other_user_join(gid_t group)
{
    other_user_n_groups = getgroups(64, other_user_groups);
    ck_assert_int_ge(other_user_n_groups, 0);
    ck_assert_int_eq(setgroups(1, &group), 0);
}

void other_user_return(void)
{
    ck_assert_int_eq(seteuid(0), 0);
    ck_assert_int_eq(setegid(0), 0);
    if (other_user_n_groups >= 0) {
        ck_assert_int_eq(setgroups((size_t)other_user_n_groups, other_user_groups), 0);
        other_user_n_groups = -1;
    }
    (void)prctl(PR_SET_DUMPABLE, 1); /* a sanitizer must read its own process at the end */
}

void other_user_let_in(const char *socket_path)
{
    ck_assert_int_eq(chmod(scratch_dir(), 0711), 0);
    ck_assert_int_eq(chmod(socket_path, 0666), 0);
}
