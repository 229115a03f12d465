/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Copies and frees the settings of a connection. Strings are copied, since the configuration file
 * may be read again during a connection.
 */

#include "daemon/redis/connection/link_config.h"

#include "daemon/base/alloc.h"
#include "daemon/base/text.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/connection/tls.h"

#include <stdio.h>
#include <string.h>

enum { LINK_CONFIG_KEEPALIVE_MS = 15000 };

static char *link_config_copy_text(const char *text)
{
    return text != NULL ? alloc_copy(text, strlen(text)) : NULL;
}

struct link_config link_config_copy(const struct link_config *config)
{
    struct link_config copy = *config;
    copy.unix_path = link_config_copy_text(config->unix_path);
    copy.host = link_config_copy_text(config->host);
    copy.tls = tls_keep_context(config->tls);
    copy.tls_name = link_config_copy_text(config->tls_name);
    copy.nowhere = link_config_copy_text(config->nowhere);
    copy.username = link_config_copy_text(config->username);
    copy.channel = link_config_copy_text(config->channel);
    if (copy.keepalive_ms == 0) {
        copy.keepalive_ms = LINK_CONFIG_KEEPALIVE_MS;
    }
    if (copy.reply_max == 0) {
        copy.reply_max = RESP_VALUE_MAX;
    }
    return copy;
}

void link_config_drop(struct link_config *config)
{
    free((char *)config->unix_path);
    free((char *)config->host);
    tls_drop_context(config->tls);
    free((char *)config->tls_name);
    free((char *)config->nowhere);
    free((char *)config->username);
    free((char *)config->channel);
}

struct tls *link_config_tls(const struct link_config *config)
{
    const char *name = config->tls_name != NULL ? config->tls_name : config->host;
    return config->tls != NULL ? tls_new(config->tls, name) : NULL;
}

const char *link_config_place(const struct link_config *config, char ret[HOST_PORT_TEXT_CAP])
{
    char place[HOST_PORT_TEXT_CAP], safe[TEXT_REASON_CAP];
    if (config->unix_path != NULL) {
        snprintf(place, sizeof(place), "%s", config->unix_path);
    } else {
        snprintf(place, sizeof(place), "%s:%d", config->host, config->port);
    }
    /* text_safe() would cut a long host name or path. */
    snprintf(ret, HOST_PORT_TEXT_CAP, "%.*s", HOST_PORT_TEXT_CAP - 1, text_reason(place, safe));
    return ret;
}
