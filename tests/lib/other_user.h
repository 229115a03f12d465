/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Lets a test connect as another user: the kernel tells the daemon the effective user of the
 * process that connects. Only root can change its user, so such a test first calls
 * skip_unless_root().
 */

#include <stdbool.h>
#include <sys/types.h>

enum { OTHER_USER = 65534, THIRD_USER = 65533 };

/* Makes this process act as that user, with its group, until other_user_return(). */
void other_user_become(uid_t uid);
void other_user_return(void);
/* Call this first to give it this group in addition to its own, and no other. */
void other_user_join(gid_t group);

/* Lets all users into the directory of the test's files, and use the socket there. */
void other_user_let_in(const char *socket_path);
