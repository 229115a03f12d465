/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/survive/journal_head.h"

#include "daemon/base/table.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/vfs.h>
#include <unistd.h>

enum { JOURNAL_HEAD_VERSION_V1 = 1, JOURNAL_HEAD_VERSION = 2 };

static const char journal_head_magic[8] = "rlockd\n";

/* The checksum of the bytes from offset `from` up to the checksums. */
static uint64_t journal_head_sum(const struct journal_head *head, size_t from)
{
    return XXH3_64bits_withSeed((const char *)head + from,
                                offsetof(struct journal_head, v1_sum) - from, JOURNAL_HEAD_SEED);
}

/* Reads which boot of this host this is, because instants of an earlier boot mean nothing now. A
 * file in memory needs no such check, and a service that sees only processes in /proc cannot read
 * the boot id. */
static void journal_head_read_boot(int fd, char ret[JOURNAL_HEAD_BOOT_CAP])
{
    struct statfs place;
    memset(ret, 0, JOURNAL_HEAD_BOOT_CAP);
    if (fstatfs(fd, &place) == 0 && place.f_type == TMPFS_MAGIC) {
        strcpy(ret, "in memory");
        return;
    }
    int boot_fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);
    if (boot_fd >= 0) {
        (void)!read(boot_fd, ret, JOURNAL_HEAD_BOOT_CAP - 1);
        close(boot_fd);
    }
}

static enum journal_head_format journal_head_format(const struct journal_head *head)
{
    if (memcmp(head->magic, journal_head_magic, sizeof(head->magic)) != 0) {
        return JOURNAL_HEAD_UNUSABLE;
    }
    if (head->version == JOURNAL_HEAD_VERSION &&
        head->sum == journal_head_sum(head, offsetof(struct journal_head, boot))) {
        return JOURNAL_HEAD_CURRENT;
    }
    if (head->version == JOURNAL_HEAD_VERSION_V1 && head->v1_sum == journal_head_sum(head, 0)) {
        return JOURNAL_HEAD_V1;
    }
    return JOURNAL_HEAD_UNUSABLE;
}

enum journal_head_format journal_head_read(const struct journal_head *head, int fd,
                                           char ret_instance[JOURNAL_HEAD_INSTANCE_CAP])
{
    enum journal_head_format format = journal_head_format(head);
    char boot[JOURNAL_HEAD_BOOT_CAP];
    journal_head_read_boot(fd, boot);
    bool is_of_this_boot = boot[0] != '\0' && memcmp(head->boot, boot, sizeof(boot)) == 0;
    if (format == JOURNAL_HEAD_UNUSABLE || !is_of_this_boot) {
        return JOURNAL_HEAD_UNUSABLE;
    }
    memcpy(ret_instance, head->instance, JOURNAL_HEAD_INSTANCE_CAP);
    return format;
}

void journal_head_upgrade(struct journal_head *head)
{
    head->sum = journal_head_sum(head, offsetof(struct journal_head, boot));
    atomic_signal_fence(memory_order_seq_cst);
    head->version = JOURNAL_HEAD_VERSION;
}

void journal_head_write(struct journal_head *head, int fd,
                        const char instance[JOURNAL_HEAD_INSTANCE_CAP])
{
    memcpy(head->magic, journal_head_magic, sizeof(head->magic));
    journal_head_read_boot(fd, head->boot);
    memcpy(head->instance, instance, JOURNAL_HEAD_INSTANCE_CAP);
    journal_head_upgrade(head);
}
