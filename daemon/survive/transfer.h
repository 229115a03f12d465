/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * All clients as bytes, and back, for a program that replaces this one in the same process.
 *
 * The new program has the same descriptors, so clients notice nothing. The transfer includes lines
 * that have come in part, replies that were not read yet, batches, requests under way with their
 * ids, and sessions.
 *
 * Clients must be quiet first: no more lines are read (transfer_pause), and the only requests left
 * are those that wait for something else than Redis (transfer_is_ready).
 */

#include "daemon/base/record.h"
#include "daemon/clients/session/session.h"

struct client_context;

void transfer_pause(struct session_set *sessions, bool is_held);
bool transfer_is_ready(const struct session_set *sessions);

void transfer_write(const struct client_context *context, struct buf *out);
/* Reads into new sessions, before anybody can connect. Invalid input sets in->is_bad, and then the
 * process can only end. */
void transfer_read(struct client_context *context, struct record_input *in);

/* Replies to the clients that asked for the replacement: `is_done` if this is the new program. */
void transfer_answer(struct session_set *sessions, bool is_done);

/* Reads the number of a descriptor that this program has inherited; -1: there is none. */
int transfer_read_fd(struct record_input *in);
/* Whether the descriptors of all connections stay open when another program is executed. */
void transfer_keep_fds(const struct session_set *sessions, bool are_kept);
