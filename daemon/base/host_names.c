/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * One hash table, whose order of insertion is the order in which the daemons were last mentioned.
 */

#include "daemon/base/host_names.h"

#include "daemon/base/alloc.h"
#include "daemon/base/buf.h"
#include "daemon/base/table.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum host_name_state {
    HOST_NAME_MISSING = 0, /* nobody is to be asked */
    HOST_NAME_WANTED,
    HOST_NAME_KNOWN,
};

/* What is known about whether the daemon runs. */
enum host_name_life {
    HOST_NAME_HEARSAY = 0, /* nothing: its name is from another daemon or from the journal */
    HOST_NAME_ASKED,       /* host_names_pop_namesake() has returned it */
    HOST_NAME_HEARD,       /* it has reported its name itself */
    HOST_NAME_FORMER,      /* its host has a later daemon */
};

struct host_name {
    char instance[HOST_NAMES_INSTANCE_LEN + 1];
    char host[HOST_NAMES_HOST_MAX + 1];
    enum host_name_state state;
    enum host_name_life life;
    UT_hash_handle hh;
};

/* --- entries ---------------------------------------------------------------------------------- */

static bool host_names_has_instance(const char *text, size_t len)
{
    if (len < HOST_NAMES_INSTANCE_LEN) {
        return false;
    }
    for (size_t i = 0; i < HOST_NAMES_INSTANCE_LEN; i++) {
        if (text[i] == '\0' || strchr("0123456789abcdef-", text[i]) == NULL) {
            return false;
        }
    }
    return true;
}

static struct host_name *host_names_look_up(const struct host_names *names, const char *instance)
{
    struct host_name *entry = NULL;
    HASH_FIND(hh, names->all, instance, HOST_NAMES_INSTANCE_LEN, entry);
    return entry;
}

static struct host_name *host_names_last(const struct host_names *names)
{
    if (names->all == NULL) {
        return NULL;
    }
    return ELMT_FROM_HH(names->all->hh.tbl, names->all->hh.tbl->tail);
}

/* Moves the daemon's entry to the end. In a full directory, a new daemon gets the oldest entry. */
static struct host_name *host_names_mention(struct host_names *names, const char *instance)
{
    struct host_name *entry = host_names_look_up(names, instance);
    if (entry != NULL) {
        HASH_DEL(names->all, entry);
    } else if (HASH_COUNT(names->all) < HOST_NAMES_MAX) {
        entry = alloc_zeroed(1, sizeof(*entry));
    } else {
        entry = names->all;
        HASH_DEL(names->all, entry);
        *entry = (struct host_name){0};
    }
    memcpy(entry->instance, instance, HOST_NAMES_INSTANCE_LEN);
    HASH_ADD(hh, names->all, instance, HOST_NAMES_INSTANCE_LEN, entry);
    return entry;
}

void host_names_deinit(struct host_names *names)
{
    struct host_name *entry = names->all;
    HASH_CLEAR(hh, names->all);
    while (entry != NULL) {
        struct host_name *next = entry->hh.next;
        free(entry);
        entry = next;
    }
}

bool host_names_is_empty(const struct host_names *names)
{
    return names->all == NULL;
}

const char *host_names_own(bool is_disclosed, char ret[HOST_NAMES_HOST_CAP])
{
    if (!is_disclosed || gethostname(ret, HOST_NAMES_HOST_CAP) != 0) {
        ret[0] = '\0';
    }
    return ret;
}

const char *host_names_find(const struct host_names *names, const char *instance)
{
    if (!host_names_has_instance(instance, strlen(instance))) {
        return NULL;
    }
    const struct host_name *entry = host_names_look_up(names, instance);
    return entry != NULL && entry->host[0] != '\0' ? entry->host : NULL;
}

bool host_names_is_former(const struct host_names *names, const char *instance)
{
    return host_names_find(names, instance) != NULL &&
           host_names_look_up(names, instance)->life == HOST_NAME_FORMER;
}

/* The most recently mentioned daemon with this host name and this `life`, or NULL. */
static struct host_name *host_names_search(const struct host_names *names, const char *host,
                                           enum host_name_life life)
{
    struct host_name *entry = host[0] != '\0' ? host_names_last(names) : NULL;
    while (entry != NULL && (entry->life != life || strcmp(entry->host, host) != 0)) {
        entry = entry->hh.prev;
    }
    return entry;
}

bool host_names_has_heard_from(const struct host_names *names, const char *host)
{
    return host_names_search(names, host, HOST_NAME_HEARD) != NULL;
}

void host_names_each(const struct host_names *names,
                     bool (*visit)(void *ctx, const char *instance, const char *host), void *ctx)
{
    for (const struct host_name *entry = host_names_last(names); entry != NULL;
         entry = entry->hh.prev) {
        if (entry->host[0] != '\0' && !visit(ctx, entry->instance, entry->host)) {
            return;
        }
    }
}

/* --- text ------------------------------------------------------------------------------------- */

/* Cuts the name, and replaces control characters, so that it cannot end its line. */
static void host_names_clean(const char *host, size_t len, char ret[HOST_NAMES_HOST_MAX + 1])
{
    size_t i = 0;
    for (; i < len && i < HOST_NAMES_HOST_MAX; i++) {
        unsigned char byte = (unsigned char)host[i];
        ret[i] = host[i];
        if (byte < ' ' || byte == 0x7f) {
            ret[i] = '?';
        }
    }
    ret[i] = '\0';
}

void host_names_write_line(struct buf *out, const char *instance, const char *host)
{
    char clean[HOST_NAMES_HOST_MAX + 1];
    host_names_clean(host, strlen(host), clean);
    buf_printf(out, "%s %s\n", instance, clean);
}

void host_names_write(const struct host_names *names, struct buf *out)
{
    const struct host_name *first = NULL;
    size_t len = 0;
    for (const struct host_name *entry = host_names_last(names); entry != NULL;
         entry = entry->hh.prev) {
        if (entry->state == HOST_NAME_KNOWN) {
            len += HOST_NAMES_INSTANCE_LEN + strlen(" \n") + strlen(entry->host);
        }
        if (entry->life == HOST_NAME_FORMER) {
            len += strlen(HOST_NAMES_FORMER "\n") + HOST_NAMES_INSTANCE_LEN;
        }
        if (len > HOST_NAMES_TEXT_MAX) {
            break;
        }
        first = entry;
    }
    for (const struct host_name *entry = first; entry != NULL; entry = entry->hh.next) {
        if (entry->state == HOST_NAME_KNOWN) {
            host_names_write_line(out, entry->instance, entry->host);
        }
        if (entry->life == HOST_NAME_FORMER) {
            buf_printf(out, HOST_NAMES_FORMER "%s\n", entry->instance);
        }
    }
}

static void host_names_read_former(struct host_names *names, const char *instance, size_t len)
{
    struct host_name *entry =
        host_names_has_instance(instance, len) ? host_names_look_up(names, instance) : NULL;
    if (entry != NULL && entry->state == HOST_NAME_KNOWN && entry->life != HOST_NAME_FORMER) {
        entry->life = HOST_NAME_FORMER;
        names->is_changed = true;
    }
}

static void host_names_read_line(struct host_names *names, const char *line, size_t len,
                                 enum host_names_source source)
{
    const size_t host_at = HOST_NAMES_INSTANCE_LEN + 1;
    const size_t former_len = strlen(HOST_NAMES_FORMER);
    if (len > former_len && memcmp(line, HOST_NAMES_FORMER, former_len) == 0) {
        host_names_read_former(names, line + former_len, len - former_len);
        return;
    }
    if (len < host_at || !host_names_has_instance(line, len) || line[host_at - 1] != ' ') {
        return;
    }
    const struct host_name *old = host_names_look_up(names, line);
    bool is_known = old != NULL && old->state == HOST_NAME_KNOWN;
    if (is_known && source == HOST_NAMES_SECOND_HAND) {
        return;
    }
    char host[HOST_NAMES_HOST_MAX + 1] = "";
    host_names_clean(line + host_at, len - host_at, host);
    struct host_name *entry = host_names_mention(names, line);
    names->is_changed |= !is_known || strcmp(entry->host, host) != 0;
    memcpy(entry->host, host, sizeof(host));
    entry->state = HOST_NAME_KNOWN;
    if (source == HOST_NAMES_FIRST_HAND) {
        names->is_changed |= entry->life == HOST_NAME_FORMER;
        entry->life = HOST_NAME_HEARD;
    }
}

void host_names_read(struct host_names *names, const char *text, size_t len,
                     enum host_names_source source)
{
    size_t at = 0;
    while (at < len) {
        const char *line = text + at;
        const char *end = memchr(line, '\n', len - at);
        size_t line_len = end != NULL ? (size_t)(end - line) : len - at;
        host_names_read_line(names, line, line_len, source);
        at += line_len + 1;
    }
}

/* --- missing names ---------------------------------------------------------------------------- */

bool host_names_is_stranger(const struct host_names *names, const char *instance)
{
    return host_names_has_instance(instance, strlen(instance)) &&
           host_names_look_up(names, instance) == NULL;
}

void host_names_want(struct host_names *names, const char *text, size_t len)
{
    if (!host_names_has_instance(text, len)) {
        return;
    }
    struct host_name *entry = host_names_mention(names, text);
    if (entry->state == HOST_NAME_MISSING) {
        entry->state = HOST_NAME_WANTED;
    }
}

bool host_names_pop_wanted(struct host_names *names, char ret[HOST_NAMES_INSTANCE_LEN + 1])
{
    for (struct host_name *entry = host_names_last(names); entry != NULL; entry = entry->hh.prev) {
        if (entry->state == HOST_NAME_WANTED) {
            entry->state = HOST_NAME_MISSING;
            memcpy(ret, entry->instance, sizeof(entry->instance));
            return true;
        }
    }
    return false;
}

bool host_names_pop_namesake(struct host_names *names, const char *host,
                             char ret[HOST_NAMES_INSTANCE_LEN + 1])
{
    struct host_name *entry = host_names_search(names, host, HOST_NAME_HEARSAY);
    if (entry == NULL) {
        return false;
    }
    entry->life = HOST_NAME_ASKED;
    memcpy(ret, entry->instance, sizeof(entry->instance));
    return true;
}
