/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The TLS of one connection, between the bytes of the socket and those of RESP. The owner of the
 * socket passes in what it has read, and writes what comes out.
 *
 *     socket ---> tls_feed() ---> tls_read() ---> RESP
 *     socket <--- tls_seal() <------------------- RESP
 *
 * The first tls_seal() begins the handshake. No command leaves before the handshake is over and the
 * server's certificate has been accepted.
 */

#include "daemon/base/buf.h"

#include <stddef.h>
#include <sys/types.h>

struct ssl_ctx_st; /* OpenSSL's SSL_CTX: certificates and other settings of all connections */
struct tls;

/* `name`: the host name or address that the server's certificate must be for. The context is kept
 * as long as it is needed. */
struct tls *tls_new(struct ssl_ctx_st *context, const char *name);
struct tls *tls_free(struct tls *tls); /* takes NULL; returns NULL */

/* Takes input from the socket. */
void tls_feed(struct tls *tls, const char *bytes, size_t len);

/* Decrypts up to `len` bytes into `ret`. 0: more input is needed. TLS_E_BROKEN: nothing more will
 * come, and tls_fault() says why. Call this until the result is not positive. */
enum { TLS_E_BROKEN = -1 };
ssize_t tls_read(struct tls *tls, char *ret, size_t len);
const char *tls_fault(const struct tls *tls);

/* Takes the output from `plain`, as soon as it may be sent. Returns the bytes for the socket: the
 * caller consumes them, or takes the buffer and leaves an empty one. */
struct buf *tls_seal(struct tls *tls, struct buf *plain);
/* Whether TLS itself has something to send, or may now send what it has left in `plain`. */
bool tls_is_due(const struct tls *tls);

/* The handshake is over. */
bool tls_is_up(const struct tls *tls);
/* Another possible reason why there is no reply, for the end of that message, or "". Accepts
 * NULL. */
const char *tls_hint(const struct tls *tls);

/* A context counts its references; both functions accept NULL. */
struct ssl_ctx_st *tls_keep_context(struct ssl_ctx_st *context);
void tls_drop_context(struct ssl_ctx_st *context);
