/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Makes certificates with OpenSSL. The keys are elliptic curve keys, since those take almost no
 * time to make.
 */

#include "tests/lib/real/authority.h"

#include <check.h>
#include <openssl/ec.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

enum { AUTHORITY_DAY_S = 86400 };

struct authority {
    EVP_PKEY *key;
    X509 *cert;
    bool is_below; /* another authority has issued its certificate */
    long serial;
    char path[SCRATCH_PATH_CAP];
};

static EVP_PKEY *authority_make_key(void)
{
    EVP_PKEY *key = NULL;
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_id(EVP_PKEY_EC, NULL);
    ck_assert_int_eq(EVP_PKEY_keygen_init(context), 1);
    ck_assert_int_eq(EVP_PKEY_CTX_set_ec_paramgen_curve_nid(context, NID_X9_62_prime256v1), 1);
    ck_assert_int_eq(EVP_PKEY_keygen(context, &key), 1);
    EVP_PKEY_CTX_free(context);
    return key;
}

static void authority_add(X509 *cert, int nid, const char *value)
{
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, nid, value);
    ck_assert_ptr_nonnull(extension);
    ck_assert_int_eq(X509_add_ext(cert, extension, -1), 1);
    X509_EXTENSION_free(extension);
}

/* A certificate without a name, not signed yet. */
static X509 *authority_make_cert(struct authority *authority, EVP_PKEY *key, const char *subject,
                                 long ends_in_s)
{
    X509 *cert = X509_new();
    X509_NAME *name = X509_NAME_new();
    ck_assert_int_eq(X509_set_version(cert, 2), 1); /* 3, counted from 0 */
    ASN1_INTEGER_set(X509_get_serialNumber(cert), ++authority->serial);
    X509_gmtime_adj(X509_getm_notBefore(cert), -2 * AUTHORITY_DAY_S);
    X509_gmtime_adj(X509_getm_notAfter(cert), ends_in_s);
    X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_ASC, (const unsigned char *)subject, -1, -1, 0);
    ck_assert_int_eq(X509_set_subject_name(cert, name), 1);
    X509_NAME_free(name);
    ck_assert_int_eq(X509_set_pubkey(cert, key), 1);
    return cert;
}

static void authority_sign(const struct authority *authority, X509 *cert, const char *path)
{
    FILE *file = fopen(path, "we");
    ck_assert_ptr_nonnull(file);
    X509_set_issuer_name(cert, X509_get_subject_name(authority->cert));
    ck_assert_int_gt(X509_sign(cert, authority->key, EVP_sha256()), 0);
    ck_assert_int_eq(PEM_write_X509(file, cert), 1);
    if (authority->is_below) {
        ck_assert_int_eq(PEM_write_X509(file, authority->cert), 1);
    }
    fclose(file);
}

struct authority *authority_new_below(struct authority *root)
{
    static int n_authorities;
    struct authority *authority = calloc(1, sizeof(*authority));
    ck_assert_ptr_nonnull(authority);
    char name[32];
    authority->key = authority_make_key();
    snprintf(name, sizeof(name), "authority %d", ++n_authorities);
    authority->cert = authority_make_cert(authority, authority->key, name, AUTHORITY_DAY_S);
    authority_add(authority->cert, NID_basic_constraints, "critical,CA:TRUE");
    authority_sign(root != NULL ? root : authority, authority->cert,
                   scratch_path(authority->path, "ca.pem"));
    authority->is_below = root != NULL;
    return authority;
}

struct authority *authority_new(void)
{
    return authority_new_below(NULL);
}

void authority_free(struct authority *authority)
{
    X509_free(authority->cert);
    EVP_PKEY_free(authority->key);
    free(authority);
}

const char *authority_path(const struct authority *authority)
{
    return authority->path;
}

void authority_issue(struct authority *authority, const char *names, long ends_in_s,
                     struct certificate *ret)
{
    EVP_PKEY *key = authority_make_key();
    X509 *cert = authority_make_cert(authority, key, "somebody", ends_in_s);
    FILE *file = fopen(scratch_path(ret->key_path, "key.pem"), "we");
    ck_assert_ptr_nonnull(file);
    ck_assert_int_eq(fchmod(fileno(file), 0600), 0);
    ck_assert_int_eq(PEM_write_PrivateKey(file, key, NULL, NULL, 0, NULL, NULL), 1);
    fclose(file);
    authority_add(cert, NID_subject_alt_name, names);
    authority_sign(authority, cert, scratch_path(ret->cert_path, "cert.pem"));
    X509_free(cert);
    EVP_PKEY_free(key);
}
