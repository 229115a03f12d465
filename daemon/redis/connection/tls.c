/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Encrypts and decrypts with OpenSSL, between two buffers (memory BIOs), so that OpenSSL never uses
 * the socket.
 *
 * Any call of OpenSSL may produce bytes for the socket: a step of the handshake, an alert, the
 * answer to a new key. So tls_seal() empties the outgoing buffer after each.
 *
 * Calls of OpenSSL are expensive, even those that find nothing to do. So those are avoided.
 */

#include "daemon/redis/connection/tls.h"

#include "daemon/base/alloc.h"
#include "daemon/base/host_port.h"

#include <assert.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>

enum {
    TLS_FAULT_CAP = 512,
    TLS_WRITE_MAX = 1 << 20, /* at once; OpenSSL uses int */
    TLS_RECORD_ALERT = 21,   /* the possible first bytes of a server with TLS */
    TLS_RECORD_HANDSHAKE = 22,
    TLS_ALERT_HANDSHAKE_FAILURE = 40,
    TLS_ALERT_BAD_CERTIFICATE = 42, /* the first and the last error about a certificate */
    TLS_ALERT_UNKNOWN_CA = 48,
    TLS_ALERT_CERTIFICATE_REQUIRED = 116,
};

struct tls {
    SSL *ssl;
    BIO *in, *out; /* from and to the socket; the SSL owns them */
    struct buf sealed;
    bool has_heard;  /* the server has sent at least one byte */
    bool is_foreign; /* the first input was not TLS */
    bool is_asked;   /* the server has asked for a client certificate */
    bool is_due;     /* TLS itself may have something to write */
    char name[HOST_PORT_HOST_CAP];
    char fault[TLS_FAULT_CAP];
};

struct ssl_ctx_st *tls_keep_context(struct ssl_ctx_st *context)
{
    if (context != NULL) {
        SSL_CTX_up_ref(context);
    }
    return context;
}

void tls_drop_context(struct ssl_ctx_st *context)
{
    SSL_CTX_free(context);
}

/* Clears old errors, which would be reported for the next call. */
static void tls_forget_errors(void)
{
    if (ERR_peek_error() != 0) {
        ERR_clear_error();
    }
}

static int tls_on_asked(SSL *ssl, void *ctx)
{
    struct tls *tls = ctx;
    (void)ssl;
    tls->is_asked = true;
    return 1; /* go on */
}

#if OPENSSL_VERSION_NUMBER >= 0x40000000L
/* OpenSSL 4 refuses to expect an unusual name. Such a name must fail only if the certificate lacks
 * it, as with OpenSSL 3. */
static int tls_accept_name(const char *name, size_t len)
{
    (void)name, (void)len;
    return 1;
}
#endif

/* Sets the name that the certificate must be for. Names are also sent to the server, which may have
 * several. */
static bool tls_expect(SSL *ssl, const char *name)
{
    assert(name[0] != '\0'); /* OpenSSL would accept any certificate */
    X509_VERIFY_PARAM *expected = SSL_get0_param(ssl);
    if (X509_VERIFY_PARAM_set1_ip_asc(expected, name) == 1) {
        return true;
    }
#if OPENSSL_VERSION_NUMBER >= 0x40000000L
    X509_VERIFY_PARAM_set1_host_input_validation(expected, tls_accept_name);
#endif
    /* a name that is too long cannot be in a certificate */
    (void)SSL_set_tlsext_host_name(ssl, name);
    SSL_set_hostflags(ssl, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
    size_t len = strlen(name);
    if (X509_VERIFY_PARAM_set1_host(expected, name, len) != 1) {
        return false;
    }
    /* A final dot only keeps the resolver from using its search list, so certificates omit it. */
    bool has_final_dot = len > 1 && name[len - 1] == '.';
    return !has_final_dot || X509_VERIFY_PARAM_add1_host(expected, name, len - 1) == 1;
}

struct tls *tls_new(struct ssl_ctx_st *context, const char *name)
{
    struct tls *tls = alloc_zeroed(1, sizeof(*tls));
    tls->ssl = SSL_new(context);
    tls->in = BIO_new(BIO_s_mem());
    tls->out = BIO_new(BIO_s_mem());
    if (tls->ssl == NULL || tls->in == NULL || tls->out == NULL || !tls_expect(tls->ssl, name)) {
        alloc_failed(0); /* these calls fail only for lack of memory */
    }
    BIO_set_mem_eof_return(tls->in, -1); /* empty is not the end */
    SSL_set_bio(tls->ssl, tls->in, tls->out);
    SSL_set_connect_state(tls->ssl);
    SSL_set_verify(tls->ssl, SSL_VERIFY_PEER, NULL);
    SSL_set_cert_cb(tls->ssl, tls_on_asked, tls);
    SSL_set_options(tls->ssl, SSL_OP_NO_RENEGOTIATION);
    SSL_set_read_ahead(tls->ssl, 1); /* so that a record is one read of the buffer, and not two */
    buf_init(&tls->sealed);
    tls->is_due = true;
    snprintf(tls->name, sizeof(tls->name), "%s", name);
    return tls;
}

struct tls *tls_free(struct tls *tls)
{
    if (tls != NULL) {
        SSL_free(tls->ssl);
        buf_deinit(&tls->sealed);
        free(tls);
    }
    return NULL;
}

bool tls_is_up(const struct tls *tls)
{
    return SSL_is_init_finished(tls->ssl) == 1;
}

const char *tls_hint(const struct tls *tls)
{
    /* A Redis without TLS waits for the end of a line, which never comes. */
    return tls != NULL && !tls->has_heard ? "; the port might not use TLS" : "";
}

/* --- errors ----------------------------------------------------------------------------------- */

static void tls_explain_certificate(struct tls *tls, long verdict)
{
    switch (verdict) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        snprintf(tls->fault, TLS_FAULT_CAP, "the server's certificate has expired");
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
    case X509_V_ERR_IP_ADDRESS_MISMATCH:
        snprintf(tls->fault, TLS_FAULT_CAP,
                 "the server's certificate is not for %s; see [tls] server_name", tls->name);
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE: /* another authority of the same name */
        snprintf(tls->fault, TLS_FAULT_CAP,
                 "the server's certificate is from an unknown authority; see [tls] ca_file");
        break;
    default:
        snprintf(tls->fault, TLS_FAULT_CAP, "the server's certificate is not accepted: %s",
                 X509_verify_cert_error_string(verdict));
    }
}

/* The server has sent the reason. */
static void tls_explain_alert(struct tls *tls, int alert)
{
    bool has_certificate = SSL_get_certificate(tls->ssl) != NULL;
    /* TLS 1.2 has no error for a missing certificate. */
    if (alert == TLS_ALERT_CERTIFICATE_REQUIRED ||
        (alert == TLS_ALERT_HANDSHAKE_FAILURE && tls->is_asked && !has_certificate)) {
        snprintf(tls->fault, TLS_FAULT_CAP,
                 "the server requires a client certificate; see [tls] cert_file");
    } else if (has_certificate && alert >= TLS_ALERT_BAD_CERTIFICATE &&
               alert <= TLS_ALERT_UNKNOWN_CA) {
        snprintf(tls->fault, TLS_FAULT_CAP, "the server rejects the client certificate: %s",
                 SSL_alert_desc_string_long(alert));
    } else {
        snprintf(tls->fault, TLS_FAULT_CAP, "the server rejects the TLS handshake: %s",
                 SSL_alert_desc_string_long(alert));
    }
}

static void tls_explain(struct tls *tls, int why)
{
    unsigned long error = ERR_peek_error();
    int reason = ERR_GET_REASON(error);
    long verdict = SSL_get_verify_result(tls->ssl);
    if (why == SSL_ERROR_ZERO_RETURN) {
        snprintf(tls->fault, TLS_FAULT_CAP, "Redis closed the connection");
    } else if (tls->is_foreign) {
        snprintf(tls->fault, TLS_FAULT_CAP, "the port does not use TLS");
    } else if (verdict != X509_V_OK) {
        tls_explain_certificate(tls, verdict);
    } else if (ERR_GET_LIB(error) == ERR_LIB_SSL && reason > SSL_AD_REASON_OFFSET) {
        tls_explain_alert(tls, reason - SSL_AD_REASON_OFFSET);
    } else {
        const char *text = ERR_reason_error_string(error);
        snprintf(tls->fault, TLS_FAULT_CAP, "TLS failed: %s",
                 text != NULL ? text : "unknown error");
    }
}

const char *tls_fault(const struct tls *tls)
{
    return tls->fault;
}

/* --- bytes ------------------------------------------------------------------------------------ */

void tls_feed(struct tls *tls, const char *bytes, size_t len)
{
    assert(len > 0 && len < INT_MAX);
    if (!tls->has_heard) {
        tls->is_foreign = bytes[0] != TLS_RECORD_HANDSHAKE && bytes[0] != TLS_RECORD_ALERT;
        tls->has_heard = true;
    }
    if (BIO_write(tls->in, bytes, (int)len) != (int)len) {
        alloc_failed(len);
    }
}

ssize_t tls_read(struct tls *tls, char *ret, size_t len)
{
    bool was_up = tls_is_up(tls);
    assert(len > 0 && len < INT_MAX);
    if (BIO_ctrl_pending(tls->in) == 0 && SSL_has_pending(tls->ssl) == 0) {
        return 0;
    }
    tls_forget_errors();
    int n_read = SSL_read(tls->ssl, ret, (int)len);
    tls->is_due = tls->is_due || !was_up || BIO_ctrl_pending(tls->out) > 0;
    if (n_read > 0) {
        return n_read;
    }
    int why = SSL_get_error(tls->ssl, n_read);
    if (why == SSL_ERROR_WANT_READ) {
        return 0;
    }
    tls_explain(tls, why);
    return TLS_E_BROKEN;
}

/* An error is noticed when the reply is read, or does not come. */
static void tls_write(struct tls *tls, struct buf *plain)
{
    while (plain->len > 0) {
        size_t len = plain->len < TLS_WRITE_MAX ? plain->len : TLS_WRITE_MAX;
        if (SSL_write(tls->ssl, buf_bytes(plain), (int)len) != (int)len) {
            break;
        }
        buf_consume(plain, len);
    }
    buf_clear(plain);
}

struct buf *tls_seal(struct tls *tls, struct buf *plain)
{
    if (!tls->is_due && plain->len == 0) {
        return &tls->sealed;
    }
    tls->is_due = false;
    tls_forget_errors();
    if (!tls_is_up(tls)) {
        (void)SSL_do_handshake(tls->ssl); /* tls_read() finds the error */
    } else if (plain->len > 0) {
        tls_write(tls, plain);
    }
    size_t len = BIO_ctrl_pending(tls->out);
    if (len > 0) {
        int n_read = BIO_read(tls->out, buf_reserve(&tls->sealed, len), (int)len);
        assert(n_read == (int)len);
        buf_commit(&tls->sealed, (size_t)n_read);
    }
    return &tls->sealed;
}

bool tls_is_due(const struct tls *tls)
{
    return tls->is_due;
}
