/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes one key of a broker as bytes, and reads it back in the next run of the daemon.
 *
 * The journal has the part that outlives a crash: the grants of sessions, and the leases in Redis.
 * If the program is replaced while it runs, the record is whole: nothing of the key is lost.
 */

#include "daemon/base/buf.h"
#include "daemon/base/err.h"
#include "daemon/base/record.h"

struct broker;
struct ev_claim;
struct key;

void key_record_write(const struct key *key, bool is_whole, struct buf *out);

/* Reads the journal's part into a broker that has not made its first step. In that step, grants
 * that have run out since are lost, and their sessions are told. Leases without a holder are given
 * back in Redis. Returns 0 or KEY_RECORD_E_BAD. */
enum { KEY_RECORD_E_BAD = 1 };
int key_record_read(struct broker *broker, struct record_input *in) MUST_CHECK;
/* Reads a whole record. The sessions of its claims must be there. */
void key_record_read_whole(struct broker *broker, struct record_input *in);

/* The terms and the quota of a claim that has not begun, in the format of all claims. */
void key_record_write_asked(const struct ev_claim *asked, struct buf *out);
void key_record_read_asked(struct ev_claim *ret, struct record_input *in);
