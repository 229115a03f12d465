/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The section [tls]: trusted authorities, our own certificate and its key.
 *
 * The files are read once, with the configuration, into an SSL_CTX of OpenSSL. So a bad file is an
 * error in the configuration like any other, and a reload that finds one changes nothing.
 */

#include <stdint.h>

struct ssl_ctx_st; /* OpenSSL's SSL_CTX */

struct certs {
    char *ca_file, *ca_path;    /* both NULL: the authorities of the system */
    char *cert_file;            /* NULL: no client certificate */
    char *key_file;             /* the key of cert_file */
    char *server_name;          /* NULL: the host of the URL */
    char *ciphers;              /* of TLS 1.2; NULL: OpenSSL's choice */
    char *ciphersuites;         /* likewise, of TLS 1.3 */
    int64_t min_minor;          /* the oldest version allowed: 2 for TLS 1.2, 3 for 1.3 */
    struct ssl_ctx_st *context; /* NULL: not loaded */
};

enum { CERTS_MIN_MINOR = 2 }; /* the default */

struct certs_fault {
    const char *key; /* the option; NULL: there is no fault */
    char text[320];  /* what is wrong with it */
};

/* The files of struct certs to read. `rlockd -t` omits those that only the service has. */
struct certs_files {
    const char *ca_file, *ca_path, *cert_file, *key_file;
};

/* Loads the files into the context, or sets `fault`. */
void certs_load(struct certs *certs, const struct certs_files *files, struct certs_fault *fault);
void certs_deinit(struct certs *certs); /* config_free() frees the strings */
