/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

#include "proto/cli/query/lookup.h"

#include "proto/cli/query/link.h"

json_t *lookup_call(struct rlock_client *client, const char *method, const char *key,
                    int timeout_ms)
{
    json_t *result;
    (void)link_call(client, method, json_pack("{s:s*}", "key", key), timeout_ms, &result);
    return result;
}

json_t *lookup_job(struct rlock_client *client, const char *key, int timeout_ms)
{
    json_t *page = lookup_call(client, "jobs", key, timeout_ms);
    json_t *job = json_incref(json_array_get(json_object_get(page, "jobs"), 0));
    json_decref(page);
    return job;
}
