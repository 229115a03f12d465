/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Each record is an allocation of its own, and is found through the two indexes alone. In `crowds`,
 * its key has a group in front of it, so that the records of a group are one subtree:
 *
 *     bytes:   the record | program, form, length of the key | the key again
 *                          `------------- the key in `crowds` -------------'
 */

#include "daemon/clients/history/history_archive.h"

#include "daemon/base/alloc.h"
#include "daemon/base/heap.h"
#include "daemon/base/table.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

/* Hashes of 16 bits. A collision only lets two groups count as one. */
struct history_group {
    uint16_t program, form, key_len;
};

struct history_kept {
    struct history_entry entry; /* in archive->index */
    bool is_saved;
    struct history_kept *prev, *next; /* in archive->unsaved, until the record is saved */
    char bytes[];
};

/* --- groups ----------------------------------------------------------------------------------- */

static uint32_t history_group_mix(uint32_t hash, uint32_t value)
{
    return hash * 31 + value;
}

/* Leaves out what differs between the runs of one program: digits, and all from the key on. */
static uint16_t history_group_program(const struct history_candidate *record)
{
    const struct history_entry *entry = &record->entry;
    const char *command = record->command;
    const char *key =
        memmem(command, record->command_len, entry->bytes + entry->key_at, entry->key_len);
    size_t len = key != NULL ? (size_t)(key - command) : record->command_len;
    uint32_t hash = (uint32_t)record->uid;
    for (size_t i = 0; i < len; i++) {
        if (command[i] < '0' || command[i] > '9') {
            hash = history_group_mix(hash, (unsigned char)command[i]);
        }
    }
    return (uint16_t)(hash ^ hash >> 16);
}

/* The form is the key's punctuation, and whether each word between it has a digit. */
static uint16_t history_group_form(const char *key, size_t len)
{
    uint32_t hash = 0;
    bool has_digit = false;
    for (size_t i = 0; i < len; i++) {
        unsigned char byte = (unsigned char)key[i];
        if (ispunct(byte) != 0) {
            hash = history_group_mix(history_group_mix(hash, has_digit), byte);
            has_digit = false;
        } else if (byte >= '0' && byte <= '9') {
            has_digit = true;
        }
    }
    hash = history_group_mix(hash, has_digit);
    return (uint16_t)(hash ^ hash >> 16);
}

/* --- records ---------------------------------------------------------------------------------- */

static struct history_kept *history_kept_of(struct history_entry entry)
{
    return CONTAINER_OF(entry.bytes, struct history_kept, bytes);
}

static struct history_entry history_kept_in_crowds(const struct history_kept *kept)
{
    struct history_entry entry = kept->entry;
    entry.key_at = entry.len;
    entry.key_len = (uint16_t)(entry.key_len + sizeof(struct history_group));
    return entry;
}

static struct history_kept *history_archive_keep(struct history_archive *archive,
                                                 const struct history_candidate *record)
{
    const struct history_entry *entry = &record->entry;
    const char *key = entry->bytes + entry->key_at;
    const struct history_group group = {
        .program = history_group_program(record),
        .form = history_group_form(key, entry->key_len),
        .key_len = entry->key_len,
    };
    struct history_kept *kept =
        alloc_bytes(sizeof(*kept) + entry->len + sizeof(group) + entry->key_len);
    *kept = (struct history_kept){.entry = *entry};
    kept->entry.bytes = kept->bytes;
    char *end = mempcpy(kept->bytes, entry->bytes, entry->len);
    end = mempcpy(end, &group, sizeof(group));
    memcpy(end, key, entry->key_len);

    struct history_entry in_crowds = history_kept_in_crowds(kept);
    history_index_add(&archive->index, &kept->entry);
    history_index_add(&archive->crowds, &in_crowds);
    archive->n_records++;
    if (entry->number > archive->latest) {
        archive->latest = entry->number;
    }
    return kept;
}

static void history_archive_remove(struct history_archive *archive, struct history_kept *kept)
{
    struct history_entry in_crowds = history_kept_in_crowds(kept);
    history_index_remove(&archive->index, &kept->entry);
    history_index_remove(&archive->crowds, &in_crowds);
    archive->n_records--;
    if (kept->is_saved) {
        buf_append(&archive->removed, (const char *)&kept->entry.number, sizeof(uint64_t));
    } else {
        DL_DELETE(archive->unsaved, kept);
    }
    free(kept);
}

static void history_archive_shrink(struct history_archive *archive, size_t n_max)
{
    while (archive->n_records > n_max) {
        struct history_kept *crowded =
            history_kept_of(history_index_find_crowded(&archive->crowds));
        struct history_run run = history_index_find_run(&archive->index, &crowded->entry);
        history_archive_remove(archive, history_kept_of(run.oldest));
    }
}

void history_archive_add(struct history_archive *archive, const struct history_candidate *record,
                         size_t n_max)
{
    /* If the journal's disk was full, a record can be restored both here and with its page. */
    if (record->entry.number <= archive->latest) {
        return;
    }
    struct history_kept *kept = history_archive_keep(archive, record);
    DL_APPEND(archive->unsaved, kept);

    struct history_run run = history_index_find_run(&archive->index, &kept->entry);
    if (run.n_entries > HISTORY_ARCHIVE_PER_KEY) {
        history_archive_remove(archive, history_kept_of(run.oldest));
    }
    history_archive_shrink(archive, n_max);
}

/* --- another run ------------------------------------------------------------------------------ */

void history_archive_restore(struct history_archive *archive,
                             const struct history_candidate *record)
{
    history_archive_keep(archive, record)->is_saved = true;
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
        save(ctx, kept->entry.number, kept->bytes, kept->entry.len);
        kept->is_saved = true;
    }
    archive->unsaved = NULL;
}

void history_archive_deinit(struct history_archive *archive)
{
    history_archive_shrink(archive, 0);
    buf_deinit(&archive->removed);
}
