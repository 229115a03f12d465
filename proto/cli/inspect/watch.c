/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock watch`: prints a line for each new holder of a key, until it is ended. If the daemon is
 * away, it waits for the next one, and for a free connection there.
 */

#include "proto/cli/base/args.h"
#include "proto/cli/base/text.h"
#include "proto/cli/commands.h"
#include "proto/cli/query/query.h"
#include "proto/cli/query/reply.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sysexits.h>

enum {
    WATCH_PATIENCE_MS = INT32_MAX,
    WATCH_PAUSE_MS = 200, /* before it connects again to a daemon that has refused it */
};

/* A name as one field; `otherwise` if it is unknown. */
static const char *watch_word(const json_t *object, const char *name, const char *otherwise,
                              char room[TEXT_HOLDER_CAP])
{
    snprintf(room, TEXT_HOLDER_CAP, "%s", reply_text(object, name));
    text_make_word(room);
    return room[0] != '\0' ? room : otherwise;
}

/* HOST PID USER FENCE NOTE, so that a shell can read it. The note is the rest of the line. */
static void watch_print(const json_t *result)
{
    const json_t *holder = json_object_get(result, "holder");
    char host[TEXT_HOLDER_CAP], user[TEXT_HOLDER_CAP], note[TEXT_HOLDER_CAP];
    char pid[TEXT_AGE_CAP], fence[TEXT_AGE_CAP];
    if (!json_is_object(holder)) {
        puts("-");
        return;
    }
    if (json_object_get(result, "silent_host") != NULL) {
        printf("%s - - -\n", watch_word(result, "silent_host", "?", host));
        return;
    }
    snprintf(note, sizeof(note), "%s", reply_text(holder, "note"));
    text_clean(note);
    printf("%s %s %s %s%s%s\n", watch_word(holder, "host", "?", host),
           reply_number(holder, "pid", pid), watch_word(holder, "user", "-", user),
           reply_number(holder, "fence", fence), note[0] != '\0' ? " " : "", note);
}

/* Whether the connection has ended, and not the request alone. */
static bool watch_is_cut(int code)
{
    return code < 0 && code > RLOCK_E_INVALID_PARAMS && code != -EINVAL && code != -EMSGSIZE;
}

/* Whether the daemon has refused the connection: limits.connections or connections_per_user. */
static bool watch_is_refused(const struct rlock_error *error)
{
    return error->code == RLOCK_E_LIMIT && strstr(error->limit, "connections") == error->limit;
}

/* Closes the connection, so that the next call waits for a new connection. */
static void watch_disconnect(struct query *query)
{
    link_close(&query->link);
    query->patience_ms = WATCH_PATIENCE_MS;
}

int watch_key(struct query *query, const struct args *args)
{
    json_int_t seen = 0;
    int code = 0;
    bool was_refused = false;
    query->ends_with_reader = true;
    while (code == 0) {
        json_t *params = json_pack("{s:s}", "key", args->operand);
        if (params != NULL && seen != 0) {
            (void)json_object_set_new(params, "seen", json_integer(seen));
        }
        code = query_call(query, "watch", params);
        if (code == 0) {
            seen = reply_int(query->result, "seen", 0);
            query->patience_ms = 0;
            was_refused = false;
            if (args->is_json) {
                text_print_json(query->result);
            } else {
                watch_print(query->result);
            }
            if (fflush(stdout) != 0) {
                return query_fail(query, EX_IOERR);
            }
        } else if (seen != 0 && watch_is_cut(code)) {
            if (query->patience_ms == 0) {
                text_warn("the daemon has stopped; waiting for it to start again");
            }
            watch_disconnect(query);
            code = 0;
        } else if (seen != 0 && watch_is_refused(&query->error)) {
            if (!was_refused) {
                text_warn("waiting for a connection: %s", query->error.message);
            }
            was_refused = true;
            watch_disconnect(query);
            (void)poll(NULL, 0, WATCH_PAUSE_MS);
            code = 0;
        }
    }
    return code;
}
