/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/query/lookup.h"

#include <stdlib.h>

json_t *lookup_call(struct rlock_client *client, const char *method, const char *key,
                    int timeout_ms)
{
    json_t *params = json_pack("{s:s*}", "key", key);
    char *text = json_dumps(params, JSON_COMPACT), *reply = NULL;
    (void)!rlock_call(client, method, text, timeout_ms, &reply);
    json_t *result = reply != NULL ? json_loads(reply, 0, NULL) : NULL;
    free(reply);
    free(text);
    json_decref(params);
    return result;
}

json_t *lookup_job(struct rlock_client *client, const char *key, int timeout_ms)
{
    json_t *page = lookup_call(client, "jobs", key, timeout_ms);
    json_t *job = json_incref(json_array_get(json_object_get(page, "jobs"), 0));
    json_decref(page);
    return job;
}
