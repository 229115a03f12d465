/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/base/host_port.h"

const char *host_port_set(struct host_port *ret, const char *host, size_t len, int64_t port)
{
    if (len == 0) {
        return "the host is empty";
    }
    if (len >= sizeof(ret->host)) {
        return "the host is longer than 255 bytes";
    }
    for (size_t i = 0; i < len; i++) {
        if (host[i] < ' ' || host[i] > '~') {
            return "the host has a byte that is not printable ASCII";
        }
    }
    if (port < 1 || port > UINT16_MAX) {
        return "the port is not from 1 to 65535";
    }
    memcpy(ret->host, host, len);
    ret->host[len] = '\0';
    ret->port = (int)port;
    return NULL;
}
