/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The parameters that other Redis clients accept after the ? of a URL.
 */

#include "daemon/base/err.h"

#include <stdint.h>

#define URL_QUERY_FAULT_ESCAPE                                                                  \
    "must have special characters percent-encoded: in a password, write %2F for /, %3F for ?, " \
    "%23 for #, %40 for @ and %25 for %"

enum { URL_QUERY_E_BAD = 1 };
enum { URL_QUERY_FAULT_CAP = 256 };

enum url_query_switch { URL_QUERY_UNCLEAR = 0, URL_QUERY_ON, URL_QUERY_OFF };

struct url_query {
    /* The caller sets these from the rest of the URL. Parameters can add to them, but not
     * contradict them. The caller frees the texts, also after an error. */
    enum url_query_switch tls;
    bool has_db;
    int64_t db;
    char *username, *password; /* NULL: none */

    bool needs_tls; /* a parameter asks for verification */
    /* An unescaped & in a password makes its rest look like the name of a parameter. */
    bool might_quote_password;
    char fault[URL_QUERY_FAULT_CAP]; /* the message after an error; it quotes no value */
};

/* Reads NAME=VALUE&..., and perhaps a #fragment. Changes `text`. Returns 0 or URL_QUERY_E_BAD. */
int url_query_take(struct url_query *query, char *text) MUST_CHECK;

/* Replaces each %XX by its byte, in place. False: an escape is invalid, or is %00. */
bool url_query_decode(char *text) MUST_CHECK;
