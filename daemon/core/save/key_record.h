/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes one key of a broker as bytes, and reads it back in the program that replaces this one.
 * Nothing of the key is lost. The journal (journal_record.h) uses the same formats for a single
 * lease and a single claim.
 */

#include "daemon/base/buf.h"
#include "daemon/base/record.h"
#include "daemon/core/state/state.h"

void key_record_write(const struct key *key, struct buf *out);
/* The sessions of the key's claims must have been read. */
void key_record_read(struct broker *broker, struct record_input *in);

/* A lease as it is saved. Only the members that key_record.c lists have a value after reading, and
 * no pointer is valid. */
struct lease_record {
    struct lease lease;
    struct lease_command command; /* kind 0: the lease has none */
    struct lease_release release;
    /* The members that are saved in another form than they have in memory. */
    struct {
        bool may_shorten, is_gap, is_lingering, is_revoked;
        bool has_fences_in_recovery, has_outdated_fences;
        int64_t shortening_ttl_ms, shortening_before_ttl_ms; /* INT64_MAX: LEASE_NOT_SHORTENED */
        int64_t in_turns_since_ms; /* handoff.got_at_ms if handoff.is_in_turns, otherwise -1 */
    } saved;
};

/* The same for a claim. Its state is WAITING, GRANTED or REVOKED. */
struct claim_record {
    uint64_t session_id;
    uint32_t user_id;
    const char *note; /* points into the input */
    size_t note_len;
    int64_t timer_at_ms; /* DEADLINE_NEVER: the claim's timer is not set */
    struct claim claim;
    struct claim_wait wait;
    int32_t job_ttl_ms; /* unused, but part of the format */
};

void key_record_write_lease(const struct lease *lease, struct buf *out);
void key_record_read_lease(struct lease_record *ret, struct record_input *in);
/* Creates the lease, in the place of the key that its state names. Its id must be new, or 0. */
struct lease *key_record_add_lease(struct broker *broker, struct key *key,
                                   const struct lease_record *record);

void key_record_write_claim(const struct claim *claim, struct buf *out);
void key_record_read_claim(struct claim_record *ret, struct record_input *in);
/* Creates the claim, at the end of the key's list that its state names. */
void key_record_add_claim(struct broker *broker, struct key *key,
                          const struct claim_record *record);

/* The terms and the quota of a claim that has not begun, in the format of all claims. */
void key_record_write_asked(const struct ev_claim *asked, struct buf *out);
void key_record_read_asked(struct ev_claim *ret, struct record_input *in);
