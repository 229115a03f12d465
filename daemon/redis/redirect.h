/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Decides where a command goes that a node of a cluster has refused. The node answers with one of
 * these:
 *
 *     MOVED slot host:port   another master has the slot: the command goes there, and so do those
 *                            that follow
 *     ASK slot host:port     the slot is on its way to another master, and this key is not here any
 *                            more: the command goes there, behind ASKING, and no other one does.
 *                            An attempt fails instead (core/recovery/restore.h)
 *     TRYAGAIN               likewise, but some of the command's keys are here and some are not.
 *                            The lock itself is in one place, so it is renewed and given back
 *                            alone. Nobody can get it until the slot has arrived. Up to Redis 6.2
 *                            a master says ASK as soon as one of the keys has left; TRYAGAIN comes
 *                            from the next one then, and the lock is looked for at the first again
 *     CLUSTERDOWN            nobody has the slot, or too many masters are down
 *
 * A redirect can name a master that is new to this daemon. The command then waits, for at most
 * redis.timeout, until that master is in the slot map and is connected.
 *
 * As long as a key has one route, its commands are executed in the order in which they were sent.
 * When its slot moves, a refused command arrives after others that were sent to the new master at
 * once. That does no harm:
 *
 *     a release         may find another value at the key, or none, and then changes nothing. The
 *                       next attempt, which came before it, found the key taken, and is repeated
 *     a command that    is not sent again after the release of its value (store.c)
 *     takes or keeps
 *     the key
 *     a command that    is refused when the master executes it, as the slot has moved. If a replica
 *     still waits at    has taken over and the old master does not know yet, the write is lost when
 *     the old master    it finds out
 */

struct endpoint;
struct op;
struct redis_answer;
struct server;

/* The route to the master that a redirect names. `place` is the error after "MOVED " or "ASK ".
 * NULL: the text is invalid, or that master is not known yet. */
struct endpoint *redirect_find_target(struct server *server, const struct endpoint *from,
                                      const char *place, bool is_moved);

/* How to go on with the op whose reply is `error`. */
enum redirect {
    REDIRECT_NONE = 1, /* the caller handles the error */
    REDIRECT_RETRY,    /* the op was updated: send it again */
    REDIRECT_WAIT,     /* the op was updated: redirect_resume() decides when it is sent */
    REDIRECT_LATER,    /* the op fails: the target is unusable, or there were too many redirects */
    REDIRECT_SKIP,     /* the op is not sent, and the core decides after a roll call */
};
enum redirect redirect_follow(struct server *server, struct op *op, const char *error);
/* Begins the same wait without a redirect, and returns true, if the op's master is connecting. */
bool redirect_await_connection(const struct server *server, struct op *op);
/* Just after a move of its slot, lets a command go without the queue, so that it offers no key that
 * a holder has yet to restore. */
void redirect_spare_queue(const struct server *server, struct op *op);
/* How to go on with an op that waits. REDIRECT_LATER: its time is over. */
enum redirect redirect_resume(struct server *server, struct op *op);

/* Whether a release must be repeated: it was sent without its queue (is_alone) and did not find our
 * value at the key, so the value may still be in the queue. */
bool redirect_is_half(const struct op *op, const struct redis_answer *answer);
