/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * A recursive parser for plain JSON.
 *
 *     value --> string, number, true, false, null
 *       ^  `--> object, array --+
 *       +-----------------------+
 *
 * Each function begins at the first byte of its value, and moves `at` behind it. It never looks
 * beyond `end`.
 */

#include "proto/wire/plain_json.h"

#include "proto/wire/print.h"

#include <string.h>

enum {
    PLAIN_JSON_NAME_MAX = 32,
    PLAIN_JSON_DIGITS_MAX = 18,
    PLAIN_JSON_DEPTH_MAX = 8,
    PLAIN_JSON_VALUES_MAX = 1000
};

struct plain {
    const char *at, *end;
    int depth, n_values;
};

static json_t *plain_json_value(struct plain *plain);

static bool plain_json_is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

/* The next byte that is no space, without taking it; 0: there is none. */
static char plain_json_peek(struct plain *plain)
{
    while (plain->at < plain->end && plain_json_is_space(*plain->at)) {
        plain->at++;
    }
    return plain->at < plain->end ? *plain->at : '\0';
}

static bool plain_json_take(struct plain *plain, char c)
{
    bool is_next = plain_json_peek(plain) == c;
    plain->at += is_next;
    return is_next;
}

/* The text between the quotes; NULL: it is no string, or not plain. */
static const char *plain_json_text(struct plain *plain, size_t *ret_len)
{
    if (!plain_json_take(plain, '"')) {
        return NULL;
    }
    const char *text = plain->at;
    *ret_len = print_plain_len(text, (size_t)(plain->end - text));
    plain->at += *ret_len;
    return plain->at < plain->end && *plain->at++ == '"' ? text : NULL;
}

static json_t *plain_json_string(struct plain *plain)
{
    size_t len;
    const char *text = plain_json_text(plain, &len);
    return text != NULL ? json_stringn_nocheck(text, len) : NULL;
}

/* The caller checks the byte behind the digits, and so refuses a fraction or an exponent. */
static json_t *plain_json_number(struct plain *plain)
{
    bool is_negative = plain_json_take(plain, '-');
    const char *digits = plain->at;
    json_int_t number = 0;
    while (plain->at < plain->end && *plain->at >= '0' && *plain->at <= '9' &&
           plain->at - digits < PLAIN_JSON_DIGITS_MAX) {
        number = number * 10 + (*plain->at++ - '0');
    }
    size_t n_digits = (size_t)(plain->at - digits);
    bool is_plain = n_digits == 1 || (n_digits > 1 && *digits != '0');
    return is_plain ? json_integer(is_negative ? -number : number) : NULL;
}

static json_t *plain_json_word(struct plain *plain, const char *word, json_t *value)
{
    size_t len = strlen(word);
    if ((size_t)(plain->end - plain->at) < len || memcmp(plain->at, word, len) != 0) {
        return NULL;
    }
    plain->at += len;
    return value;
}

static bool plain_json_member(struct plain *plain, json_t *object)
{
    char name[PLAIN_JSON_NAME_MAX + 1];
    size_t len, n_members = json_object_size(object);
    const char *text = plain_json_text(plain, &len);
    if (text == NULL || len > PLAIN_JSON_NAME_MAX || !plain_json_take(plain, ':')) {
        return false;
    }
    memcpy(name, text, len);
    name[len] = '\0';
    /* A name that occurs twice replaces its first value, so the size stays the same. jansson
     * reports that as an error. */
    return json_object_set_new_nocheck(object, name, plain_json_value(plain)) == 0 &&
           json_object_size(object) > n_members;
}

static bool plain_json_element(struct plain *plain, json_t *array)
{
    return json_array_append_new(array, plain_json_value(plain)) == 0;
}

/* Reads members or elements into the empty object or array `all`. Frees it on failure. */
static json_t *plain_json_all(struct plain *plain, json_t *all, char close,
                              bool (*read_one)(struct plain *, json_t *))
{
    bool is_good = ++plain->depth <= PLAIN_JSON_DEPTH_MAX;
    plain->at++; /* the bracket */
    if (is_good && !plain_json_take(plain, close)) {
        do {
            is_good = read_one(plain, all);
        } while (is_good && plain_json_take(plain, ','));
        is_good = is_good && plain_json_take(plain, close);
    }
    plain->depth--;
    if (!is_good) {
        json_decref(all);
    }
    return is_good ? all : NULL;
}

static json_t *plain_json_value(struct plain *plain)
{
    if (++plain->n_values > PLAIN_JSON_VALUES_MAX) {
        return NULL;
    }
    switch (plain_json_peek(plain)) {
    case '{':
        return plain_json_all(plain, json_object(), '}', plain_json_member);
    case '[':
        return plain_json_all(plain, json_array(), ']', plain_json_element);
    case '"':
        return plain_json_string(plain);
    case 't':
        return plain_json_word(plain, "true", json_true());
    case 'f':
        return plain_json_word(plain, "false", json_false());
    case 'n':
        return plain_json_word(plain, "null", json_null());
    default:
        return plain_json_number(plain);
    }
}

json_t *plain_json_load(const char *text, size_t len)
{
    struct plain plain = {.at = text, .end = text + len};
    json_t *value = plain_json_value(&plain);
    if (value != NULL && (plain_json_peek(&plain) != '\0' || plain.at != plain.end)) {
        json_decref(value);
        return NULL;
    }
    return value;
}
