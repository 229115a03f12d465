/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the URL of Redis, from left to right:
 *
 *     redis://  user:password@  host:port  /db
 *     scheme    credentials     place      rest
 *
 * It looks up no names and connects to nothing.
 */

#include "daemon/config/url.h"

#include "daemon/base/alloc.h"
#include "daemon/config/secret.h"
#include "daemon/config/value.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { URL_NAME_MAX = 253 /* as DNS has it */ };

/* Returns a copy with each %XX replaced by its byte; NULL if an escape is invalid or %00. */
static char *url_decode(const char *text, size_t len)
{
    char *decoded = alloc_copy(text, len);
    char *to = decoded;
    for (size_t i = 0; i < len; i++) {
        if (text[i] != '%') {
            *to++ = text[i];
            continue;
        }
        char digits[3] = "";
        memcpy(digits, text + i + 1, i + 2 < len ? 2 : 0);
        long byte = strspn(digits, "0123456789abcdefABCDEF") == 2 ? strtol(digits, NULL, 16) : 0;
        if (byte == 0) {
            free(decoded);
            return NULL;
        }
        *to++ = (char)byte;
        i += 2;
    }
    *to = '\0';
    return decoded;
}

/* Reads user, user:password or :password, if there is an @. Moves `*text` behind the @. */
static int url_take_credentials(const char **text, struct url *url)
{
    /* The last @ before the path counts, since a password may contain an unescaped @. */
    size_t len = strcspn(*text, "/");
    const char *at = memrchr(*text, '@', len);
    if (at == NULL) {
        return 0;
    }
    /* Some libraries take the password from a query. Its rest would count as the host here. */
    const char *query = memchr(*text, '?', (size_t)(at - *text));
    if (query != NULL && memmem(query, (size_t)(at - query), "password=", 9) != NULL) {
        return URL_E_BAD;
    }
    const char *colon = memchr(*text, ':', (size_t)(at - *text));
    const char *user_end = colon != NULL ? colon : at;

    if (user_end > *text) {
        url->username = url_decode(*text, (size_t)(user_end - *text));
        if (url->username == NULL) {
            return URL_E_BAD;
        }
    }
    if (colon != NULL && at > colon + 1) {
        url->password = url_decode(colon + 1, (size_t)(at - colon - 1));
        if (url->password == NULL) {
            return URL_E_BAD;
        }
    }
    *text = at + 1;
    return 0;
}

static int url_take_db(const char *text, struct url *url)
{
    if (value_parse(VALUE_COUNT, text, &url->db) != 0 || url->db > URL_DB_MAX) {
        return URL_E_BAD;
    }
    return 0;
}

/* A name, or an IPv6 address in brackets, since it has colons of its own. `*text` moves behind
 * it. */
static int url_take_name(const char **text, struct host_port *ret)
{
    const char *name = *text;
    bool is_bracketed = *name == '[';
    name += is_bracketed;
    size_t len = is_bracketed ? strspn(name, "0123456789abcdefABCDEF:.") : strcspn(name, ":/,");
    if (len == 0 || len > URL_NAME_MAX || (is_bracketed && name[len] != ']')) {
        return URL_E_BAD;
    }
    for (size_t i = 0; i < len; i++) {
        if ((unsigned char)name[i] <= ' ' || strchr("[]@?#%\\\"\x7f", name[i]) != NULL) {
            return URL_E_BAD;
        }
    }
    snprintf(ret->host, sizeof(ret->host), "%.*s", (int)len, name);
    *text = name + len + is_bracketed;
    return 0;
}

int url_parse_host(const char **text, struct host_port *ret)
{
    char digits[6] = "";
    int64_t port = 0;
    if (url_take_name(text, ret) != 0) {
        return URL_E_BAD;
    }
    if (**text == ':') {
        size_t len = strcspn(++*text, "/,");
        memcpy(digits, *text, len < sizeof(digits) ? len : 0);
        if (value_parse(VALUE_COUNT, digits, &port) != 0 || port < 1 || port > UINT16_MAX) {
            return URL_E_BAD;
        }
        *text += len;
    }
    ret->port = (int)port;
    return 0;
}

/* host[:port][,host[:port]...][/db] */
static int url_take_tcp(const char *text, struct url *url)
{
    struct host_ports *hosts = &url->hosts;
    int r = url_parse_host(&text, &hosts->list[hosts->n++]);
    while (r == 0 && *text == ',' && hosts->n < HOST_PORTS_MAX) {
        text++;
        r = url_parse_host(&text, &hosts->list[hosts->n++]);
    }
    if (r == 0 && *text == '/' && text[1] != '\0') {
        return url_take_db(text + 1, url);
    }
    return r == 0 && (*text == '\0' || *text == '/') ? 0 : URL_E_BAD;
}

/* /path[?db=N] */
static int url_take_unix(const char *text, struct url *url)
{
    size_t path_len = strcspn(text, "?");
    if (text[0] != '/' || path_len < 2) {
        return URL_E_BAD;
    }
    url->unix_path = url_decode(text, path_len);
    if (url->unix_path == NULL || strlen(url->unix_path) > URL_UNIX_PATH_MAX) {
        return URL_E_BAD;
    }
    text += path_len;
    if (*text == '\0') {
        return 0;
    }
    return strncmp(text, "?db=", 4) == 0 ? url_take_db(text + 4, url) : URL_E_BAD;
}

int url_parse(const char *text, struct url *ret)
{
    struct url url = {.is_tls = strncmp(text, "rediss://", 9) == 0};
    bool is_unix = strncmp(text, "unix://", 7) == 0;
    if (!is_unix && !url.is_tls && strncmp(text, "redis://", 8) != 0) {
        return URL_E_BAD;
    }
    const char *scheme = is_unix ? "unix://" : url.is_tls ? "rediss://" : "redis://";
    const char *place = text + strlen(scheme);
    if (url_take_credentials(&place, &url) != 0 ||
        (is_unix ? url_take_unix(place, &url) : url_take_tcp(place, &url)) != 0) {
        url_deinit(&url);
        return URL_E_BAD;
    }
    size_t room = strlen(scheme) + strlen(place) + 1;
    url.shown = alloc_bytes(room);
    snprintf(url.shown, room, "%s%s", scheme, place);
    *ret = url;
    return 0;
}

void url_deinit(struct url *url)
{
    secret_free(url->password);
    free(url->username);
    free(url->unix_path);
    free(url->shown);
    *url = (struct url){0};
}
