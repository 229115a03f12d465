/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/redis/channel.h"

#include "daemon/redis/connection/link.h"
#include "daemon/redis/topology/key_names.h"

#include <stdio.h>
#include <string.h>

enum { CHANNEL_NAME_CAP = sizeof(KEY_NAMES_CHANNEL) + KEY_NAMES_UUID_LEN };

static void channel_name(const char *instance, char ret[CHANNEL_NAME_CAP])
{
    (void)snprintf(ret, CHANNEL_NAME_CAP, KEY_NAMES_CHANNEL "%.*s", KEY_NAMES_UUID_LEN, instance);
}

void channel_publish(struct link *link, const char *instance, const char *text, size_t len,
                     reply_fn on_reply, void *ctx)
{
    char name[CHANNEL_NAME_CAP];
    channel_name(instance, name);
    const char *argv[] = {"PUBLISH", name, text};
    const size_t argv_len[] = {strlen(argv[0]), strlen(name), len};
    if (link_send(link, 3, argv, argv_len, on_reply, ctx) != 0) {
        on_reply(ctx, NULL, NULL);
    }
}

void channel_count(struct link *link, const char *instance, reply_fn on_reply, void *ctx)
{
    char name[CHANNEL_NAME_CAP];
    channel_name(instance, name);
    const char *words[] = {"PUBSUB", "NUMSUB", name, NULL};
    if (link_ask(link, words, on_reply, ctx) != 0) {
        on_reply(ctx, NULL, NULL);
    }
}

bool channel_read_count(const struct resp_value *value, int64_t *ret)
{
    if (value == NULL || value->kind != RESP_LIST || value->n_items != 2 ||
        value->items[1].kind != RESP_INTEGER) {
        return false;
    }
    *ret = value->items[1].integer;
    return true;
}
