/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The head of the journal's file: its format, and the boot and the daemon to which it belongs.
 */

#include <stdint.h>

enum { JOURNAL_HEAD_BOOT_CAP = 40, JOURNAL_HEAD_INSTANCE_CAP = 37 };

/* The seed of the checksums in the head, and of all checksums of version 1. */
#define JOURNAL_HEAD_SEED UINT64_C(0x726c6f636b64)

/* Version 1 has the members up to `v1_sum`, and zeroes after them. */
struct journal_head {
    char magic[8];
    uint64_t version;
    char boot[JOURNAL_HEAD_BOOT_CAP];
    char instance[JOURNAL_HEAD_INSTANCE_CAP];
    char unused[3];
    uint64_t v1_sum; /* version 1 only: the checksum of all members above */
    uint64_t sum;    /* the checksum of `boot` and `instance` */
    uint64_t n_commits;
};

enum journal_head_format {
    JOURNAL_HEAD_UNUSABLE, /* new, damaged, of an earlier boot, or of an unknown version */
    JOURNAL_HEAD_V1,       /* version 1 */
    JOURNAL_HEAD_CURRENT,  /* version 2 */
};

/* Checks the head of the file `fd`, and returns its instance unless the file is unusable. */
enum journal_head_format journal_head_read(const struct journal_head *head, int fd,
                                           char ret_instance[JOURNAL_HEAD_INSTANCE_CAP]);
/* Writes the head of a file that contains only zeroes. */
void journal_head_write(struct journal_head *head, int fd,
                        const char instance[JOURNAL_HEAD_INSTANCE_CAP]);
/* Turns version 1 into version 2. The head is valid at every moment. */
void journal_head_upgrade(struct journal_head *head);
