/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the address to listen on: host and port, or the path of a Unix socket.
 *
 * libuv reads the numbers.
 */

#include "daemon/config/address.h"

#include "daemon/config/url.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <uv.h>

static int address_parse_path(const char *path, struct address *ret)
{
    size_t len = strlen(path);
    if (len < 2 || len >= sizeof(ret->local.sun_path)) {
        return ADDRESS_E_BAD;
    }
    ret->local.sun_family = AF_UNIX;
    memcpy(ret->local.sun_path, path, len + 1);
    ret->len = sizeof(ret->local);
    return 0;
}

/* `text` is ":PORT". */
static int address_parse_port(const char *text, struct address *ret)
{
    char whole[sizeof("[::]:65535")];
    if (snprintf(whole, sizeof(whole), "[::]%s", text) >= (int)sizeof(whole)) {
        return ADDRESS_E_BAD;
    }
    int r = address_parse(whole, ret);
    ret->is_dual_stack = true;
    return r;
}

int address_parse(const char *text, struct address *ret)
{
    static const char scheme[] = "unix://";
    struct host_port place;
    const char *end = text;
    *ret = (struct address){.len = 0};
    if (strncmp(text, scheme, sizeof(scheme) - 1) == 0 && text[sizeof(scheme) - 1] == '/') {
        return address_parse_path(text + sizeof(scheme) - 1, ret);
    }
    if (text[0] == ':') {
        return address_parse_port(text, ret);
    }
    if (url_parse_host(&end, &place) != 0 || *end != '\0' || place.port == 0) {
        return ADDRESS_E_BAD;
    }
    const char *host = strcasecmp(place.host, "localhost") == 0 ? "127.0.0.1" : place.host;
    if (text[0] != '[' && uv_ip4_addr(host, place.port, &ret->v4) == 0) {
        ret->len = sizeof(ret->v4);
        return 0;
    }
    ret->len = sizeof(ret->v6);
    return text[0] == '[' && uv_ip6_addr(place.host, place.port, &ret->v6) == 0 ? 0 : ADDRESS_E_BAD;
}

struct address address_without_ipv6(const struct address *address)
{
    return (struct address){
        .v4 = {.sin_family = AF_INET,
               .sin_port = address->v6.sin6_port,
               .sin_addr.s_addr = htonl(INADDR_ANY)},
        .len = sizeof(struct sockaddr_in),
    };
}

bool address_is_private(const struct address *address)
{
    switch (address->any.sa_family) {
    case AF_INET:
        return ntohl(address->v4.sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
    case AF_INET6:
        return IN6_IS_ADDR_LOOPBACK(&address->v6.sin6_addr);
    default:
        return true;
    }
}
