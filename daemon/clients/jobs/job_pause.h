/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Carries out `pause_job`. A pause is a member of the job's record, so it belongs to no host or
 * process, and job_gate.h refuses every start while it lasts.
 *
 *     ask the daemons' versions --> read the record --> change it --> tell the daemons --> reply
 *
 * A daemon of 0.8.0 would ignore and erase a pause, so none begins while Redis lists such a daemon.
 * The record is read first, so that the change gets a higher version than all before it.
 * All daemons then read it, so that the change outlives this host's reboot and a data loss.
 */

struct client_context;
struct request;
struct rpc_call;

/* Begins when the request's turn has come. */
void job_pause_begin(struct request *request);
/* Another daemon has changed the pause of a job, and asks this one to read the record. */
void job_pause_take_question(struct client_context *context, const struct rpc_call *call);

/* Marks the instance of a new daemon as one that obeys pauses. So a host that has just died, and
 * cannot be asked, does not prevent a pause. */
void job_pause_mark_instance(unsigned char uuid[static 16]);
