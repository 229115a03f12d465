/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Keeps the link for commands down while its address leads to more than one master, as a load
 * balancer or a host name with several addresses can. Each master would grant every lock.
 *
 * A sample is a short connection that reads the run_id of a master. A check is a number of samples,
 * at least one for each address of the host. It passes unless a sample reaches another master than
 * the link has; a replica or a server that does not answer is no such master.
 *
 *     when                                                  samples
 *     the link reaches another run of Redis than before     10, before the link is up
 *     another master was seen since the last good check     30, before the link is up again
 *
 * An address that moves explains one sighting of another master. If the next check fails too, there
 * are several masters, and held locks are not renewed either.
 *
 * A link that is up stays with its master. If each host followed the address at its own time, a
 * lock would expire at the old master while other hosts still use that master.
 *
 * A Unix socket rarely leads to a balancer, so it is checked only after another master was seen.
 *
 * Samples prove nothing if the balancer keeps each host with one server, or if Redis denies INFO.
 * And if a balancer chooses between two masters at random, one first check in 1,024 passes.
 */

#include <uv.h>

struct address_check;
struct link;
struct link_config;
struct resolve_addresses;

/* `link` and `config` are borrowed. The configuration can change at any time. */
struct address_check *address_check_open(uv_loop_t *loop, struct link *link,
                                         const struct link_config *config);
/* The memory is freed when the loop has closed the handles. Accepts NULL. */
void address_check_close(struct address_check *check);

/* For on_greeted of link.h: returns true if no check is needed, or calls link_end_check() later. */
bool address_check_begin(struct address_check *check, const char *run_id,
                         const struct resolve_addresses *addresses);
/* The link has just come up, and the subscription has reached another master. Accepts NULL. */
void address_check_on_other_master(struct address_check *check);

/* Accepts NULL. */
bool address_check_has_several_masters(const struct address_check *check);
