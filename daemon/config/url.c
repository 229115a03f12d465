/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reads the URL of Redis, from left to right:
 *
 *     redis://  user:password@  host:port/db  ?name=value
 *     scheme    credentials     place         query, for url_query.c
 *
 * It looks up no names and connects to nothing.
 */

#include "daemon/config/url.h"

#include "daemon/base/alloc.h"
#include "daemon/config/secret.h"
#include "daemon/config/url_query.h"
#include "daemon/config/value.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { URL_NAME_MAX = 253 /* the limit of DNS, without a final dot */ };

enum url_transport { URL_TCP = 1, URL_TLS, URL_UNIX };

static const struct url_scheme {
    const char *text;
    enum url_transport transport;
} url_schemes[] = {
    {"redis://", URL_TCP},         {"valkey://", URL_TCP},        {"tcp://", URL_TCP},
    {"rediss://", URL_TLS},        {"valkeys://", URL_TLS},       {"tls://", URL_TLS},
    {"redis+ssl://", URL_TLS},     {"unix://", URL_UNIX},         {"redis+unix://", URL_UNIX},
    {"redis+socket://", URL_UNIX}, {"redis-socket://", URL_UNIX},
};

static int url_refuse(char ret_fault[URL_FAULT_CAP], const char *fault)
{
    snprintf(ret_fault, URL_FAULT_CAP, "%s", fault);
    return URL_E_BAD;
}

/* Stores a decoded copy, unless the text is empty. False: it cannot be decoded. */
static bool url_take_text(const char *text, size_t len, char **ret)
{
    if (len == 0) {
        return true;
    }
    *ret = alloc_copy(text, len);
    return url_query_decode(*ret);
}

/* Whether the first `len` bytes contain a parameter for the user or the password. */
static bool url_has_login_parameter(const char *text, size_t len)
{
    static const char *const names[] = {"password=", "pass=", "auth=", "username=", "user="};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const char *found = strcasestr(text, names[i]);
        if (found != NULL && found < text + len) {
            return true;
        }
    }
    return false;
}

/* Whether the @ at `at` belongs to the value of a parameter, as in host:6379?auth=a@b. The rest of
 * that value would count as the host, and would be logged. */
static bool url_is_in_parameter(const char *text, const char *at)
{
    const char *query = memchr(text, '?', (size_t)(at - text));
    if (query != NULL && memmem(query, (size_t)(at - query), "password=", 9) != NULL) {
        return true;
    }
    /* Any other parameter can be part of a password, unless it follows a valid host and port. */
    size_t len = strcspn(text, "?,");
    if (text + len > at || !url_has_login_parameter(text + len, (size_t)(at - text) - len)) {
        return false;
    }
    struct host_port host;
    char *first = alloc_copy(text, len);
    const char *end = first;
    bool is_host = url_parse_host(&end, &host) == 0 && *end == '\0';
    secret_free(first);
    return is_host;
}

/* Reads user, user:password or :password, if there is an @. Moves `*text` behind the @. */
static int url_take_credentials(char **text, struct url *url)
{
    /* The last @ before the path counts, since a password may contain an unescaped @. */
    size_t len = strcspn(*text, "/");
    char *at = memrchr(*text, '@', len);
    if (at == NULL) {
        return 0;
    }
    if (url_is_in_parameter(*text, at)) {
        return URL_E_BAD;
    }
    const char *colon = memchr(*text, ':', (size_t)(at - *text));
    const char *user_end = colon != NULL ? colon : at;
    if (!url_take_text(*text, (size_t)(user_end - *text), &url->username) ||
        (colon != NULL && !url_take_text(colon + 1, (size_t)(at - colon - 1), &url->password))) {
        return URL_E_BAD;
    }
    *text = at + 1;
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
    if (len == 0 || len - (name[len - 1] == '.') > URL_NAME_MAX ||
        (is_bracketed && name[len] != ']')) {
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

/* host[:port][,host[:port]...][/[db[/]]] */
static int url_take_tcp(char *place, struct url *url)
{
    struct host_ports *hosts = &url->hosts;
    const char *text = place;
    if (url_has_login_parameter(place, strlen(place))) {
        return URL_E_BAD; /* as in host&password=x, which would be logged as a host */
    }
    int r = url_parse_host(&text, &hosts->list[hosts->n++]);
    while (r == 0 && *text == ',' && hosts->n < HOST_PORTS_MAX) {
        text++;
        r = url_parse_host(&text, &hosts->list[hosts->n++]);
    }
    if (r != 0 || (*text != '\0' && *text != '/')) {
        return URL_E_BAD;
    }
    if (*text == '\0' || text[1] == '\0') {
        return 0;
    }
    char *last = place + strlen(place) - 1;
    if (*last == '/') {
        *last = '\0';
    }
    url->has_db = true;
    return value_parse(VALUE_COUNT, text + 1, &url->db) == 0 ? 0 : URL_E_BAD;
}

static int url_take_unix(const char *path, struct url *url)
{
    if (path[0] != '/' || path[1] == '\0') {
        return URL_E_BAD;
    }
    url->unix_path = alloc_copy(path, strlen(path));
    if (!url_query_decode(url->unix_path) || strlen(url->unix_path) > URL_UNIX_PATH_MAX) {
        return URL_E_BAD;
    }
    return 0;
}

static int url_take_query(char *text, struct url *url, char ret_fault[URL_FAULT_CAP])
{
    struct url_query query = {
        .has_db = url->has_db, .db = url->db, .username = url->username, .password = url->password};
    if (url->is_tls) {
        query.tls = URL_QUERY_ON;
    } else if (url->unix_path != NULL) {
        query.tls = URL_QUERY_OFF;
    }
    int r = url_query_take(&query, text);
    url->is_tls = query.tls == URL_QUERY_ON;
    url->has_db = query.has_db;
    url->db = query.db;
    url->username = query.username;
    url->password = query.password;
    if (r != 0) {
        return url_refuse(ret_fault, query.fault);
    }
    return 0;
}

/* `place` is the hosts and the path, as they were written. */
static char *url_show(const struct url *url, const char *place)
{
    const char *scheme = url->is_tls ? "rediss://" : "redis://", *before_db = "/";
    size_t len = url->has_db ? strcspn(place, "/") : strlen(place);
    if (url->unix_path != NULL) {
        scheme = "unix://";
        before_db = "?db=";
        len = strlen(place);
    }
    char db[VALUE_CAP] = "";
    if (url->has_db) {
        snprintf(db, sizeof(db), "%s%" PRId64, before_db, url->db);
    }
    size_t room = strlen(scheme) + len + strlen(db) + 1;
    char *shown = alloc_bytes(room);
    snprintf(shown, room, "%s%.*s%s", scheme, (int)len, place, db);
    return shown;
}

/* Reads what follows the scheme, and changes `text`. */
static int url_take_all(char *text, enum url_transport transport, struct url *url,
                        char ret_fault[URL_FAULT_CAP])
{
    if (url_take_credentials(&text, url) != 0) {
        return url_refuse(ret_fault, URL_QUERY_FAULT_ESCAPE);
    }
    bool has_stray_at = strchr(text, '@') != NULL; /* probably after a / in the password */
    size_t len = strcspn(text, transport == URL_UNIX ? "?" : "?#"); /* a path can contain a # */
    char *place = alloc_copy(text, len);
    int r = transport == URL_UNIX ? url_take_unix(place, url) : url_take_tcp(place, url);
    if (r != 0) {
        (void)url_refuse(ret_fault, has_stray_at ? URL_QUERY_FAULT_ESCAPE : "must be " URL_FORMS);
    } else {
        r = url_take_query(text + len + (text[len] == '?'), url, ret_fault);
    }
    if (r == 0 && url->db > URL_DB_MAX) {
        r = url_refuse(ret_fault, "must name a database from 0 to 1000000");
    }
    if (r == 0) {
        url->shown = url_show(url, place);
    }
    secret_free(place);
    return r;
}

static const struct url_scheme *url_find_scheme(const char *text)
{
    for (size_t i = 0; i < sizeof(url_schemes) / sizeof(url_schemes[0]); i++) {
        if (strncasecmp(text, url_schemes[i].text, strlen(url_schemes[i].text)) == 0) {
            return &url_schemes[i];
        }
    }
    return NULL;
}

static int url_read(const char *text, struct url *ret, char ret_fault[URL_FAULT_CAP])
{
    const struct url_scheme *scheme = url_find_scheme(text);
    const char *at = strrchr(text, '@');
    /* With redis:// before it, such a password would count as a host, and would be logged. */
    if (strcasestr(at != NULL ? at : text, ",password=") != NULL &&
        (scheme == NULL || scheme->transport != URL_UNIX)) {
        return url_refuse(ret_fault, "is a connection string for .NET: write it as "
                                     "rediss://:password@host:port, or redis://... without TLS");
    }
    if (scheme == NULL && strcasestr(text, "sentinel://") != NULL) {
        return url_refuse(ret_fault, "must list Sentinels as in redis://a:26379,b:26379/0, with "
                                     "[redis] mode = sentinel and [sentinel] master");
    }
    if (scheme == NULL) {
        return url_refuse(ret_fault, "must be " URL_FORMS);
    }
    struct url url = {.is_tls = scheme->transport == URL_TLS};
    size_t len = strlen(text) - strlen(scheme->text);
    char *rest = alloc_copy(text + strlen(scheme->text), len);
    int r = url_take_all(rest, scheme->transport, &url, ret_fault);
    explicit_bzero(rest, len);
    free(rest);
    if (r == 0 && url.password != NULL && strlen(url.password) > SECRET_MAX) {
        r = url_refuse(ret_fault, "must have a password of at most " SECRET_MAX_TEXT " bytes");
    }
    if (r != 0) {
        url_deinit(&url);
        return r;
    }
    *ret = url;
    return 0;
}

int url_parse(const char *text, struct url *ret)
{
    char fault[URL_FAULT_CAP];
    return url_read(text, ret, fault);
}

const char *url_explain(const char *text, char ret[URL_FAULT_CAP])
{
    struct url url;
    if (url_read(text, &url, ret) != 0) {
        return ret;
    }
    url_deinit(&url);
    return NULL;
}

void url_deinit(struct url *url)
{
    secret_free(url->password);
    free(url->username);
    free(url->unix_path);
    free(url->shown);
    *url = (struct url){0};
}
