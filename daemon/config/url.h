/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The URL of Redis:
 *
 *     redis://[user[:password]@]host[:port][,host[:port]...][/db]      host may be [::1]
 *     rediss://... the same, with TLS
 *     unix://[user[:password]@]/path[?db=N]
 *
 * User, password and path may contain %XX, for characters with a meaning in URLs. Other schemes,
 * queries and fragments are refused.
 */

#include "daemon/base/err.h"
#include "daemon/base/host_port.h"

#include <stdbool.h>
#include <stdint.h>

enum { URL_PORT = 6379, URL_SENTINEL_PORT = 26379, URL_DB_MAX = 1000000, URL_UNIX_PATH_MAX = 107 };

/* Whether the hosts are Redis itself, its Sentinels, or some nodes of a cluster. This is set by the
 * option `mode` of [redis], not by the URL. */
enum topology { TOPOLOGY_SINGLE = 1, TOPOLOGY_SENTINEL, TOPOLOGY_CLUSTER };

struct url {
    char *unix_path;         /* NULL: TCP */
    struct host_ports hosts; /* empty if there is a unix_path */
    bool is_tls;
    int64_t db;
    char *username, *password; /* NULL: none */
    char *shown;               /* the URL without user and password, to be shown and logged */
};

enum { URL_E_BAD = 1 };

/* Returns 0 or URL_E_BAD. Call url_deinit() only after success. */
int url_parse(const char *text, struct url *ret) MUST_CHECK;
void url_deinit(struct url *url); /* wipes the password */

/* Reads host[:port], where the host may be [::1], and moves `*text` behind it. 0 or URL_E_BAD. */
int url_parse_host(const char **text, struct host_port *ret) MUST_CHECK;
