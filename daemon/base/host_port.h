/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * A host and a port, as the configuration or another server names them.
 */

#include <stdint.h>
#include <string.h>

enum {
    HOST_PORT_HOST_CAP = 256, /* Redis has the same limit for the names that it announces */
    HOST_PORT_TEXT_CAP = HOST_PORT_HOST_CAP + sizeof(":65535"),
    HOST_PORTS_MAX = 9,
};

struct host_port {
    char host[HOST_PORT_HOST_CAP]; /* a name or an address, as it was given; "": none */
    int port;                      /* 0: the usual one */
};

/* The hosts in the configuration. */
struct host_ports {
    size_t n;
    struct host_port list[HOST_PORTS_MAX];
};

/* Copies an address that a server has sent. Returns NULL, or why the address is rejected. */
const char *host_port_set(struct host_port *ret, const char *host, size_t len, int64_t port);

static inline bool host_port_is_same(const struct host_port *a, const struct host_port *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}
