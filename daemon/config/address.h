/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * An address to listen on: 127.0.0.1:9477, [::1]:9477, :9477 or unix:///path.
 *
 * "localhost" stands for 127.0.0.1. Other host names are not accepted: their address can change,
 * and a lookup can take long.
 */

#include "daemon/base/err.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <sys/un.h>

struct address {
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
        struct sockaddr_un local;
    };
    socklen_t len;
    bool is_dual_stack; /* only a port was given: `v6` is [::], and stands for IPv4, too */
};

enum { ADDRESS_E_BAD = 1 }; /* no such address; the result is undefined */
int address_parse(const char *text, struct address *ret) MUST_CHECK;

/* All IPv4 addresses, with the port of a dual-stack address. */
struct address address_without_ipv6(const struct address *address);

/* Whether only processes of this host can connect to it. */
bool address_is_private(const struct address *address);
