/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * The clone is the host behind the last one of the plan, and joins the plan when it is revealed.
 * Decisions arrive in the middle of a daemon's turn, so a task of the world carries them out.
 */

#include "tests/sim/hosts/clone.h"

#include "tests/sim/hosts/client.h"
#include "tests/sim/hosts/held.h"
#include "tests/sim/hosts/host.h"

enum { CLONE_JOINS_MS = 4000 }; /* until a new daemon has its links and its entry on the list */

struct clone {
    struct host *host, *original;
    int64_t cloned_at_us;
    bool was_original_linked;
    struct task decision;
};

/* A visible host that is to reboot. */
struct reboot {
    struct task task;
    struct host *host;
};

static void clone_reveal(struct clone *clone)
{
    struct world *world = clone->host->world;
    world_cancel(world, &clone->decision);
    world_disturb(world, CLONE_JOINS_MS);
    clone->host->is_hidden = false;
    world->clone = NULL;
    world->plan.n_hosts++;
}

static void clone_reboot(void *ctx)
{
    struct clone *clone = ctx;
    host_lose_power(clone->host);
    clone_reveal(clone);
    host_start(clone->host);
}

/* The daemon forgets the original's locks. Their clients do not exist on the clone. */
static void clone_rename(void *ctx)
{
    struct clone *clone = ctx;
    struct host *host = clone->host;
    struct held list[HELD_MAX];
    size_t n_held = held_list(host->broker, list);
    host_post(host, &(struct event){.kind = EV_CLONED});
    for (size_t i = 0; i < n_held; i++) {
        host_post(host,
                  &(struct event){.kind = EV_SESSION_GONE, .gone.session_id = list[i].session_id});
    }
    host_drain(host);
    if (!broker_is_idle(host->broker)) {
        world_judge(host->world, "clones: host %d keeps a lease of its original", host->idx);
    }
    host_rename(host);
    clone_reveal(clone);
    host_connect(host);
}

static void clone_decide(struct clone *clone, void (*carry_out)(void *ctx))
{
    struct world *world = clone->host->world;
    if (!timer_is_set(&clone->decision.timer)) {
        clone->decision = (struct task){.run = carry_out, .ctx = clone};
        world_at(world, &clone->decision, world->now_us);
    }
}

static bool clone_has_listened_since(const struct host *host, int64_t since_us)
{
    const struct subscription *subscription = &host->subscription;
    return host_reaches_master_since_us(host) <= since_us && subscription->is_open &&
           subscription->opened_at_us <= since_us && subscription->deaf_until_us <= since_us &&
           subscription->in_us <= host->world->now_us; /* no message is still delayed */
}

/* Whether no fault has stood between the twins. */
static bool clone_could_reach_original(const struct clone *clone)
{
    enum { SLOW_MS = 100 };
    const struct sim_call *oldest = clone->original->links[0].first;
    bool is_answer_delayed =
        oldest != NULL && host_now_ms(clone->original) - oldest->sent_at_ms > SLOW_MS;
    return clone->was_original_linked && !is_answer_delayed &&
           clone_has_listened_since(clone->original, clone->cloned_at_us) &&
           host_reaches_master_since_us(clone->host) <= clone->cloned_at_us;
}

void clone_on_undetected(struct host *clone)
{
    struct world *world = clone->world;
    if (clone_could_reach_original(world->clone)) {
        world_judge(world, "clones: host %d goes on under the name of host %d", clone->idx,
                    world->clone->original->idx);
    }
    clone_decide(world->clone, clone_reboot);
}

static void clone_reboot_original(void *ctx)
{
    struct host *host = ((struct reboot *)ctx)->host;
    world_disturb(host->world, CLONE_JOINS_MS);
    host_lose_power(host);
    if (!host->is_dead) {
        host_start(host);
    }
}

void clone_on_name_taken(struct host *host)
{
    struct world *world = host->world;
    TRACE(world, "host %d: a twin keeps the name", host->idx);
    if (host->is_hidden) {
        clone_decide(world->clone, clone_rename);
        return;
    }
    if (!host->was_cloned) {
        world_judge(world, "clones: host %d gives up its name, and has no twin", host->idx);
        return;
    }
    /* The original has connected later than its clone, or at the same moment. */
    struct reboot *reboot = world_alloc(world, sizeof(*reboot));
    *reboot = (struct reboot){.task = {.run = clone_reboot_original, .ctx = reboot}, .host = host};
    world_at(world, &reboot->task, world->now_us);
}

void clone_begin(struct host *original)
{
    struct world *world = original->world;
    int idx = world->plan.n_hosts;
    if (idx == HOSTS_MAX || world->clone != NULL || !host_is_running(original)) {
        return;
    }
    struct host *host = &world->hosts[idx];
    TRACE(world, "host %d: is a clone of host %d", idx, original->idx);
    world_disturb(world, CLONE_JOINS_MS);
    world->clone = world_alloc(world, sizeof(*world->clone));
    *world->clone = (struct clone){
        .host = host,
        .original = original,
        .cloned_at_us = world->now_us,
        .was_original_linked = host_is_linked(original),
    };
    original->was_cloned = true;
    for (int i = idx * world->plan.n_clients; i < (idx + 1) * world->plan.n_clients; i++) {
        client_begin(&world->clients[i], world, host, i);
    }
    host_begin_clone(host, original, idx);
}

void clone_end(struct world *world)
{
    if (world->clone != NULL) {
        clone_reboot(world->clone);
    }
}
