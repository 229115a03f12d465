/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The table of requests in flight.
 */

#include "proto/client/flight.h"

#include <stdlib.h>
#include <string.h>

struct flight *flight_add(struct flights *flights, const struct flight *model)
{
    struct flight *flight = malloc(sizeof(*flight) + model->len);
    if (flight == NULL) {
        return NULL;
    }
    *flight = *model;
    flight->line = memcpy(flight + 1, model->line, model->len);
    HASH_ADD(hh, flights->all, id, sizeof(flight->id), flight);
    if (flight->hh.tbl == NULL) {
        free(flight);
        return NULL;
    }
    flights->n_confirms += flight->kind == FLIGHT_CONFIRM;
    flight_set_wait(flight, model->wait);
    return flight;
}

struct flight *flight_find(const struct flights *flights, int64_t id)
{
    struct flight *flight;
    HASH_FIND(hh, flights->all, &id, sizeof(id), flight);
    return flight;
}

void flight_remove(struct flights *flights, struct flight *flight)
{
    flight_set_wait(flight, NULL);
    flights->n_confirms -= flight->kind == FLIGHT_CONFIRM;
    HASH_DEL(flights->all, flight);
    free(flight);
}

int64_t flight_longest_ttl_ms(const struct flights *flights)
{
    int64_t ttl_ms = 0;
    for (const struct flight *flight = flights->all; flight != NULL; flight = flight->hh.next) {
        ttl_ms = flight->ttl_ms > ttl_ms ? flight->ttl_ms : ttl_ms;
    }
    return ttl_ms;
}

int64_t flight_longest_lease_ms(const struct flights *flights)
{
    int64_t lease_ms = 0;
    for (const struct flight *flight = flights->all; flight != NULL; flight = flight->hh.next) {
        lease_ms = flight->lease_ms > lease_ms ? flight->lease_ms : lease_ms;
    }
    return lease_ms;
}

int64_t flight_longest_block_ms(const struct flights *flights)
{
    int64_t block_ms = 0;
    for (const struct flight *flight = flights->all; flight != NULL; flight = flight->hh.next) {
        block_ms = flight->block_ms > block_ms ? flight->block_ms : block_ms;
    }
    return block_ms;
}

void flight_set_wait(struct flight *flight, struct flight_wait *wait)
{
    if (flight->wait != NULL) {
        flight->wait->flight = NULL;
    }
    flight->wait = wait;
    if (wait != NULL) {
        wait->flight = flight;
    }
}
