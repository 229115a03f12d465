/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Decides what a reload may change.
 *
 * Whole sections are swapped, so that no option of one can be forgotten.
 */

#include "daemon/config/reload.h"

#include "daemon/config/login.h"
#include "daemon/config/reading.h"

#include <stdio.h>
#include <string.h>

#define RELOAD_SWAP(a, b)   \
    do {                    \
        typeof(a) kept = a; \
        (a) = (b);          \
        (b) = kept;         \
    } while (0)

/* NULL equals "". */
static bool reload_is_same(const char *a, const char *b)
{
    return strcmp(a != NULL ? a : "", b != NULL ? b : "") == 0;
}

bool reload_is_same_server(const struct config_redis *a, const struct config_redis *b)
{
    bool is_same = a->mode == b->mode && a->db == b->db && a->hosts.n == b->hosts.n &&
                   reload_is_same(a->unix_path, b->unix_path);
    for (size_t i = 0; is_same && i < a->hosts.n; i++) {
        is_same = host_port_is_same(&a->hosts.list[i], &b->hosts.list[i]);
    }
    return is_same;
}

/* --- describing the changes ------------------------------------------------------------------- */

static const char *const reload_captions[N_OPTION_WHENS] = {
    [OPTION_NOW] = "changed: ",
    [OPTION_NEXT_REDIS] = "for new connections to Redis: ",
    [OPTION_NEXT_CLIENT] = "for new clients: ",
    [OPTION_NEXT_START] = "needs a restart: ",
    [OPTION_NEVER] = "not used, because the service manager passes the socket: ",
};

/* If [redis] names another server, all of it needs a restart. */
static enum option_when reload_judge(const struct option *option, bool is_same_server,
                                     bool is_passed)
{
    bool is_of_server =
        strcmp(option->section, "redis") == 0 || strcmp(option->section, "tls") == 0;
    return is_of_server && !is_same_server                       ? OPTION_NEXT_START
           : strcmp(option->section, "listen") == 0 && is_passed ? OPTION_NEVER
                                                                 : option->when;
}

/* Finds the first option from number *i on that differs, and sets *i to the number after it. The
 * password counts as one option, wherever it comes from. NULL if there is none. */
static const struct option *reload_next_change(const struct config *one, const struct config *other,
                                               size_t *i)
{
    static const struct option password = {
        .section = "redis", .key = "password", .when = OPTION_NEXT_REDIS};
    while (*i < N_OPTIONS) {
        const struct option *option = &config_options[(*i)++];
        if (!option_is_same(option, (const char *)one + option->offset,
                            (const char *)other + option->offset)) {
            return option;
        }
    }
    bool is_other = !reload_is_same(one->redis.password, other->redis.password);
    return (*i)++ == N_OPTIONS && is_other ? &password : NULL;
}

/* Prints the caption of `when` and its changed options, if any. Returns the length. */
static size_t reload_tell(const struct config *next, const struct config *current,
                          enum option_when when, char *ret, size_t room)
{
    bool is_same_server = reload_is_same_server(&next->redis, &current->redis);
    const struct option *option;
    size_t len = 0, i = 0;
    while ((option = reload_next_change(next, current, &i)) != NULL) {
        if (reload_judge(option, is_same_server, current->listen.is_unused) == when && len < room) {
            len += (size_t)snprintf(ret + len, room - len, "%s%s.%s",
                                    len == 0 ? reload_captions[when] : ", ", option->section,
                                    option->key);
        }
    }
    return len < room ? len : room - 1;
}

/* Prints all changes. `ret` has room for the names of all options. */
static void reload_tell_all(const struct config *next, const struct config *current,
                            char ret[RELOAD_WORDS_CAP])
{
    size_t len = 0;
    for (int when = 0; when < N_OPTION_WHENS; when++) {
        size_t gap = len > 0 ? 2 : 0;
        size_t more = reload_tell(next, current, (enum option_when)when, ret + len + gap,
                                  RELOAD_WORDS_CAP - len - gap);
        if (more > 0) {
            memcpy(ret + len, "; ", gap);
            len += gap + more;
        }
    }
    ret[len] = '\0';
    if (login_is_source_modified(&next->password_source)) {
        snprintf(ret + len, RELOAD_WORDS_CAP - len,
                 "%s%s was modified, and a new password in it needs a restart", len > 0 ? "; " : "",
                 next->password_source.path);
        len = strlen(ret);
    }
    if (next->redis.certs.context != NULL && reload_is_same_server(&next->redis, &current->redis)) {
        /* Renewed certificates keep their file names, so no option shows the change. */
        snprintf(ret + len, RELOAD_WORDS_CAP - len, "%sthe files of [tls] were read again",
                 len > 0 ? "; " : "");
    } else if (len == 0) {
        snprintf(ret, RELOAD_WORDS_CAP, "nothing has changed");
    }
}

void reload_each_change(const struct config *next, const struct config *current,
                        reload_change_fn on_change, void *ctx)
{
    bool is_same_server = reload_is_same_server(&next->redis, &current->redis);
    const struct option *option;
    size_t i = 0;
    while ((option = reload_next_change(next, current, &i)) != NULL) {
        on_change(ctx, option, reload_judge(option, is_same_server, current->listen.is_unused));
    }
}

/* --- applying the changes --------------------------------------------------------------------- */

const char *reload_keep_fixed(struct config *next, struct config *current,
                              char ret[RELOAD_WORDS_CAP])
{
    next->password_source.has_existed |= current->password_source.has_existed;
    reload_tell_all(next, current, ret);
    next->listen.is_unused = current->listen.is_unused;
    if (!current->listen.is_unused) {
        RELOAD_SWAP(next->listen, current->listen);
    }
    if (!reload_is_same_server(&next->redis, &current->redis)) {
        RELOAD_SWAP(next->redis, current->redis);
        next->lock.attempt_timeout_ms = next->redis.timeout_ms;
    }
    RELOAD_SWAP(next->sentinel, current->sentinel);
    RELOAD_SWAP(next->lease_prefix, current->lease_prefix);
    RELOAD_SWAP(next->session.journal, current->session.journal);
    return ret;
}

bool reload_needs_start(const struct config *next, const struct config *current,
                        char ret[RELOAD_WORDS_CAP])
{
    return reload_tell(next, current, OPTION_NEXT_START, ret, RELOAD_WORDS_CAP) > 0;
}

const char *reload_describe(const struct option *option)
{
    static const char *const effects[N_OPTION_WHENS] = {
        [OPTION_NOW] = "reload",
        [OPTION_NEXT_REDIS] = "reload, for new connections to Redis",
        [OPTION_NEXT_CLIENT] = "reload, for new clients",
        [OPTION_NEXT_START] = "restart",
    };
    /* Another server needs a restart, and the url says which it is. */
    bool names_server = option == &config_options[OPTION_IS_redis_url];
    return effects[reload_judge(option, !names_server, /* is_passed= */ false)];
}
