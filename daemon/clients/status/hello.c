/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Answers `hello`: version, defaults and limits of the daemon, and the client's session.
 */

#include "daemon/clients/status/hello.h"

#include "daemon/base/clock.h"
#include "daemon/clients/client_context.h"
#include "daemon/clients/print_buf.h"
#include "daemon/core/state/key.h"

#include <string.h>

/* A number, or null if there is no bound. */
static void hello_print_bound(struct print *print, const char *name, int64_t value)
{
    print_name(print, name);
    if (value == FOREVER) {
        print_literal(print, "null");
    } else {
        print_int(print, value);
    }
}

/* The value of lease.describe. */
static const char *hello_describe(const struct client_config *config)
{
    if (config->tells_command) {
        return "yes";
    }
    if (config->tells_holder) {
        return "holder";
    }
    return "no";
}

void hello_print(struct buf *out, const struct request *request)
{
    const struct session *session = request->session;
    const struct client_context *context = client_context_of(session);
    const struct client_config *config = &context->config;
    const struct terms *defaults = &config->defaults;
    size_t prefix_len = strlen(config->prefix);
    struct print print = print_buf_open(out, PRINT_ROOM + print_buf_room(prefix_len));
    rpc_print_open(&print, request->wire_id, "result");
    print_literal(&print, "{\"server\":\"rlockd\"");
    print_optional(&print, "version", config->version);
    print_number(&print, "protocol", 1);
    print_optional(&print, "instance", config->instance);
    print_literal(&print, ",\"defaults\":{");
    print_number(&print, "ttl_ms", defaults->ttl_ms);
    hello_print_bound(&print, "wait_ms", defaults->wait_ms);
    print_number(&print, "retry_interval_ms", defaults->retry_interval_ms);
    hello_print_bound(&print, "retry_max", defaults->retry_max);
    print_number(&print, "attempt_timeout_ms", defaults->attempt_timeout_ms);
    hello_print_bound(&print, "max_hold_ms", defaults->max_hold_ms);
    print_number(&print, "now_ms", clock_now_ms());
    print_optional(&print, "describe", hello_describe(config));
    print_member(&print, "prefix", config->prefix, prefix_len);
    print_number(&print, "database", config->database);
    print_json(&print, "until_exit", "false");
    print_positive(&print, "pid", session->process.creds.pid);
    print_literal(&print, "},\"limits\":{");
    print_number(&print, "connections", config->connections_max);
    print_number(&print, "connections_per_user", session->set->config.connections_per_user_max);
    print_number(&print, "held_per_connection", config->held_per_connection_max);
    print_number(&print, "waiting_per_connection", config->waiting_per_connection_max);
    print_number(&print, "locks_per_user", config->locks_per_user_max);
    print_number(&print, "line", session->set->config.line_max);
    print_number(&print, "output_buffer", session->set->config.output_max);
    print_number(&print, "memory_per_user", (int64_t)context->sessions.users->bytes_max);
    print_literal(&print, "}");
    if (request->hello.has_name) {
        print_literal(&print, ",\"session\":{");
        print_number(&print, "grace_ms", session->grace_ms);
        print_literal(&print, "}");
    }
    print_literal(&print, "}");
    rpc_print_close(&print);
    print_buf_close(out, &print);
}
