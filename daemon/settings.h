/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Turns the configuration into the settings of each part.
 *
 * The settings borrow their texts, so the configuration must stay as long as the part uses them.
 */

#include "daemon/clients/client_context.h"
#include "daemon/config/config.h"
#include "daemon/core/event.h"
#include "daemon/hosts/lock_spaces.h"
#include "daemon/redis/topology/server.h"

struct broker_settings settings_for_broker(const struct config *config);
/* `instance` is borrowed as well. */
struct server_config settings_for_server(const struct config *config, const char *instance);
struct own_host settings_for_own_host(const struct config *config, const char *instance);
struct client_config settings_for_clients(const struct config *config, const char *instance,
                                          int64_t connections_max);
struct session_config settings_for_sessions(const struct config *config, const char *instance,
                                            bool has_journal);
