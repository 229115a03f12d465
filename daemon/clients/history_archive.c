/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Each record is an allocation of its own, and is found through the index alone.
 */

#include "daemon/clients/history_archive.h"

#include "daemon/base/alloc.h"
#include "daemon/base/heap.h"
#include "daemon/base/table.h"

#include <stdlib.h>
#include <string.h>

struct history_kept {
    uint64_t number;
    size_t len;
    bool is_saved;
    struct history_kept *prev, *next; /* in archive->unsaved, until the record is saved */
    char bytes[];
};

static struct history_kept *history_archive_keep(struct history_archive *archive,
                                                 const struct history_entry *entry)
{
    struct history_kept *kept = alloc_bytes(sizeof(*kept) + entry->len);
    *kept = (struct history_kept){.number = entry->number, .len = entry->len};
    memcpy(kept->bytes, entry->bytes, entry->len);

    struct history_entry copy = *entry;
    copy.bytes = kept->bytes;
    history_index_add(&archive->index, &copy);
    archive->n_records++;
    if (entry->number > archive->latest) {
        archive->latest = entry->number;
    }
    return kept;
}

static void history_archive_remove(struct history_archive *archive, struct history_entry entry)
{
    struct history_kept *kept = CONTAINER_OF(entry.bytes, struct history_kept, bytes);
    history_index_remove(&archive->index, &entry);
    archive->n_records--;
    if (kept->is_saved) {
        buf_append(&archive->removed, (const char *)&kept->number, sizeof(kept->number));
    } else {
        DL_DELETE(archive->unsaved, kept);
    }
    free(kept);
}

static void history_archive_shrink(struct history_archive *archive, size_t n_max)
{
    while (archive->n_records > n_max) {
        history_archive_remove(archive, history_index_find_crowded(&archive->index).oldest);
    }
}

void history_archive_add(struct history_archive *archive, const struct history_entry *entry,
                         size_t n_max)
{
    /* If the journal's disk was full, a record can be restored both here and with its page. */
    if (entry->number <= archive->latest) {
        return;
    }
    struct history_kept *kept = history_archive_keep(archive, entry);
    DL_APPEND(archive->unsaved, kept);

    struct history_run run = history_index_find_run(&archive->index, entry);
    if (run.n_entries > HISTORY_ARCHIVE_PER_KEY) {
        history_archive_remove(archive, run.oldest);
    }
    history_archive_shrink(archive, n_max);
}

void history_archive_restore(struct history_archive *archive, const struct history_entry *entry)
{
    history_archive_keep(archive, entry)->is_saved = true;
}

void history_archive_save(struct history_archive *archive, history_save_fn save, void *ctx)
{
    for (size_t at = 0; at < archive->removed.len; at += sizeof(uint64_t)) {
        uint64_t number;
        memcpy(&number, buf_bytes(&archive->removed) + at, sizeof(number));
        save(ctx, number, NULL, 0);
    }
    buf_clear(&archive->removed);

    struct history_kept *kept;
    DL_FOREACH (archive->unsaved, kept) {
        save(ctx, kept->number, kept->bytes, kept->len);
        kept->is_saved = true;
    }
    archive->unsaved = NULL;
}

void history_archive_deinit(struct history_archive *archive)
{
    history_archive_shrink(archive, 0);
    buf_deinit(&archive->removed);
}
