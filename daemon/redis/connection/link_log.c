/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Has the sentences about a connection for the log. Nothing is decided here.
 */

#include "daemon/redis/connection/link_log.h"

#include "daemon/base/text.h"
#include "daemon/redis/connection/handshake.h"
#include "daemon/redis/connection/link_config.h"

#include <string.h>

#define LINK_LOG_HINT "; run `rlock doctor` for the remedy"

void link_log_failure(struct log_limit *limit, const struct link_config *config, bool was_up,
                      bool is_denied, const char *failure)
{
    enum log_level level = LOG_LEVEL_WARNING;
    if (config->is_second) {
        level = config->guide != NULL || config->is_sample ? LOG_LEVEL_DEBUG : LOG_LEVEL_INFO;
    }
    if (config->channel == NULL) {
        log_limited(limit, LOG_SELDOM_MS, level, "%s: %s%s",
                    config->guide != NULL ? config->guide : "redis", failure,
                    was_up || config->guide != NULL ? "" : LINK_LOG_HINT);
    } else if (config->guide == NULL) {
        /* The link for commands warns if it fails too. Without the subscription everything works,
         * but slower. */
        log_limited(limit, LOG_SELDOM_MS, is_denied ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO,
                    "redis: not listening to other hosts: %s%s", failure,
                    is_denied ? LINK_LOG_HINT : "");
    }
}

void link_log_up(struct link_log *log, const struct link_config *config,
                 const struct handshake *handshake)
{
    char place[HOST_PORT_TEXT_CAP], version[TEXT_SAFE_CAP];
    char refused[HANDSHAKE_REFUSED_CAP], error[TEXT_REASON_CAP];
    text_safe(handshake->version, strlen(handshake->version), version);
    log_notice("redis: connected to %s, version %s", link_config_place(config, place),
               version[0] != '\0' ? version : "unknown");
    if (handshake_print_refused(handshake, refused)[0] != '\0') {
        log_limited(&log->refused, LOG_SELDOM_MS, LOG_LEVEL_NOTICE,
                    "redis: the server does not allow %s: %s" LINK_LOG_HINT, refused,
                    text_reason(handshake->refusal, error));
    }
}
