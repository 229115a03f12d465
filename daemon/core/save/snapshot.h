/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * All of the core's state as bytes, for a daemon that is replaced while it runs.
 *
 * A snapshot has everything that the broker knows: claims in their order, grants, leases, pending
 * replies, endings, messages from other hosts. It leaves out the settings, which the next daemon
 * reads for itself, and whether Redis can be reached, which it has to find out.
 */

#include "daemon/base/buf.h"
#include "daemon/base/record.h"

struct broker;

/* Appends the snapshot to `out`. Every command to Redis must have been answered before. */
void snapshot_write(const struct broker *broker, struct buf *out);

/* Reads a snapshot into a new broker. If it is damaged, in->is_bad is set, and the broker can only
 * be freed. */
void snapshot_read(struct broker *broker, struct record_input *in);
