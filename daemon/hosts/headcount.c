/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "daemon/hosts/headcount.h"

#include "daemon/base/clock.h"
#include "daemon/base/stats.h"
#include "daemon/core/state/route.h"
#include "daemon/redis/connection/link.h"
#include "daemon/redis/topology/endpoint.h"
#include "daemon/redis/topology/key_names.h"
#include "daemon/redis/topology/server.h"

#include <string.h>

enum {
    HEADCOUNT_SLOT = 0,        /* in a cluster, each master knows all daemons, so one is enough */
    HEADCOUNT_PAUSE_MS = 5000, /* frequent roll calls cause no frequent counts of the same list */
};

static void headcount_forget(struct headcount *headcount)
{
    headcount->n_listed = 0;
    headcount->stats->sharing_daemons = 0;
}

/* `others` has a line "INSTANCE WINDOW" for each other daemon, and can have lines that stand for
 * unknown daemons. */
static int64_t headcount_count_listed(const char *others)
{
    int64_t n_listed = 1;
    for (const char *line = others; line != NULL && *line != '\0'; line += *line == '\n') {
        n_listed += strcspn(line, " \n") == KEY_NAMES_UUID_LEN;
        line += strcspn(line, "\n");
    }
    return n_listed;
}

/* The reply has each channel, followed by its number. A refusal counts as no subscriber. */
static int64_t headcount_read_subscribers(const struct resp_value *reply,
                                          enum key_names_group group)
{
    size_t at = 2 * (size_t)group + 1;
    if (reply->kind != RESP_LIST || reply->n_items <= at || reply->items[at].kind != RESP_INTEGER ||
        reply->items[at].integer < 0) {
        return 0;
    }
    return reply->items[at].integer;
}

static void headcount_on_counted(void *ctx, const struct resp_value *reply, const char *text)
{
    struct headcount *headcount = ctx;
    (void)text;
    if (reply == NULL || headcount->n_listed == 0) {
        return;
    }
    int64_t n_same = headcount_read_subscribers(reply, KEY_NAMES_PREFIX_GROUP);
    int64_t n_foreign = headcount_read_subscribers(reply, KEY_NAMES_DATABASE_GROUP) - n_same;
    /* The subscriptions of a dead host outlast its entry on the list by minutes. */
    int64_t n_sharing = timing_max(headcount->n_listed - timing_max(n_foreign, 0), n_same);
    n_sharing = timing_min(n_sharing, headcount->n_listed);
    headcount->stats->sharing_daemons = (uint64_t)timing_max(n_sharing, 1);
}

void headcount_on_roll_call(struct headcount *headcount, const struct ev_roll_call *answer)
{
    const struct endpoint *endpoint = server_endpoint(headcount->server, HEADCOUNT_SLOT);
    if (answer->route_id != endpoint->id) {
        return;
    }
    /* During a recovery, the list has only the daemons that have reported so far. */
    if (answer->answer != ANSWER_OURS || answer->is_recovering) {
        headcount_forget(headcount);
        return;
    }
    const struct route *route = route_get(headcount->broker, answer->route_id);
    int64_t n_listed = headcount_count_listed(route->recovery.known);
    int64_t now_ms = clock_now_ms();
    if (n_listed == headcount->n_listed && now_ms < headcount->asked_at_ms + HEADCOUNT_PAUSE_MS) {
        return;
    }
    headcount->n_listed = n_listed;
    headcount->asked_at_ms = now_ms;
    if (n_listed == 1) {
        headcount->stats->sharing_daemons = 1;
        return;
    }
    const struct key_names_groups *groups = server_groups(headcount->server);
    const char *words[] = {"PUBSUB", "NUMSUB", groups->channels[KEY_NAMES_DATABASE_GROUP],
                           groups->channels[KEY_NAMES_PREFIX_GROUP], NULL};
    (void)link_probe(endpoint->link, words, headcount_on_counted, headcount);
}

void headcount_on_link(struct headcount *headcount, uint32_t route_id)
{
    if (route_id == server_endpoint(headcount->server, HEADCOUNT_SLOT)->id) {
        headcount_forget(headcount);
    }
}
