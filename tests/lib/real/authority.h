/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A certificate authority for one test, and the certificates that it issues. All files are in the
 * test's directory and are deleted with it.
 */

#include "tests/lib/scratch.h"

struct authority;

struct certificate {
    char cert_path[SCRATCH_PATH_CAP];
    char key_path[SCRATCH_PATH_CAP];
};

struct authority *authority_new(void);
/* An authority whose certificate `root` has issued. It adds its own certificate to those that it
 * issues. */
struct authority *authority_new_below(struct authority *root);
void authority_free(struct authority *authority);
/* The authority's own certificate, for those that should trust it. */
const char *authority_path(const struct authority *authority);

/* `names` as in OpenSSL's configuration: "IP:127.0.0.1,DNS:localhost". The certificate ends after
 * `seconds`; a negative number makes one that has expired. */
void authority_issue(struct authority *authority, const char *names, long ends_in_s,
                     struct certificate *ret);
