/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Fuzzes everything that reads from Redis: the parser of replies, their translation for the core,
 * and the handshake, which takes the first replies as answers to its questions.
 */

#include "daemon/redis/answer.h"
#include "daemon/redis/connection/handshake.h"
#include "daemon/redis/connection/link_config.h"
#include "daemon/redis/connection/password.h"
#include "daemon/redis/connection/resp.h"
#include "daemon/redis/connection/script.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len);

/* Looks at every byte that a reply claims to have. */
static size_t walk(const struct resp_value *reply, int depth)
{
    size_t sum = 0;
    assert(depth < 16);
    switch (reply->kind) {
    case RESP_TEXT:
    case RESP_STATUS:
    case RESP_ERROR:
        for (size_t i = 0; i <= reply->len; i++) {
            sum += (unsigned char)reply->text[i];
        }
        assert(reply->text[reply->len] == '\0');
        if (reply->kind == RESP_ERROR) {
            assert(answer_of_error(reply->text) >= ANSWER_OURS);
        }
        break;
    case RESP_LIST:
        for (size_t i = 0; i < reply->n_items; i++) {
            sum += walk(&reply->items[i], depth + 1);
        }
        break;
    case RESP_INTEGER:
    case RESP_NIL:
        break;
    default:
        assert(0 && "a reply of no kind");
    }
    return sum;
}

/* Reads a reply as the answer to each command of the store: its numbers are within bounds, or it
 * does not fit. */
static void weigh(const struct resp_value *reply)
{
    static const enum effect_kind scripts[] = {FX_ACQUIRE, FX_RENEW, FX_RELEASE};
    static const enum effect_kind queries[] = {FX_QUERY, FX_FORCE};
    const struct resp_value *line = reply->n_items > 0 ? &reply->items[0] : reply;
    struct resp_value error;
    struct redis_answer answer;
    if (answer_line_is_error(line, &error)) {
        assert(error.len < line->len && error.text[error.len] == '\0');
    }
    for (size_t i = 0; i < sizeof(scripts) / sizeof(scripts[0]); i++) {
        if (answer_of_line(scripts[i], line, &answer)) {
            assert(answer.answer >= ANSWER_OURS && answer.number >= -1);
            assert(answer.number < INT64_C(1) << 53 || answer.answer == ANSWER_TAKEN);
            assert(scripts[i] != FX_ACQUIRE || answer.answer != ANSWER_OURS || answer.number > 0);
        }
    }
    for (size_t i = 0; i < sizeof(queries) / sizeof(queries[0]); i++) {
        if (reply->kind != RESP_ERROR && answer_of_inspect(queries[i], reply, &answer)) {
            assert(answer.answer >= ANSWER_OURS && answer.number >= -1);
        }
    }
}

/* Sends all that may be sent by now. */
static void greet(struct handshake *handshake, const struct link_config *config)
{
    struct handshake_command command;
    int n_sent = 0;
    while (handshake_next(handshake, config, &command)) {
        assert(command.argc >= 1 && command.argv[0] != NULL);
        n_sent++;
        assert(n_sent < 20);
    }
}

/* True: the handshake goes on. */
static bool shake(struct handshake *handshake, const struct link_config *config,
                  const struct resp_value *value)
{
    char reason[HANDSHAKE_REASON_CAP] = "";
    if (handshake_take(handshake, config, value, reason) != 0) {
        assert(strlen(reason) < sizeof(reason));
        return false;
    }
    greet(handshake, config);
    return !handshake_is_done(handshake);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t len)
{
    static struct script scripts[N_SCRIPTS];
    static char secret[] = "secret";
    struct link_config config = {.scripts = scripts, .n_scripts = N_SCRIPTS};
    struct handshake handshake = {0};
    static struct resp *resp;
    const struct resp_value *reply;
    if (resp == NULL) {
        resp = resp_new(RESP_VALUE_MAX);
    }
    if (len == 0) {
        return 0;
    }
    resp_reset(resp);
    script_table(scripts);
    config.db = data[0] & 1;
    struct password password = {.text = data[0] & 2 ? secret : NULL};
    config.password = &password;
    config.strict = (data[0] & 4) != 0;
    config.channel = data[0] & 8 ? "channel" : NULL;
    handshake.former = (struct handshake_self){.client_id = 1, .run_id = "r"};
    handshake_start(&handshake, &config);
    greet(&handshake, &config);
    bool is_over = false;
    size_t piece = data[0] + 1u;
    int r = RESP_E_MORE;
    for (size_t at = 1; at < len && r == RESP_E_MORE; at += piece) {
        resp_feed(resp, (const char *)data + at, len - at < piece ? len - at : piece);
        while ((r = resp_next(resp, &reply)) == 0) {
            walk(reply, 0);
            weigh(reply);
            is_over = is_over || !shake(&handshake, &config, reply);
        }
    }
    if (r == RESP_E_BAD) {
        assert(resp_fault(resp) != NULL);
    }
    return 0;
}
