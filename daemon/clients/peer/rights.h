/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The rights of a client: they follow from the rules of [acl] (config/acl.h), and from its user and
 * groups at the time of connect().
 *
 * Root and the daemon's own user may do everything. The rules that apply to a client are picked out
 * when they are first needed, and again after a change. Without rules, this costs nothing. Locks
 * that are already held are not checked again.
 */

#include "daemon/base/err.h"

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct acl;
struct buf;
struct message;
struct process;

/* The rules that are in effect. */
struct rights_book {
    const struct acl *acl;
    bool has_rules;   /* false: everybody may lock every key */
    uint64_t edition; /* counts from 1 */
};

struct rights {
    const struct rights_book *book;
    const struct process *process;
    int fd;           /* of its connection; -1: it has none */
    uint64_t edition; /* of the book when the members below were set; 0: never */
    bool is_owner;    /* root, or the daemon's own user */
    bool is_admin;
    bool is_anybody; /* its uid stands for many users, see account_is_anybody() */
    uint32_t *rules; /* indexes of the rules that apply to the client */
    size_t n_rules;
    size_t n_charged; /* bytes charged to the user for `rules` */
};

/* Puts new rules into effect for all clients. */
void rights_publish(struct rights_book *book, const struct acl *acl);

/* Everything is borrowed until rights_close(). */
void rights_open(struct rights *rights, const struct rights_book *book,
                 const struct process *process);
/* The client has connected by `fd`, and its groups are those of this connection; or it has left
 * (-1), and keeps its rights until there are other rules. */
void rights_set_fd(struct rights *rights, int fd);
void rights_close(struct rights *rights); /* frees the rules that were looked up */

/* Whether the client may take locks away, and see those of all users. */
bool rights_is_admin(struct rights *rights);
/* Whether the client is known to be the user with this uid. */
bool rights_is_user(struct rights *rights, uid_t uid);
/* Whether the client may see the key: it is an administrator, or may lock it. */
bool rights_may_see(struct rights *rights, const char *key, size_t key_len);

/* Keys that a client is allowed to see: one name, or all names with a prefix. */
struct rights_keys {
    const char *text; /* borrowed until the next reload */
    size_t len;
    bool is_prefix;
};
/* Calls `take` for each name and prefix that the client is allowed to see. They can overlap. */
void rights_each_keys(struct rights *rights, void (*take)(void *ctx, struct rights_keys keys),
                      void *ctx);
/* The first of these names and prefixes that comes after `key`, in the order of their bytes. Its
 * text is NULL if there is none. If the client cannot see `key`, it cannot see a key in between. */
struct rights_keys rights_next_keys(struct rights *rights, const char *key, size_t key_len);

/* The limit of a rule on the number of locks that the user has at the same time. */
struct rights_quota {
    uint32_t id; /* of the rule; 0: no limit */
    int64_t max;
};

/* Whether the request is allowed. If not, ret_fault says which rule is missing. If several rules
 * allow a key, the largest max_ttl and the largest max_locks apply. If the client set no ttl, the
 * default is cut to what is allowed. */
enum { RIGHTS_FAULT_CAP = 128 };
bool rights_allow(struct rights *rights, struct message *message, struct rights_quota *ret_quota,
                  char ret_fault[RIGHTS_FAULT_CAP]);
/* Does the same for a message with several keys, and writes them to `out` in the form of EV_CLAIM.
 * The message's `key` is then the one that is not allowed, or else the first. */
bool rights_allow_all(struct rights *rights, struct message *message, struct buf *out,
                      char ret_fault[RIGHTS_FAULT_CAP]);
/* Appends one key to such a record. */
void rights_write_key(struct buf *out, const char *key, size_t key_len, struct rights_quota quota);

/* Returns `why` for a message that has just been denied: "max_ttl" or "acl". */
const char *rights_classify_denial(struct rights *rights, const struct message *message);
