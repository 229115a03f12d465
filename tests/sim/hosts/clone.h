/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Clones a running host together with its journal, and checks that the clone gives up the name:
 *
 *     original ---> clone, hidden ---> takes a new name ----------------> a host like the others
 *                         |                                                       ^
 *                         '---> a fault hides the original from it ---> reboots --'
 *
 * The oracle cannot tell two daemons with one name apart. So the clone is hidden from the oracle,
 * and has no clients, for as long as it has the original's name. It never uses Redis under that
 * name: if its daemon is about to do so, the world either fails or reboots the clone. The time in
 * which twins both work undetected is an exception to the promise, and is not simulated.
 */

#include "tests/sim/world.h"

/* Does nothing if the world has no room for another host, or the last clone is still hidden. */
void clone_begin(struct host *original);
/* The faults end: a clone that is still hidden reboots. */
void clone_end(struct world *world);

/* The decisions of host_twin.c: the hidden clone has found no twin; a host has found a twin that
 * keeps the name. */
void clone_on_undetected(struct host *clone);
void clone_on_name_taken(struct host *host);
