/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Errors of librlock, as code, name and sentence.
 */

#include "proto/rlock.h"

#include <jansson.h>

/* Fills in an error of librlock's own; `text` NULL: the message of the code. Returns the code. */
int error_set(struct rlock_error *error, int code, const char *text);

enum { ERROR_KEYS_SHOWN = 5 };

/* The keys that an error is about. The texts are borrowed. */
struct error_keys {
    const char *shown[ERROR_KEYS_SHOWN]; /* the first keys */
    size_t n_keys;                       /* all keys */
};
struct error_keys error_keys_of_lock(const struct rlock *lock);
/* `key` can be NULL, and so can `options`. */
struct error_keys error_keys_of_options(const char *key, const struct rlock_options *options);
/* The keys in `key` or `keys` of a request. */
struct error_keys error_keys_of_params(const json_t *params);
/* Ends the message with ` [key "a"]` or ` [keys "a", "b"]`, unless it has that ending already. Keys
 * that do not fit are cut. Sets error->key if it is empty. */
void error_name_keys(struct rlock_error *error, struct error_keys keys);

/* The holder that a refusal has named. All zero: none. */
struct error_holder {
    json_t *object; /* owned; the texts of `shown` are in it */
    struct rlock_holder shown;
};
/* Takes the holder from the error object of a reply, in place of the former one. */
void error_take_holder(struct error_holder *holder, const json_t *object);
void error_drop_holder(struct error_holder *holder);

/* Reads the error object of a reply. -EPROTO: it is malformed. */
int error_read(const json_t *object, struct rlock_error *ret_error);
