/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the broker for stories (story.h). The test plays Redis: only story_answer() answers a
 * command.
 */

#include "tests/lib/story.h"

#include "daemon/base/alloc.h"
#include "daemon/base/buf.h"
#include "daemon/base/record.h"
#include "daemon/base/stats.h"
#include "daemon/base/user.h"
#include "daemon/core/trace.h"
#include "tests/lib/story_journal.h"

#include <check.h>
#include <string.h>

enum { STORY_OPS_MAX = 4096 };

struct story_op {
    enum command_kind kind;
    uint64_t lease_id;
    uint32_t route_id;
    int64_t sent_at_ms, ttl_ms, fence_count;
    int64_t n_permits, n_more;
    uint64_t inquiry_id;
    bool may_shorten, is_restore;
};

struct story {
    struct broker_settings settings;
    struct user_set users;
    struct stats stats;
    struct broker *broker;
    struct story_journal journal;
    struct buf trace;
    int64_t now_ms;
    int64_t next_fence;
    struct story_op ops[STORY_OPS_MAX];
    const char *of_route_2; /* first letters of keys */
    bool is_recovering;     /* as roll calls are answered ... */
    int64_t version;        /* ... likewise */
    bool is_subscribed;     /* outcomes say that inquiries reach the daemon */
    bool is_busy;           /* Redis executes none */
    bool has_dead_replica;  /* the master's replica confirms nothing */
    bool holds_roll_calls;  /* they get no answer for now */
};

struct story *story_new(void)
{
    struct story *story = alloc_zeroed(1, sizeof(*story));
    story->settings = (struct broker_settings){
        .renew_fraction = 3,
        .tick_fraction = 1000,
        .together = 1,
        .drift_per_10k = 100,
        .long_ttl_ms = LONG_TTL_MS,
        .redis_timeout_ms = 500,
        .held_per_session_max = 100,
        .waiting_per_session_max = 100,
        .locks_per_user_max = 1000,
        .attempts_per_user_max = 1000,
        .commands_max = COMMANDS_MAX,
        .deadlines_max = DEADLINES_MAX,
    };
    story->users.bytes_max = SIZE_MAX;
    story->broker = broker_new(&story->settings, &story->users, &story->stats);
    story->next_fence = 100;
    story->version = 1;
    buf_init(&story->trace);
    return story;
}

struct story *story_free(struct story *story)
{
    broker_free(story->broker);
    story_journal_clear(&story->journal);
    buf_deinit(&story->trace);
    free(story);
    return NULL;
}

void story_restart(struct story *story)
{
    broker_free(story->broker);
    story->stats = (struct stats){0};
    story->broker = broker_new(&story->settings, &story->users, &story->stats);
    story_journal_take_over(&story->journal, story->broker);
}

/* --- writing the trace ------------------------------------------------------------------------ */

static void story_note_command(struct story *story, enum effect_kind kind,
                               const struct fx_command *command)
{
    static const enum command_kind kinds[] = {
        [FX_ACQUIRE] = COMMAND_ACQUIRE, [FX_RENEW] = COMMAND_RENEW, [FX_RELEASE] = COMMAND_RELEASE};
    ck_assert_uint_lt(command->op_id, STORY_OPS_MAX);
    story->ops[command->op_id] = (struct story_op){
        .kind = kinds[kind],
        .lease_id = command->lease_id,
        .route_id = command->route_id,
        .sent_at_ms = story->now_ms,
        .ttl_ms = command->ttl_ms,
        .fence_count = command->fence_count,
        .may_shorten = command->may_shorten,
        .is_restore = command->recovery_version != 0,
        .n_permits = command->n_permits,
        .n_more = command->n_more,
        .inquiry_id = command->inquiry_id,
    };
}

static void story_write(struct story *story, const struct effect *effect)
{
    if (effect->kind == FX_JOURNAL) {
        story_journal_write(&story->journal, story->broker, &effect->change);
        return;
    }
    if (effect->kind == FX_ROLL_CALL || effect->kind >= FX_ENDED) {
        return;
    }
    buf_printf(&story->trace, "[%4d] ", (int)story->now_ms);
    trace_effect(&story->trace, effect);
    buf_append(&story->trace, "\n", 1);
    if (effect->kind <= FX_RELEASE) {
        story_note_command(story, effect->kind, &effect->command);
    }
}

static struct event story_roll_call_answer(const struct story *story, uint32_t route_id)
{
    return (struct event){.kind = EV_ROLL_CALL,
                          .roll_call = {.route_id = route_id,
                                        .answer = story->is_busy ? ANSWER_TRANSIENT : ANSWER_OURS,
                                        .sent_at_ms = story->now_ms,
                                        .is_listed = true,
                                        .needs_replica = story->has_dead_replica,
                                        .is_recovering = story->is_recovering,
                                        .version = story->version,
                                        .wait_ms = story->is_recovering ? 30000 : 0,
                                        .hosts = ""}};
}

/* Redis answers roll calls at once, and they are left out of the trace. */
static void story_step(struct story *story, struct event event)
{
    uint32_t called_ids[2] = {0};
    size_t n_called = 0;
    event.now_ms = story->now_ms;
    const struct effects *effects = broker_step(story->broker, &event);
    for (size_t i = 0; i < effects->len; i++) {
        story_write(story, &effects->list[i]);
        if (effects->list[i].kind == FX_ROLL_CALL) {
            called_ids[n_called++] = effects->list[i].roll_call.route_id;
        }
    }
    broker_check_invariants(story->broker);
    story_journal_check(&story->journal, story->broker);
    for (size_t i = 0; i < n_called && !story->holds_roll_calls; i++) {
        story_step(story, story_roll_call_answer(story, called_ids[i]));
    }
}

void story_hold_roll_call(struct story *story)
{
    story->holds_roll_calls = true;
}

void story_answer_roll_call(struct story *story)
{
    story->holds_roll_calls = false;
    story_step(story, story_roll_call_answer(story, ROUTE_ID_MIN));
}

/* --- telling ---------------------------------------------------------------------------------- */

void story_until(struct story *story, int64_t at_ms)
{
    int64_t due_ms;
    while ((due_ms = broker_deadline(story->broker)) <= at_ms) {
        ck_assert_int_gt(due_ms, story->now_ms - 1);
        story->now_ms = due_ms;
        story_step(story, (struct event){.kind = EV_TIME});
    }
    story->now_ms = at_ms;
}

void story_sleep_until(struct story *story, int64_t at_ms)
{
    story->now_ms = at_ms;
}

void story_link(struct story *story, enum link_state state, const char *text)
{
    story_step(story,
               (struct event){.kind = EV_LINK,
                              .link = {.route_id = ROUTE_ID_MIN, .state = state, .text = text}});
}

void story_link_2(struct story *story, enum link_state state, const char *text)
{
    story_step(story, (struct event){.kind = EV_LINK,
                                     .link = {.route_id = 2, .state = state, .text = text}});
}

static uint32_t story_ask_route(void *ctx, const char *key, size_t key_len)
{
    const struct story *story = ctx;
    return key_len > 0 && strchr(story->of_route_2, key[0]) != NULL ? 2 : ROUTE_ID_MIN;
}

void story_routes(struct story *story, const char *of_route_2)
{
    story->of_route_2 = of_route_2;
    broker_use_routes(story->broker, story_ask_route, story);
    story_step(story, (struct event){.kind = EV_ROUTED});
}

static struct ev_request story_from(uint64_t session_id, uint64_t request_id, const char *key)
{
    return (struct ev_request){
        .session_id = session_id,
        .request_id = request_id,
        .key = key,
        .key_len = strlen(key),
    };
}

void story_forget(struct story *story)
{
    story->is_recovering = true;
    story->version++;
    story_step(story, (struct event){.kind = EV_HOSTS});
}

void story_busy(struct story *story)
{
    story->is_busy = true;
    story_step(story, (struct event){.kind = EV_HOSTS});
}

void story_dead_replica(struct story *story, bool is_dead)
{
    story->has_dead_replica = is_dead;
}

void story_all_set(struct story *story)
{
    story->is_recovering = false;
    story_step(story, (struct event){.kind = EV_HOSTS});
}

void story_claim(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                 struct ev_claim asked)
{
    struct ev_request given = asked.from;
    asked.from = story_from(session_id, request_id, key);
    asked.from.user_id = given.user_id;
    asked.from.lock_id = given.lock_id;
    story_step(story, (struct event){.kind = EV_CLAIM, .claim = asked});
}

void story_claim_keys(struct story *story, uint64_t session_id, uint64_t request_id,
                      const char *keys, struct ev_claim asked)
{
    struct buf list;
    buf_init(&list);
    for (const char *key = keys; *key != '\0'; key++, asked.n_keys++) {
        record_write_bytes(&list, key, 1);
        record_write_int(&list, 0);
        record_write_int(&list, 0);
    }
    uint64_t lock_id = asked.from.lock_id;
    asked.from = story_from(session_id, request_id, "");
    asked.from.lock_id = lock_id;
    asked.from.key = buf_bytes(&list);
    asked.from.key_len = list.len;
    story_step(story, (struct event){.kind = EV_CLAIM, .claim = asked});
    buf_deinit(&list);
}

void story_unlock(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                  int64_t fence)
{
    story_step(story,
               (struct event){
                   .kind = EV_UNLOCK,
                   .unlock = {.from = story_from(session_id, request_id, key), .fence = fence},
               });
}

void story_unlock_at_least(struct story *story, uint64_t session_id, uint64_t request_id,
                           const char *key, int64_t at_least_ms)
{
    story_step(story, (struct event){
                          .kind = EV_UNLOCK,
                          .unlock = {.from = story_from(session_id, request_id, key),
                                     .at_least_ms = at_least_ms},
                      });
}

void story_refresh(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                   int64_t fence, int64_t ttl_ms)
{
    story_step(story, (struct event){
                          .kind = EV_REFRESH,
                          .refresh = {.from = story_from(session_id, request_id, key),
                                      .fence = fence,
                                      .ttl_ms = ttl_ms},
                      });
}

void story_unlock_by_id(struct story *story, uint64_t session_id, uint64_t request_id,
                        uint64_t lock_id)
{
    struct ev_unlock unlock = {.from = story_from(session_id, request_id, "")};
    unlock.from.lock_id = lock_id;
    story_step(story, (struct event){.kind = EV_UNLOCK, .unlock = unlock});
}

void story_refresh_by_id(struct story *story, uint64_t session_id, uint64_t request_id,
                         uint64_t lock_id)
{
    struct ev_refresh refresh = {.from = story_from(session_id, request_id, "")};
    refresh.from.lock_id = lock_id;
    story_step(story, (struct event){.kind = EV_REFRESH, .refresh = refresh});
}

void story_cancel(struct story *story, uint64_t session_id, uint64_t request_id, const char *key,
                  uint64_t target)
{
    story_step(story, (struct event){
                          .kind = EV_CANCEL,
                          .cancel = {.from = story_from(session_id, request_id, key),
                                     .target_request_id = target},
                      });
}

void story_force(struct story *story, uint64_t session_id, uint64_t request_id, const char *key)
{
    story_step(story, (struct event){
                          .kind = EV_FORCE,
                          .force = {.from = story_from(session_id, request_id, key), .now = true}});
}

void story_take_away(struct story *story, uint64_t session_id, uint64_t request_id, const char *key)
{
    story_step(story, (struct event){.kind = EV_FORCE,
                                     .force = {.from = story_from(session_id, request_id, key)}});
}

void story_gone(struct story *story, uint64_t session_id)
{
    story_step(story, (struct event){.kind = EV_SESSION_GONE, .gone.session_id = session_id});
}

void story_lasts(struct story *story, uint64_t session_id)
{
    story_step(story, (struct event){.kind = EV_SESSION_DURABLE, .durable_session_id = session_id});
}

void story_stop(struct story *story)
{
    story_step(story, (struct event){.kind = EV_STOP});
}

void story_offered(struct story *story, const char *key)
{
    story_step(story,
               (struct event){.kind = EV_OFFERED, .hint = {.key = key, .key_len = strlen(key)}});
}

void story_recalled(struct story *story, const char *key)
{
    story_step(story,
               (struct event){.kind = EV_RECALLED, .hint = {.key = key, .key_len = strlen(key)}});
}

void story_tried(struct story *story, const char *key)
{
    story_step(story,
               (struct event){.kind = EV_TRIED, .hint = {.key = key, .key_len = strlen(key)}});
}

void story_inquiry(struct story *story, const char *key, uint64_t inquiry_id)
{
    struct ev_hint hint = {.key = key, .key_len = strlen(key), .inquiry_id = inquiry_id};
    story_step(story, (struct event){.kind = EV_INQUIRY, .hint = hint});
}

void story_response(struct story *story, const char *key, uint64_t op_id)
{
    uint64_t inquiry_id = story->ops[op_id].inquiry_id;
    struct ev_hint hint = {.key = key, .key_len = strlen(key), .inquiry_id = inquiry_id};
    ck_assert_uint_ne(inquiry_id, 0);
    story_step(story, (struct event){.kind = EV_RESPONSE, .hint = hint});
}

void story_revoked(struct story *story, uint64_t lease_id)
{
    story_step(story, (struct event){.kind = EV_REVOKED, .revoked_lease_id = lease_id});
}

void story_hearing(struct story *story)
{
    story_step(story, (struct event){.kind = EV_HEARING});
}

void story_subscribe(struct story *story, bool is_subscribed)
{
    story->is_subscribed = is_subscribed;
}

struct story_said {
    enum outcome_stage stage;
    uint32_t by_route_id;
    enum answer answer;
    int64_t n_refused; /* of the permits that were asked for */
    int64_t remaining_ms;
    int64_t n_hosts;
    uint32_t n_inquired;
    bool without_fences, is_found, others_wait, is_told, needs_roll_call, is_unconfirmed;
    bool is_foreign;
};

static void story_outcome(struct story *story, uint64_t op_id, struct story_said said)
{
    const struct story_op *op = &story->ops[op_id];
    struct ev_outcome outcome = {
        .stage = said.stage,
        .lease_id = op->lease_id,
        .op_id = op_id,
        .command = op->kind,
        .route_id = op->route_id,
        .may_shorten = op->may_shorten,
        .answer = said.answer,
        .by_route_id = said.by_route_id,
        .sent_at_ms = op->sent_at_ms,
        .ttl_ms = op->ttl_ms,
        .remaining_ms = said.remaining_ms,
        .n_hosts = said.n_hosts,
        .is_found = said.is_found,
        .needs_roll_call = said.needs_roll_call,
        .is_restore = op->is_restore,
        .is_told = said.is_told,
        .is_foreign = said.is_foreign,
        .hears_inquiries = story->is_subscribed,
        .n_inquired = said.n_inquired,
        .others_wait = said.others_wait,
        .n_permits = said.answer == ANSWER_OURS ? op->n_permits - said.n_refused : 0,
        .text = said.answer == ANSWER_UNSENT      ? "it was not sent"
                : said.answer >= ANSWER_TRANSIENT ? "it says no"
                                                  : NULL,
    };
    if (said.is_unconfirmed) {
        outcome.is_unconfirmed = true;
        outcome.text = "no replica has it";
    }
    if (said.answer == ANSWER_OURS && !said.without_fences && op->fence_count > 0) {
        outcome.fence_first = story->next_fence;
        outcome.fence_count = op->fence_count;
        story->next_fence += op->fence_count;
    }
    story_step(story, (struct event){.kind = EV_OUTCOME, .outcome = outcome});
}

void story_answer(struct story *story, uint64_t op_id, enum answer answer)
{
    story_outcome(story, op_id, (struct story_said){.answer = answer, .remaining_ms = -1});
}

void story_answer_by(struct story *story, uint64_t op_id, uint32_t route_id, const char *of_route_2)
{
    story->of_route_2 = of_route_2;
    story_outcome(
        story, op_id,
        (struct story_said){.answer = ANSWER_OURS, .remaining_ms = -1, .by_route_id = route_id});
}

void story_answer_taken(struct story *story, uint64_t op_id, int64_t remaining_ms)
{
    story_outcome(story, op_id,
                  (struct story_said){.answer = ANSWER_TAKEN, .remaining_ms = remaining_ms});
}

void story_answer_queued(struct story *story, uint64_t op_id, int64_t n_hosts)
{
    story_outcome(
        story, op_id,
        (struct story_said){.answer = ANSWER_TAKEN, .remaining_ms = 5000, .n_hosts = n_hosts});
}

void story_answer_doubt(struct story *story, uint64_t op_id)
{
    story_outcome(story, op_id,
                  (struct story_said){
                      .answer = ANSWER_TRANSIENT, .remaining_ms = -1, .needs_roll_call = true});
}

void story_answer_forgotten(struct story *story, uint64_t op_id)
{
    story->is_recovering = true;
    story->version++;
    story_answer(story, op_id, ANSWER_GONE);
}

void story_answer_told(struct story *story, uint64_t op_id)
{
    story_outcome(
        story, op_id,
        (struct story_said){.answer = ANSWER_TAKEN, .remaining_ms = 5000, .is_told = true});
}

void story_answer_foreign(struct story *story, uint64_t op_id)
{
    story_outcome(
        story, op_id,
        (struct story_said){.answer = ANSWER_TAKEN, .remaining_ms = 5000, .is_foreign = true});
}

void story_answer_inquired(struct story *story, uint64_t op_id, uint32_t n_inquired, bool is_told)
{
    struct story_said said = {
        .answer = ANSWER_TAKEN, .remaining_ms = 5000, .n_inquired = n_inquired, .is_told = is_told};
    ck_assert_uint_ne(story->ops[op_id].inquiry_id, 0);
    if (story->ops[op_id].kind == COMMAND_RENEW) {
        said.answer = ANSWER_OURS;
        said.n_refused = 1;
    }
    story_outcome(story, op_id, said);
}

void story_answer_without_fences(struct story *story, uint64_t op_id)
{
    story_outcome(
        story, op_id,
        (struct story_said){.answer = ANSWER_OURS, .remaining_ms = -1, .without_fences = true});
}

void story_answer_wanted(struct story *story, uint64_t op_id)
{
    story_outcome(
        story, op_id,
        (struct story_said){.answer = ANSWER_OURS, .remaining_ms = -1, .others_wait = true});
}

void story_answer_short(struct story *story, uint64_t op_id, int64_t n_refused)
{
    story_outcome(story, op_id,
                  (struct story_said){.answer = ANSWER_OURS,
                                      .remaining_ms = -1,
                                      .n_refused = n_refused,
                                      .others_wait = true});
}

void story_answer_interim(struct story *story, uint64_t op_id)
{
    story_outcome(story, op_id,
                  (struct story_said){.stage = OUTCOME_INTERIM, .answer = ANSWER_OURS});
}

void story_answer_taken_interim(struct story *story, uint64_t op_id)
{
    story_outcome(story, op_id,
                  (struct story_said){.stage = OUTCOME_INTERIM, .answer = ANSWER_TAKEN});
}

void story_answer_confirmed(struct story *story, uint64_t op_id)
{
    story_outcome(story, op_id, (struct story_said){.stage = OUTCOME_FINAL, .answer = ANSWER_OURS});
}

void story_answer_unconfirmed(struct story *story, uint64_t op_id)
{
    story_answer_interim(story, op_id);
    story_outcome(
        story, op_id,
        (struct story_said){.stage = OUTCOME_FINAL, .answer = ANSWER_OURS, .is_unconfirmed = true});
}

void story_answer_found(struct story *story, uint64_t op_id)
{
    story_outcome(story, op_id,
                  (struct story_said){.answer = ANSWER_OURS, .remaining_ms = -1, .is_found = true});
}

void story_forced(struct story *story, uint64_t session_id, uint64_t request_id, const char *key)
{
    struct ev_queried queried = {
        .from = story_from(session_id, request_id, key),
        .route_id = ROUTE_ID_MIN,
        .was_force = true,
        .answer = ANSWER_OURS,
    };
    story_step(story, (struct event){.kind = EV_QUERIED, .queried = queried});
}

void story_expect(struct story *story, const char *trace)
{
    buf_append(&story->trace, "", 1);
    ck_assert_str_eq(buf_bytes(&story->trace), trace);
    buf_clear(&story->trace);
}

void story_skip(struct story *story)
{
    buf_clear(&story->trace);
}

void story_expect_nothing_left(struct story *story)
{
    ck_assert(broker_is_idle(story->broker));
    ck_assert_uint_eq(story->stats.leases_held, 0);
    ck_assert_uint_eq(story->stats.claims_waiting, 0);
    ck_assert_uint_eq(story->stats.keys, 0);
}

int64_t story_command_ttl_ms(const struct story *story, uint64_t op_id)
{
    return story->ops[op_id].ttl_ms;
}

int64_t story_command_n_more(const struct story *story, uint64_t op_id)
{
    return story->ops[op_id].n_more;
}

const struct stats *story_stats(const struct story *story)
{
    return &story->stats;
}

const struct broker *story_broker(const struct story *story)
{
    return story->broker;
}

struct broker_settings *story_settings(struct story *story)
{
    return &story->settings;
}

void story_apply(struct story *story)
{
    story_step(story, (struct event){.kind = EV_SETTINGS, .settings = story->settings});
}
