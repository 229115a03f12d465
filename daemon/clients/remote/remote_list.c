/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * `next` is a key, and must be one that the client is allowed to see. So this daemon skips pages of
 * the other host that have no such key.
 */

#include "daemon/clients/remote/remote_list.h"

#include "daemon/base/name.h"
#include "daemon/clients/remote/remote_page.h"

#include <jansson.h>
#include <string.h>

enum { REMOTE_LIST_PAGES_MAX = 1000 }; /* for one request: a faulty daemon might never end */

#define REMOTE_LIST_ENDLESS \
    "that host has too many keys that you may not see (1000 pages in a row): use a longer prefix"

static void remote_list_on_answer(struct request *request, const struct daemon_answer *answer);

static void remote_list_ask_page(struct request *request, struct request_text after, int64_t limit)
{
    json_t *params = json_pack("{s:s%, s:s%, s:I}", "prefix", request->key.bytes, request->key.len,
                               "after", after.bytes, after.len, "limit", (json_int_t)limit);
    remote_page_ask(request, request->list.instance.bytes, "list", params, remote_list_on_answer);
}

/* Writes a name that comes just before `keys`, because a page begins after a name, not at one. It
 * is their text with a smaller last character, followed by the largest character. Returns its
 * length; 0 if such a name would be too long, or no valid text. */
static size_t remote_list_name_before(struct rights_keys keys, char ret[MESSAGE_KEY_MAX])
{
    static const char largest[] = "\U0010ffff";
    const unsigned char lowest_continuation = 0x80; /* of UTF-8 */
    size_t len = keys.len + sizeof(largest) - 1;
    unsigned char last_byte = (unsigned char)keys.text[keys.len - 1];
    if (len > MESSAGE_KEY_MAX || last_byte == lowest_continuation || last_byte <= ' ') {
        return 0;
    }
    memcpy(ret, keys.text, keys.len);
    ret[keys.len - 1] = (char)(last_byte - 1);
    memcpy(ret + keys.len, largest, sizeof(largest) - 1);
    return len;
}

/* Goes on after a page that had no key for the client. The other daemon does not know the client's
 * rules, so this daemon jumps to the next name or prefix in them. False: there is none. */
static bool remote_list_skip_page(struct request *request, const json_t *next)
{
    struct request_text after = {json_string_value(next), json_string_length(next)};
    char name[MESSAGE_KEY_MAX];
    size_t name_len = 0;
    if (!remote_page_may_see(request, next)) {
        struct rights_keys keys =
            rights_next_keys(&request->session->rights, after.bytes, after.len);
        if (keys.text == NULL) {
            return false;
        }
        name_len = remote_list_name_before(keys, name);
    }
    if (++request->list.n_skipped == REMOTE_LIST_PAGES_MAX) {
        remote_page_fail(request, WIRE_UNAVAILABLE, REMOTE_LIST_ENDLESS);
    } else if (name_len > 0 && name_compare(name, name_len, after.bytes, after.len) > 0) {
        remote_list_ask_page(request, (struct request_text){name, name_len},
                             request->list.page_len);
    } else {
        remote_list_ask_page(request, after, MESSAGE_LIST_LIMIT_MAX);
    }
    return true;
}

/* Passes on the keys that the client may see. `next` must be such a key, too. So if the page has
 * none, this daemon asks for the next page itself. */
static void remote_list_on_answer(struct request *request, const struct daemon_answer *answer)
{
    json_t *locks = remote_page_open(request, answer, "locks");
    if (locks == NULL) {
        return;
    }
    const json_t *next = json_object_get(answer->result, "next");
    bool has_more = json_is_string(next);
    size_t n_kept = 0;
    while (n_kept < json_array_size(locks)) {
        bool is_full = n_kept == (size_t)request->list.page_len;
        const json_t *key = json_object_get(json_array_get(locks, n_kept), "key");
        if (!is_full && remote_page_may_see(request, key)) {
            n_kept++;
        } else {
            has_more |= is_full;
            json_array_remove(locks, n_kept);
        }
    }
    if (has_more && n_kept == 0) {
        if (remote_list_skip_page(request, next)) {
            return;
        }
        (void)json_object_set_new(answer->result, "next", json_null());
    } else if (has_more) {
        json_t *last = json_object_get(json_array_get(locks, n_kept - 1), "key");
        (void)json_object_set(answer->result, "next", last);
    }
    remote_reply(request, answer);
}

void remote_list_ask(void *ctx)
{
    struct request *request = ctx;
    remote_list_ask_page(request, request->list.after, request->list.page_len);
}

struct session *remote_list_admit_question(struct client_context *context,
                                           const struct rpc_call *call)
{
    return remote_page_admit_question(context, call, "{\"locks\":[],\"next\":null}");
}
