/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The settings of one connection to Redis: its address, login, purpose and timeouts.
 */

#include "daemon/base/host_port.h"
#include "daemon/base/text.h"

#include <stddef.h>
#include <stdint.h>

struct password;
struct script;
struct ssl_ctx_st;
struct tls;

enum { LINK_CONFIG_GROUPS_MAX = 2 };

struct link_config {
    const char *unix_path; /* NULL: TCP, to host and port */
    const char *host;
    int port;
    struct ssl_ctx_st *tls; /* see tls.h; NULL: without TLS */
    const char *tls_name;   /* the name that its certificate must be for; NULL: the host */
    /* NULL: the address is known. Otherwise the link waits for link_move(), and this says why, or
     * is "" if the address will soon be known. */
    const char *nowhere;
    const char *guide; /* the log's name for a link that only asks for the master; else NULL */
    bool is_sentinel;  /* the server is a Sentinel, and messages call it so */
    bool is_cluster;   /* the server must be a node of a cluster */
    bool is_second;    /* another link logs everything about this Redis, or this Sentinel */
    bool is_sample;    /* the link only finds out which server answers, so its failure is no news */
    int64_t db;
    const char *username;      /* NULL: the default user */
    struct password *password; /* borrowed; read again for each connection */
    int64_t timeout_ms; /* a connection that leaves a command unanswered for so long is dropped */
    int64_t connect_timeout_ms; /* for each step of connecting; see link.h */
    int64_t reconnect_min_ms, reconnect_max_ms;
    size_t reply_max;     /* bytes; 0: the default of resp.h. It cannot change later */
    int64_t keepalive_ms; /* after such a silence the daemon sends a PING; 0: 15 s */
    bool strict;          /* refuse a server that evicts keys */
    const char *channel;  /* the channel to subscribe to; NULL: the connection is for commands */
    const char *hosts_channel; /* a second channel, for changes of the list of hosts */
    const char *group_channels[LINK_CONFIG_GROUPS_MAX]; /* more channels, or NULL; borrowed */
    struct script *scripts; /* a handshake loads missing ones, and fills in the digests */
    size_t n_scripts;
};

/* Copies the configuration with its strings, which link_config_drop() frees, and fills in all
 * defaults. */
struct link_config link_config_copy(const struct link_config *config);
void link_config_drop(struct link_config *config);

/* The TLS state for a new connection; NULL if it needs none. */
struct tls *link_config_tls(const struct link_config *config);

/* The address for messages: printable, and without a user name or password. */
const char *link_config_place(const struct link_config *config, char ret[HOST_PORT_TEXT_CAP]);
