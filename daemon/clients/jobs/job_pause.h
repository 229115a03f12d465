/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Carries out `pause_job`. A pause is a member of the job's record, so it belongs to no host or
 * process, and job_gate.h refuses every start while it lasts.
 *
 *     ask the other daemons --> read the record --> change this host's copy --> job_reply.h
 *
 * A daemon of 0.8.0 would ignore and erase a pause, so none begins while Redis lists such a daemon.
 * The record is read first, so that the change gets a higher version than all before it.
 */

#include <uuid/uuid.h>

struct request;

/* Begins when the request's turn has come. */
void job_pause_begin(struct request *request);

/* Marks the instance of a new daemon as one that obeys pauses. So a host that has just died, and
 * cannot be asked, does not prevent a pause. */
void job_pause_mark_instance(uuid_t instance);
