/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The URL of Redis:
 *
 *     redis://[user[:password]@]host[:port][,host[:port]...][/db][?query]    host can be [::1]
 *     rediss://... the same, with TLS
 *     unix://[user[:password]@]/path[?query]
 *
 * User, password, path and query can contain %XX, for characters with a meaning in URLs. The
 * schemes and the queries of other clients are accepted where their meaning is certain.
 */

#include "daemon/base/err.h"
#include "daemon/base/host_port.h"

#include <stdint.h>

enum { URL_PORT = 6379, URL_SENTINEL_PORT = 26379, URL_DB_MAX = 1000000, URL_UNIX_PATH_MAX = 107 };

/* Whether the hosts are Redis itself, its Sentinels, or some nodes of a cluster. This is set by the
 * option `mode` of [redis], not by the URL. */
enum topology { TOPOLOGY_SINGLE = 1, TOPOLOGY_SENTINEL, TOPOLOGY_CLUSTER };

struct url {
    char *unix_path;         /* NULL: TCP */
    struct host_ports hosts; /* empty if there is a unix_path */
    bool is_tls;
    bool has_db; /* false: the URL names no database, so `db` is 0 */
    int64_t db;
    char *username, *password; /* NULL: none */
    char *shown;               /* for the log: in our own form, and without user and password */
};

enum { URL_E_BAD = 1 };
enum { URL_FAULT_CAP = 320 };

#define URL_FORMS "redis[s]://[user[:password]@]host[:port][/db] or unix:///path[?db=N]"

/* Returns 0 or URL_E_BAD. Call url_deinit() only after success. */
int url_parse(const char *text, struct url *ret) MUST_CHECK;
void url_deinit(struct url *url); /* wipes the password */
/* Why url_parse() refuses the text, or NULL if it does not. The message quotes no password. */
const char *url_explain(const char *text, char ret[URL_FAULT_CAP]);

/* Reads host[:port], where the host may be [::1], and moves `*text` behind it. 0 or URL_E_BAD. */
int url_parse_host(const char **text, struct host_port *ret) MUST_CHECK;
