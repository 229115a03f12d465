/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Builds the names of a lock's keys in Redis. The queue's name ends with the lock's name, so one
 * buffer holds both:
 *
 *     room for the head    prefix  key
 *     ..rlockd:queue:{TAG}:app:    deploy
 *       ^ queue            ^ key
 */

#include "daemon/redis/topology/key_names.h"

#include "daemon/base/alloc.h"
#include "daemon/base/table.h"
#include "daemon/base/text.h"
#include "daemon/redis/topology/slot.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

enum { KEY_NAMES_QUEUE_HEAD_CAP = 32 };

/* The prefix itself could make the name look like a daemon's channel to lua/hosts.lua. */
struct key_names_groups key_names_find_groups(int64_t database, const char *prefix)
{
    struct key_names_groups groups;
    snprintf(groups.channels[KEY_NAMES_DATABASE_GROUP], sizeof(groups.channels[0]),
             KEY_NAMES_OWN "database:%" PRId64, database);
    snprintf(groups.channels[KEY_NAMES_PREFIX_GROUP], sizeof(groups.channels[0]),
             KEY_NAMES_OWN "database:%" PRId64 ":%016" PRIx64, database,
             (uint64_t)XXH3_64bits(prefix, strlen(prefix)));
    return groups;
}

void key_names_deinit(struct key_names *name)
{
    free(name->bytes);
}

void key_names_set(struct key_names *name, const char *prefix, size_t prefix_len, const char *key,
                   size_t key_len)
{
    static const char open[] = KEY_NAMES_OWN "queue:{", close[] = "}:";
    char tag[TEXT_NUMBER_CAP];
    size_t len = prefix_len + key_len;
    if (KEY_NAMES_QUEUE_HEAD_CAP + len > name->cap) {
        name->cap = KEY_NAMES_QUEUE_HEAD_CAP + len;
        name->bytes = alloc_resize(name->bytes, name->cap);
    }
    char *at = name->bytes + KEY_NAMES_QUEUE_HEAD_CAP;
    memcpy(at, prefix, prefix_len);
    memcpy(at + prefix_len, key, key_len);
    name->slot = slot_of(at, len);
    size_t tag_len = text_number(slot_tag(name->slot), tag);
    size_t head_len = strlen(open) + tag_len + strlen(close);
    char *head = at - head_len;
    assert(head_len <= KEY_NAMES_QUEUE_HEAD_CAP);
    memcpy(head, open, strlen(open));
    memcpy(head + strlen(open), tag, tag_len);
    memcpy(at - strlen(close), close, strlen(close));
    name->key = at;
    name->key_len = len;
    name->queue = head;
    name->queue_len = head_len + len;
    memcpy(name->fences, KEY_NAMES_FENCES, sizeof(KEY_NAMES_FENCES));
}

void key_names_set_fences(struct key_names *name)
{
    snprintf(name->fences, sizeof(name->fences), KEY_NAMES_FENCES ":{%" PRIu32 "}",
             slot_tag(name->slot));
}

bool key_names_has_slots(const struct key_names *name)
{
    return name->fences[strlen(KEY_NAMES_FENCES)] != '\0';
}
