/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Orders the calls of a batch, and collects their replies.
 *
 * A lane exists only while it has calls. This file posts and prints nothing.
 */

#include "daemon/clients/session/batch.h"

#include "daemon/base/alloc.h"
#include "daemon/clients/session/request.h"

#include <string.h>

static size_t batch_parked_len(const struct event *event)
{
    size_t note_len;
    struct event copy = *event;
    (void)event_note(&copy, &note_len);
    return sizeof(struct parked) + event->from.key_len + note_len;
}

static void *batch_alloc(struct user *user, size_t len)
{
    user_charge_anyway(user, len);
    return alloc_bytes(len);
}

struct batch *batch_new(struct user *user, bool is_serial)
{
    struct batch *batch = batch_alloc(user, sizeof(*batch));
    *batch = (struct batch){.user = user, .is_serial = is_serial};
    batch->is_open = true;
    buf_init(&batch->out);
    return batch;
}

static struct lane *batch_find_lane(const struct batch *batch, const char *key, size_t key_len)
{
    struct lane *lane = batch->lanes;
    if (!batch->is_serial) {
        HASH_FIND(hh, batch->lanes, key, key_len, lane);
    }
    return lane;
}

static struct lane *batch_add_lane(struct batch *batch, const char *key, size_t key_len)
{
    struct lane *lane = batch_alloc(batch->user, sizeof(*lane) + key_len);
    *lane = (struct lane){.batch = batch, .key_len = key_len};
    memcpy(lane->key, key, key_len);
    HASH_ADD_KEYPTR(hh, batch->lanes, lane->key, key_len, lane);
    return lane;
}

void batch_free_parked(struct batch *batch, struct parked *parked)
{
    user_discharge(batch->user, batch_parked_len(&parked->event));
    free(parked);
}

static void batch_free_lane(struct lane *lane)
{
    while (lane->waiting != NULL) {
        struct parked *parked = lane->waiting;
        DL_DELETE(lane->waiting, parked);
        batch_free_parked(lane->batch, parked);
    }
    HASH_DEL(lane->batch->lanes, lane);
    user_discharge(lane->batch->user, sizeof(*lane) + lane->key_len);
    free(lane);
}

void batch_free(struct batch *batch)
{
    struct lane *lane, *next;
    HASH_ITER (hh, batch->lanes, lane, next) {
        batch_free_lane(lane);
    }
    buf_deinit(&batch->out);
    user_discharge(batch->user, sizeof(*batch));
    free(batch);
}

bool batch_is_busy(const struct batch *batch, const char *key, size_t key_len)
{
    return batch_find_lane(batch, key, key_len) != NULL;
}

/* Copies an event with its texts. */
static struct parked *batch_new_parked(const struct lane *lane, const struct event *event)
{
    size_t key_len = event->from.key_len, note_len;
    struct parked *parked = batch_alloc(lane->batch->user, batch_parked_len(event));
    *parked = (struct parked){.event = *event};
    memcpy(parked->bytes, event->from.key, key_len);
    parked->event.from.key = parked->bytes;
    const char **note = event_note(&parked->event, &note_len);
    if (note != NULL && *note != NULL) {
        *note = memcpy(parked->bytes + key_len, *note, note_len);
    }
    return parked;
}

bool batch_begin(struct batch *batch, struct request *request, const struct event *event)
{
    const struct ev_request *from = &event->from;
    struct lane *lane = batch_find_lane(batch, from->key, from->key_len);
    if (lane == NULL) {
        if (request != NULL) {
            request->lane = batch_add_lane(batch, from->key, from->key_len);
        }
        return true;
    }
    if (request != NULL && request->lane == lane && request->parked == NULL) {
        return true; /* another event of the same call has begun */
    }
    struct parked *parked = batch_new_parked(lane, event);
    DL_APPEND(lane->waiting, parked);
    parked->request = request;
    if (request != NULL) {
        request->lane = lane;
        request->parked = parked;
    }
    return false;
}

struct parked *batch_next(struct lane *lane, bool *ret_is_last)
{
    struct parked *parked = lane->waiting;
    if (parked == NULL) {
        batch_free_lane(lane);
        return NULL;
    }
    DL_DELETE(lane->waiting, parked);
    *ret_is_last = parked->request != NULL &&
                   (lane->waiting == NULL || lane->waiting->request != parked->request);
    if (parked->request != NULL) {
        parked->request->parked = NULL;
    }
    return parked;
}

void batch_withdraw(struct request *request)
{
    struct parked *parked = request->parked;
    DL_DELETE(request->lane->waiting, parked);
    batch_free_parked(request->lane->batch, parked);
    request->parked = NULL;
    request->lane = NULL;
}
