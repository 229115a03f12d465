/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Writes to standard output or standard error without ever blocking the caller.
 *
 * A write can block for any length of time: a pipe is full, an ssh session stalls, or the user has
 * typed Ctrl-S. A process that supervises a lock must not wait for that. It cannot set O_NONBLOCK,
 * because other processes share the open file. So it queues its texts, and a thread writes them.
 */

#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

enum { OUTLET_TEXT_CAP = 4096 };

/* Initialize `target_fd`, and leave the rest zero. The thread starts with the first text. A child
 * made by fork() begins with an empty queue. */
struct outlet {
    int target_fd;
    pid_t owner;      /* the process whose thread reads the queue; 0: there is no thread */
    int queue_fd;     /* only with an owner */
    pthread_t thread; /* only with an owner */
    int error;        /* the errno of a write that has failed; 0: none is known */
};

/* Queues a text of at most OUTLET_TEXT_CAP bytes. It is dropped if hundreds are already queued. */
void outlet_write(struct outlet *outlet, const char *text, size_t len);

/* Returns a descriptor that becomes readable when all queued texts have been written, after which
 * the caller calls outlet_flush(). -1: nothing is queued. */
int outlet_watch(struct outlet *outlet);

/*
 * Waits for the queued texts only as long as the target accepts data, so that they precede later
 * output. A blocked target costs 20 ms. A file on a disk that hangs seems to accept data, so the
 * wait also ends after `max_ms`, and after a second at the latest.
 *
 * Returns 0, the errno of a failed write, or EAGAIN if texts are still queued.
 */
int outlet_flush(struct outlet *outlet, int64_t max_ms);

/* Waits for the queued texts without a limit. Returns 0, or the errno of a failed write. */
int outlet_drain(struct outlet *outlet);
