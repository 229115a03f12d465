/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A directory of the other daemons' host names, by instance. It lets messages name a host that can
 * no longer be asked. introductions.h fills it.
 *
 * As text, the directory has a line "INSTANCE HOST" for each daemon. HOST is empty if that daemon
 * does not disclose it. The size is bounded: the daemon that was mentioned least recently is
 * dropped first.
 *
 * A host gets a new daemon when it reboots or loses its journal. The line "former INSTANCE" follows
 * the line of a daemon that has such a successor.
 */

#include <stddef.h>

struct buf;
struct host_name;

enum {
    HOST_NAMES_INSTANCE_LEN = 36,
    HOST_NAMES_HOST_MAX = 64, /* bytes; a longer name is cut */
    HOST_NAMES_HOST_CAP = HOST_NAMES_HOST_MAX + 1,
    HOST_NAMES_MAX = 4096,           /* daemons */
    HOST_NAMES_TEXT_MAX = 96 * 1024, /* bytes of the text, which must fit into one message */
};

#define HOST_NAMES_FORMER "former "

/* All zeroes: an empty directory. */
struct host_names {
    struct host_name *all; /* the least recently mentioned first */
    bool is_changed;       /* a name was added or changed; whoever saves the names resets this */
};

void host_names_deinit(struct host_names *names);

/* Returns `ret` with the name of this host as other daemons know it: "" unless it is disclosed. */
const char *host_names_own(bool is_disclosed, char ret[HOST_NAMES_HOST_CAP]);

/* The host name of the daemon; NULL: unknown or not disclosed. It is foreign text, but has no ASCII
 * control characters. Valid until the directory changes. */
const char *host_names_find(const struct host_names *names, const char *instance);

/* Whether a later daemon has taken this daemon's place on its host. A line from the daemon itself
 * disproves that. */
bool host_names_is_former(const struct host_names *names, const char *instance);
/* Whether a daemon has itself reported this host name, so that it was running at that time. */
bool host_names_has_heard_from(const struct host_names *names, const char *host);

/* Whether no other daemon has ever been mentioned. */
bool host_names_is_empty(const struct host_names *names);

/* Calls `visit` for each daemon with a known name, the most recently mentioned first, as long as it
 * returns true. */
void host_names_each(const struct host_names *names,
                     bool (*visit)(void *ctx, const char *instance, const char *host), void *ctx);

/* Whether `instance` is that of a daemon that has never been mentioned. */
bool host_names_is_stranger(const struct host_names *names, const char *instance);

/* Appends the line of one daemon. */
void host_names_write_line(struct buf *out, const char *instance, const char *host);
/* Appends the lines of as many daemons as fit, the most recently mentioned last. */
void host_names_write(const struct host_names *names, struct buf *out);

enum host_names_source {
    HOST_NAMES_FIRST_HAND,  /* from the daemon itself: replaces a known name */
    HOST_NAMES_SECOND_HAND, /* possibly outdated: only fills gaps */
};
/* Adds the lines of the text, and ignores those that are malformed. */
void host_names_read(struct host_names *names, const char *text, size_t len,
                     enum host_names_source source);

/* Notes that the daemon exists, and that its name is wanted unless it is known. Ignores text that
 * does not begin with an instance. */
void host_names_want(struct host_names *names, const char *text, size_t len);
/* Returns the most recently mentioned daemon whose name is wanted, and stops wanting it. False:
 * there is none. */
bool host_names_pop_wanted(struct host_names *names, char ret[HOST_NAMES_INSTANCE_LEN + 1]);
/* The same for a daemon with this host name that is not known to be a former one. Each is returned
 * only once. */
bool host_names_pop_namesake(struct host_names *names, const char *host,
                             char ret[HOST_NAMES_INSTANCE_LEN + 1]);
