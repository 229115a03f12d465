/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `rlock take`, `give` and `extend`: locks that belong to no process, but to anyone who has the
 * token. The token is a secret, so it must not appear in a list of processes either.
 */

#include "proto/cli/acquire/pool.h"
#include "proto/cli/acquire/refusal.h"
#include "proto/cli/acquire/retry.h"
#include "proto/cli/base/args.h"
#include "proto/cli/base/clock.h"
#include "proto/cli/base/text.h"
#include "proto/cli/commands.h"
#include "proto/cli/process/terminal.h"
#include "proto/cli/query/bad_value.h"
#include "proto/cli/query/daemon_info.h"
#include "proto/cli/query/query.h"
#include "proto/cli/query/reply.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

enum { TAKE_TOKEN_CAP = 300, TAKE_KEY_SHOWN_MAX = 400 };

/* Makes params with `key` or `keys`. NULL: a key is not UTF-8. */
static json_t *take_name_keys(const struct args *args)
{
    if (args->n_more_keys == 0) {
        return json_pack("{s:s}", "key", args->operand);
    }
    json_t *keys = json_array();
    const char *key;
    for (size_t i = 0; (key = args_key(args, i)) != NULL; i++) {
        if (json_array_append_new(keys, json_string(key)) != 0) {
            json_decref(keys);
            return NULL;
        }
    }
    return json_pack("{s:o}", "keys", keys);
}

static void take_add(json_t *params, const char *name, int64_t value)
{
    if (value != 0) {
        (void)json_object_set_new(params, name, json_integer(value));
    }
}

/* Adds the text, unless it is NULL, and returns params. NULL: the text is not UTF-8. */
static json_t *take_with_text(json_t *params, const char *name, const char *text)
{
    if (text != NULL && json_object_set_new(params, name, json_string(text)) != 0) {
        json_decref(params);
        return NULL;
    }
    return params;
}

static json_t *take_params(const struct args *args, int64_t waited_ms)
{
    json_t *params = take_name_keys(args);
    (void)json_object_set_new(params, "detached", json_true());
    take_add(params, "max_hold_ms", args->for_ms);
    take_add(params, "ttl_ms", args->ttl_ms);
    take_add(params, "limit", args->limit);
    take_add(params, "permits", args->permits);
    take_add(params, "at_least_ms", args->at_least_ms);
    if (args->any != NULL) { /* the pool waits instead */
        (void)json_object_set_new(params, "wait_ms", json_integer(0));
    } else if (args->wait_ms > 0) { /* waiting for the daemon counts */
        take_add(params, "wait_ms", clock_later(args->wait_ms - waited_ms, 1));
    } else if (args->wait_ms != RLOCK_DEFAULT) {
        (void)json_object_set_new(params, "wait_ms",
                                  args->wait_ms == RLOCK_FOREVER ? json_null()
                                                                 : json_integer(args->wait_ms));
    }
    if (args->is_shared) {
        (void)json_object_set_new(params, "mode", json_string("shared"));
    }
    return take_with_text(params, "note", args->note);
}

static void take_warn_of_note(struct query *query, const struct args *args)
{
    if (daemon_info_hides_note(query->client, args, args->note)) {
        daemon_info_warn_of_note();
    }
}

/* The fencing token of the key on the command line, from the result of `lock`. */
static int64_t take_find_fence(const json_t *result, const char *key)
{
    const json_t *grant;
    size_t i;
    json_array_foreach (json_object_get(result, "grants"), i, grant) {
        if (strcmp(reply_text(grant, "key"), key) == 0) {
            return reply_int(grant, "fence", 0);
        }
    }
    return reply_int(result, "fence", 0);
}

/* Unlike `run`, this command does not skip the work with -E 0: its caller goes on. */
static bool take_reports_conflict(const struct args *args)
{
    return args->is_verbose || !args->is_quiet;
}

/* Ends the command without a lock. Returns a code for query_run(). */
static int take_give_up(struct query *query, const struct args *args, int status)
{
    if (status == EXIT_SUCCESS && take_reports_conflict(args)) {
        text_warn("warning: exiting with 0 because of -E 0, without the lock and without a token");
    }
    return query_fail(query, status);
}

/* Prints why the lock was not acquired. Returns a code for query_run(). */
static int take_say_refusal(struct query *query, const struct args *args, int code,
                            int64_t waited_ms)
{
    const struct rlock_error error = query->error; /* a copy, because the next call replaces it */
    char what[REFUSAL_BEGIN_CAP];
    if (bad_value_is_error(code) && bad_value_explain(args)) {
        return query_fail(query, EX_USAGE);
    }
    if (error.code != code) { /* the daemon has not replied */
        return query_say_failure(query, code, refusal_begin(args->operand, what));
    }
    if (!refusal_is_conflict(&error)) {
        return query_fail(query, refusal_say_failure(args, &error, waited_ms));
    }
    int status =
        refusal_say_conflict(query->client, args, &error, waited_ms, take_reports_conflict(args));
    return take_give_up(query, args, status);
}

/* Connects, and checks the options. Returns 0 or a code for query_run(). */
static int take_connect(struct query *query, const struct args *args, struct retry *retry)
{
    int status;
    if (retry_is_wanted(args)) {
        query->hang_until_ms = retry->until_ms;
        status = retry_connect(retry, &query->client, "");
        if (status != 0) {
            return query_fail(query, status);
        }
        query_listen(query);
        return 0;
    }
    query->wanted = args;
    query->patience_ms = args_patience_ms(args);
    int code = query_open(query);
    if (code != 0) {
        return code;
    }
    status = daemon_info_check_options(query->client, args);
    return status != 0 ? query_fail(query, status) : 0;
}

/* Makes the attempts, each on a new connection. Returns 0 or a code for query_run(). */
static int take_acquire(struct query *query, const struct args *args)
{
    struct retry retry = retry_begin(args);
    for (;;) {
        int code = take_connect(query, args, &retry);
        if (code != 0) {
            return code;
        }
        code = query_call(query, "lock", take_params(args, clock_now_ms() - retry.begun_at_ms));
        if (code == 0) {
            return 0;
        }
        struct rlock_error unanswered = {.code = code};
        struct rlock_error *error = query->error.code == code ? &query->error : &unanswered;
        int64_t at_ms = retry_plan(&retry, query->client, error);
        if (at_ms == CLOCK_NEVER_MS) {
            return take_say_refusal(query, args, error->code, clock_now_ms() - retry.begun_at_ms);
        }
        retry_sleep(at_ms);
    }
}

/* While the pool waits, a signal lets it leave the queue in order. During an attempt, a signal ends
 * rlock at once, which withdraws the request. */
static bool take_choose(struct pool *pool, struct args *wanted, int *ret_status)
{
    signals_take(pool->signals);
    bool is_chosen = pool_choose(pool, wanted, ret_status);
    signals_close(pool->signals);
    signals_restore(pool->signals);
    return is_chosen;
}

/* Attempts the members that the pool chooses, each time on a new connection, until they are
 * granted. Returns 0 or a code for query_run(). */
static int take_try_members(struct query *query, struct pool *pool, struct args *wanted)
{
    int status;
    while (take_choose(pool, wanted, &status)) {
        int code = rlock_open(NULL, QUERY_MS_MAX, &query->client);
        if (code != 0) {
            pool_on_refusal(pool, wanted, &(struct rlock_error){.code = code});
            continue;
        }
        query_listen(query);
        code = query_call(query, "lock", take_params(wanted, 0));
        if (code == 0) {
            return 0;
        }
        /* The members might be granted, with a token that nobody has. Taking others would hide
         * that. */
        if (code < 0) {
            return take_say_refusal(query, wanted, code, clock_now_ms() - pool->retry->begun_at_ms);
        }
        pool_on_refusal(pool, wanted, &query->error);
        rlock_close(query->client);
        query->client = NULL;
    }
    return take_give_up(query, wanted, status);
}

/* The same as take_acquire(), for --any. `wanted` gets the keys of the members. */
static int take_acquire_any(struct query *query, const struct args *args, struct args *wanted)
{
    struct retry retry = retry_begin(args);
    struct signals signals = {.fd = -1};
    int code = take_connect(query, args, &retry);
    if (code != 0) {
        return code;
    }
    struct pool pool = {.args = args,
                        .retry = &retry,
                        .signals = &signals,
                        .client = query->client,
                        .reports_conflict = take_reports_conflict(args)};
    query->client = NULL;
    query->wanted = NULL; /* the pool reports the wait */
    int status = pool_open(&pool);
    code = status != 0 ? query_fail(query, status) : take_try_members(query, &pool, wanted);
    pool_close(&pool);
    if (signals.is_interrupted) {
        terminal_end_interrupted(query->status);
    }
    return code;
}

/* Prints the token. For a pool, each member has a line with its key before the token. */
static void take_print(const struct args *args, const char *token)
{
    const char *key;
    if (args->any == NULL) {
        puts(token);
        return;
    }
    for (size_t i = 0; (key = args_key(args, i)) != NULL; i++) {
        printf("%s %s\n", key, token);
    }
}

int take_command(struct query *query, const struct args *args)
{
    struct args wanted = *args;
    int64_t begun_at_ms = clock_now_ms();
    if (args->for_ms == 0) {
        text_warn("take needs --for TIME, the longest time for which the lock is held");
        return query_fail(query, EX_USAGE);
    }
    int code =
        args->any != NULL ? take_acquire_any(query, args, &wanted) : take_acquire(query, args);
    if (code != 0) {
        return code;
    }
    if (!args->is_json) {
        take_print(&wanted, reply_text(query->result, "token"));
    }
    int64_t waited_ms =
        args->any != NULL ? clock_now_ms() - begun_at_ms : reply_int(query->result, "waited_ms", 0);
    refusal_say_grant(&wanted, waited_ms, take_find_fence(query->result, wanted.operand));
    take_warn_of_note(query, args);
    return 0;
}

/* Reads the token from the command line, where it is then overwritten, or from the first line of
 * stdin. A byte order mark and blanks around it are left out. */
static bool take_read_token(char *operand, char ret[TAKE_TOKEN_CAP])
{
    if (strcmp(operand, "-") != 0) {
        snprintf(ret, TAKE_TOKEN_CAP, "%s", operand);
        memset(operand, '*', strlen(operand));
    } else if (fgets(ret, TAKE_TOKEN_CAP, stdin) == NULL) {
        text_warn("the token is \"-\", but standard input is empty");
        return false;
    }
    const char *begin = ret + strspn(ret, "\ufeff \t");
    size_t len = strcspn(begin, " \t\r\n");
    memmove(ret, begin, len);
    ret[len] = '\0';
    return true;
}

/* The end of the message for a key that the token does not hold, by the error's `why`. */
static const char *take_ending(const char *why)
{
    static const struct {
        const char *why, *ending;
    } endings[] = {
        {"never", ""},
        {"released", " any more (released)"},
        {"max_hold", " any more (the time of --for has expired)"},
        {"forced", " any more (an administrator has run force-unlock)"},
        {"expired", " any more (the lease was not renewed in time)"},
        {"deleted", " any more (the key was deleted in Redis)"},
        {"taken", " any more (the key was overwritten in Redis)"},
    };
    for (size_t i = 0; i < sizeof(endings) / sizeof(endings[0]); i++) {
        if (strcmp(why, endings[i].why) == 0) {
            return endings[i].ending;
        }
    }
    return " any more";
}

/* Whether the text has the form of the daemon's tokens: digits, a dot and a UUID. */
static bool take_is_token(const char *text)
{
    return fnmatch("*.*-*-*-*-*", text, 0) == 0;
}

/* Calls a method with a token. Replaces the daemon's messages that speak of a connection or a
 * session, or that name a parameter of the protocol. */
static int take_call(struct query *query, const struct args *args, const char *method,
                     json_t *params, const char *token)
{
    int code = query_call(query, method, take_with_text(params, "token", token));
    struct rlock_error *error = &query->error;
    if (bad_value_is_error(code) && (bad_value_explain(args) || bad_value_explain_token(token))) {
        return query_fail(query, EX_USAGE);
    }
    if (code == RLOCK_E_NOT_HELD) {
        snprintf(error->message, sizeof(error->message), "the token does not hold %.*s%s",
                 TAKE_KEY_SHOWN_MAX, error->key, take_ending(error->why));
    }
    if (code == RLOCK_E_NO_SESSION) {
        strcpy(error->message,
               "the token is unknown, or its lock has ended or belongs to another user");
        if (take_is_token(args->operand) && !take_is_token(token)) {
            strcpy(error->message, "the operands are swapped; write the key before the token");
        }
    }
    return code;
}

int take_give_back(struct query *query, const struct args *args)
{
    char token[TAKE_TOKEN_CAP];
    if (!take_read_token(args->rest[0], token)) {
        return query_fail(query, EX_USAGE);
    }
    return take_call(query, args, "unlock", take_name_keys(args), token);
}

static int take_refresh(struct query *query, const struct args *args, const char *key,
                        const char *token)
{
    json_t *params = json_pack("{s:s}", "key", key);
    take_add(params, "max_hold_ms", args->for_ms);
    return take_call(query, args, "refresh", take_with_text(params, "note", args->note), token);
}

/* `refresh` takes only one key, so each gets a call. The replies are joined into the form that
 * `lock` and `unlock` have for several keys. After a failure, they name the extended keys. */
static int take_extend_several(struct query *query, const struct args *args, const char *token)
{
    json_t *grants = json_array();
    const char *key;
    size_t n_done = 0;
    int code = 0;
    while ((key = args_key(args, n_done)) != NULL &&
           (code = take_refresh(query, args, key, token)) == 0) {
        (void)json_array_append(grants, query->result);
        n_done++;
    }
    json_decref(query->result);
    query->result = json_pack("{s:o}", "grants", grants);
    if (code == 0) {
        return 0;
    }
    char what[REFUSAL_BEGIN_CAP];
    for (size_t i = 0; i < n_done; i++) {
        text_warn("extended %s", args_key(args, i));
    }
    if (args->is_json && n_done > 0) {
        text_print_json(query->result);
    }
    snprintf(what, sizeof(what), "stopped at %.*s: ", REFUSAL_KEY_MAX, key);
    return query_say_failure(query, code, what);
}

/* Connects, and checks that the daemon can change a note. Returns 0 or a code for query_run(). */
static int take_check_note_change(struct query *query)
{
    int code = query_open(query);
    if (code != 0) {
        return code;
    }
    int status = daemon_info_check_note_change(query->client, "extend --note");
    if (status != 0) {
        return query_fail(query, status);
    }
    return 0;
}

int take_extend(struct query *query, const struct args *args)
{
    char token[TAKE_TOKEN_CAP];
    if (args->for_ms == 0 && args->note == NULL) {
        text_warn("extend needs --for TIME, the time left from now on, or --note TEXT");
        return query_fail(query, EX_USAGE);
    }
    if (!take_read_token(args->rest[0], token)) {
        return query_fail(query, EX_USAGE);
    }
    int code = args->note != NULL ? take_check_note_change(query) : 0;
    if (code != 0) {
        return code;
    }
    if (args->n_more_keys == 0) {
        code = take_refresh(query, args, args->operand, token);
    } else {
        code = take_extend_several(query, args, token);
    }
    if (code == 0) {
        take_warn_of_note(query, args);
    }
    return code;
}
