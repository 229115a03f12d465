/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Plays each outage as a short script. The first step runs at once, and schedules the later steps.
 * Redis loses data only in worlds whose plan is forgetful.
 */

#include "tests/sim/outage.h"

#include "tests/sim/hosts/client.h"
#include "tests/sim/hosts/clone.h"
#include "tests/sim/hosts/host.h"
#include "tests/sim/oracle/oracle.h"
#include "tests/sim/redis/sim_server.h"

#include <inttypes.h>

enum {
    OUTAGE_FIRST_MS_MAX = 15000,
    OUTAGE_EVERY_MS_MAX = 30000,
    OUTAGE_RECONNECT_MS = 4000, /* after an outage, until all links are up again */
    OUTAGE_POLL_MS = 20,
    LIST_MARGIN_MS = 20000, /* a daemon stays on the list for its window and this margin */
    PARTITION_MS_MAX = 15000,
};

/* A later step of an outage. */
struct step {
    struct task task;
    struct outages *outages;
    void (*run)(struct outages *outages, unsigned hosts);
    unsigned hosts; /* a bit for each host that the step is about */
};

/* --- times and hosts -------------------------------------------------------------------------- */

static int64_t outage_draw_ms(struct outages *outages, int64_t low_ms, int64_t high_ms)
{
    return dice_small(&outages->dice, low_ms, high_ms);
}

/* The end of something that begins now, which is the end of the faults at the latest. The instant
 * is odd, like the end of every pause (see sim_server_later()). */
static int64_t outage_end_us(const struct outages *outages, int64_t for_ms)
{
    const struct world *world = outages->world;
    int64_t left_ms = world->plan.run_ms - (world->now_us / 1000);
    if (for_ms > left_ms) {
        for_ms = left_ms;
    }
    return (world->now_us + (for_ms * 1000)) | 1;
}

/* The same for a part of an outage, which disturbs the world until then. */
static int64_t outage_until_us(struct outages *outages, int64_t for_ms)
{
    struct world *world = outages->world;
    int64_t until_us = outage_end_us(outages, for_ms);
    world_disturb(world, ((until_us - world->now_us) / 1000) + OUTAGE_RECONNECT_MS);
    if (outages->until_us < until_us) {
        outages->until_us = until_us;
    }
    return until_us;
}

/* About the window of a daemon that has had the usual leases. */
static int64_t outage_window_ms(const struct outages *outages)
{
    const struct plan *plan = &outages->world->plan;
    int64_t ttl_ms = plan->usual_ttl_ms_max;
    if (ttl_ms > plan->long_ttl_ms) {
        ttl_ms = plan->long_ttl_ms;
    }
    if (ttl_ms < plan->lease_ttl_ms) {
        ttl_ms = plan->lease_ttl_ms;
    }
    return ttl_ms + (ttl_ms / 4) + plan->split_ms;
}

/* An absence after which a daemon is no longer on the list. */
static int64_t outage_draw_long_ms(struct outages *outages)
{
    return outage_window_ms(outages) + LIST_MARGIN_MS + outage_draw_ms(outages, 0, 10000);
}

/* An absence that ends before a recovery gives up on the daemon, or after that. */
static int64_t outage_draw_absence_ms(struct outages *outages)
{
    return outage_draw_ms(outages, 0, outage_window_ms(outages) + 10000);
}

static unsigned outage_living_hosts(const struct outages *outages)
{
    unsigned hosts = 0;
    for (int i = 0; i < outages->world->plan.n_hosts; i++) {
        if (!outages->world->hosts[i].is_dead) {
            hosts |= 1U << i;
        }
    }
    return hosts;
}

static bool outage_includes(unsigned hosts, int host)
{
    return (hosts >> host & 1) != 0;
}

/* Draws one of these hosts; NULL if there is none. */
static struct host *outage_draw_host(struct outages *outages, unsigned hosts)
{
    while (hosts != 0) {
        int host = (int)dice_between(&outages->dice, 0, HOSTS_MAX - 1);
        if (outage_includes(hosts, host)) {
            return &outages->world->hosts[host];
        }
    }
    return NULL;
}

static unsigned outage_other_hosts(const struct outages *outages, const struct host *host)
{
    return outage_living_hosts(outages) & ~(1U << host->idx);
}

static void outage_on_step(void *ctx)
{
    const struct step *step = ctx;
    if (!step->outages->world->is_calm) {
        step->run(step->outages, step->hosts);
    }
}

static void outage_schedule(struct outages *outages, int64_t in_ms,
                            void (*run)(struct outages *outages, unsigned hosts), unsigned hosts)
{
    struct world *world = outages->world;
    struct step *step = world_alloc(world, sizeof(*step));
    *step = (struct step){.outages = outages, .run = run, .hosts = hosts};
    step->task = (struct task){.run = outage_on_step, .ctx = step};
    world_at(world, &step->task, (world->now_us + (in_ms * 1000)) & ~INT64_C(1));
}

/* --- steps of several outages ----------------------------------------------------------------- */

static void outage_cut_off(struct outages *outages, unsigned hosts, int64_t for_ms)
{
    for (int i = 0; i < HOSTS_MAX; i++) {
        if (outage_includes(hosts, i)) {
            sim_server_cut_off(outages->world->server, i, outage_until_us(outages, for_ms));
        }
    }
}

/* Restarts Redis, without its data if the plan allows that. The server that comes back might be a
 * replacement that has been running for a day. */
static void outage_restart_redis(struct outages *outages, int64_t down_ms)
{
    struct world *world = outages->world;
    struct sim_server *server = world->server;
    int64_t up_at_us = outage_until_us(outages, down_ms);
    if (up_at_us < server->down_until_us) {
        up_at_us = server->down_until_us;
    }
    if (!plan_is_forgetful(&world->plan)) {
        TRACE(world, "outage: redis restarts with its data");
        sim_server_restart(server, redis_model_data(server->model), up_at_us);
        return;
    }
    TRACE(world, "outage: redis restarts without its data");
    oracle_forgot(world->oracle);
    sim_server_restart(server, NULL, up_at_us);
    if (dice_chance(&outages->dice, 500)) {
        redis_model_identity(server->model)->started_us -= INT64_C(86400000000);
    }
}

/* Redis restarts quickly, and the `late` hosts reconnect some time after the others. */
static void outage_restart_before(struct outages *outages, unsigned late)
{
    outage_restart_redis(outages, outage_draw_ms(outages, 1, 1000));
    outage_cut_off(outages, late, outage_draw_absence_ms(outages));
}

static void outage_maybe_restart_redis(struct outages *outages, int64_t within_ms)
{
    if (dice_chance(&outages->dice, 600)) {
        outage_schedule(outages, outage_draw_ms(outages, 0, within_ms), outage_restart_before, 0);
    }
}

/* The host's leases stay in Redis until they expire. */
static void outage_cut_power(struct outages *outages, struct host *host)
{
    world_disturb(outages->world, OUTAGE_RECONNECT_MS);
    host_lose_power(host);
}

static void outage_reboot(struct outages *outages, struct host *host, int64_t down_ms)
{
    int64_t up_at_us = outage_until_us(outages, down_ms);
    outage_cut_power(outages, host);
    host_restart_in(host, (up_at_us - outages->world->now_us) / 1000);
}

/* --- hosts and Redis go away ------------------------------------------------------------------ */

static void outage_host_dies(struct outages *outages, struct host *host)
{
    if (outage_other_hosts(outages, host) == 0) {
        return;
    }
    outage_cut_power(outages, host);
    host->is_dead = true;
    outage_maybe_restart_redis(outages, outage_draw_long_ms(outages));
}

/* If Redis runs on that host, the new daemon is often the first to reach it. */
static void outage_host_reboots(struct outages *outages, struct host *host)
{
    if (dice_chance(&outages->dice, 500)) {
        int64_t down_ms = outage_draw_ms(outages, 1, 20000);
        outage_reboot(outages, host, down_ms);
        outage_maybe_restart_redis(outages, down_ms * 2);
        return;
    }
    int64_t down_ms = outage_draw_ms(outages, 1, outage_window_ms(outages));
    outage_reboot(outages, host, down_ms);
    outage_restart_redis(outages, down_ms);
    outage_cut_off(outages, outage_other_hosts(outages, host),
                   down_ms + outage_draw_ms(outages, 0, 4000));
}

static void outage_host_away(struct outages *outages, struct host *host)
{
    struct world *world = outages->world;
    int64_t until_us = outage_until_us(outages, outage_draw_long_ms(outages));
    int64_t for_ms = (until_us - world->now_us) / 1000;
    switch (dice_between(&outages->dice, 0, 2)) {
    case 0:
        host_pause(host, for_ms, dice_chance(&outages->dice, 500));
        break;
    case 1:
        host_kill(host, for_ms);
        break;
    default:
        sim_server_cut_off(world->server, host->idx, until_us);
        break;
    }
    outage_maybe_restart_redis(outages, for_ms);
}

/* The daemons reconnect in any order. */
static void outage_redis_away(struct outages *outages)
{
    int64_t down_ms = outage_draw_long_ms(outages);
    outage_restart_redis(outages, down_ms);
    for (int i = 0; i < outages->world->plan.n_hosts; i++) {
        if (dice_chance(&outages->dice, 400)) {
            outage_cut_off(outages, 1U << i, down_ms + outage_draw_absence_ms(outages));
        }
    }
}

/* --- a daemon starts during a recovery -------------------------------------------------------- */

/* Redis restarts again as soon as a client of the new daemon holds a lock. The job takes long. */
static void outage_await_newcomer(struct outages *outages, unsigned newcomer)
{
    struct host *host = outage_draw_host(outages, newcomer);
    if (client_is_any_holding(host)) {
        client_keep_locks(host, outage_end_us(outages, outage_draw_absence_ms(outages)));
        outage_schedule(outages, outage_draw_ms(outages, 0, 300), outage_restart_before, newcomer);
    } else if (!host->is_dead) {
        outage_schedule(outages, OUTAGE_POLL_MS, outage_await_newcomer, newcomer);
    }
}

/* The first recovery takes a whole window, because it waits for the newcomer's former daemon. */
static void outage_second_loss(struct outages *outages, struct host *newcomer)
{
    int64_t down_ms = outage_draw_ms(outages, 1, 1000);
    outage_reboot(outages, newcomer,
                  down_ms + outage_draw_ms(outages, 0, outage_window_ms(outages)));
    outage_restart_redis(outages, down_ms);
    outage_await_newcomer(outages, 1U << newcomer->idx);
}

/* --- the replica ------------------------------------------------------------------------------ */

static void outage_replica_silent(struct outages *outages)
{
    struct world *world = outages->world;
    int64_t for_ms = outage_draw_ms(outages, 1, dice_chance(&outages->dice, 500) ? 2000 : 60000);
    int64_t repl_timeout_ms = dice_between(&outages->dice, 5000, 60000);
    sim_replica_fall_silent(world->server, outage_until_us(outages, for_ms));
    sim_replica_time_out(world->server, world->now_us + (repl_timeout_ms * 1000));
}

static void outage_leave_former(struct outages *outages, unsigned minority)
{
    struct sim_server *server = outages->world->server;
    sim_server_end_former(server);
    outage_cut_off(outages, minority, outage_draw_absence_ms(outages));
}

/* Without Sentinels, the old master stops serving before its replica takes over. With Sentinels, a
 * daemon leaves the old master when no majority has named that master for split_ms. */
static void outage_promote(struct outages *outages, unsigned minority)
{
    struct world *world = outages->world;
    int64_t stay_ms = world->plan.split_ms;
    if (!sim_replica_can_take_over(world->server)) {
        return;
    }
    if (dice_chance(&outages->dice, 500)) {
        stay_ms = dice_between(&outages->dice, 0, stay_ms);
    }
    int64_t until_us = outage_until_us(outages, stay_ms);
    if (until_us - world->now_us < 1000) {
        sim_server_promote(world->server, 0);
        outage_leave_former(outages, minority);
        return;
    }
    sim_server_promote(world->server, minority);
    for (int i = 0; i < HOSTS_MAX; i++) {
        if (outage_includes(minority, i)) {
            sim_server_hinder_path(world->server, i, until_us);
        }
    }
    oracle_unheard(world->oracle, until_us);
    outage_schedule(outages, (until_us - world->now_us) / 1000, outage_leave_former, minority);
}

/* The replica loses the master first. The other hosts of its side do so at once, or only when the
 * replica takes over. */
static void outage_partition(struct outages *outages, struct host *host)
{
    struct world *world = outages->world;
    unsigned others = outage_other_hosts(outages, host);
    unsigned minority = 1U << host->idx;
    int64_t failover_ms =
        dice_between(&outages->dice, 500, PARTITION_MS_MAX - world->plan.split_ms);
    if (!world->server->replica.is_online) {
        return;
    }
    if (dice_chance(&outages->dice, 300)) {
        minority |= others & (unsigned)dice_roll(&outages->dice);
    }
    sim_replica_fall_silent(world->server, outage_until_us(outages, failover_ms + 1));
    if (dice_chance(&outages->dice, 500)) {
        outage_cut_off(outages, others & ~minority, failover_ms);
    }
    /* The replica misses the entry of a new daemon, or a lease that the window does not cover. */
    if (dice_chance(&outages->dice, 200)) {
        outage_reboot(outages, host, outage_draw_ms(outages, 1, failover_ms));
    }
    if (world->plan.ttl_ms_max > world->plan.usual_ttl_ms_max) {
        host->long_jobs_until_us = world->now_us + (failover_ms * 1000);
    }
    outage_schedule(outages, failover_ms, outage_promote, minority);
}

/* --- choosing --------------------------------------------------------------------------------- */

/* Usually a host that holds a lock. */
static struct host *outage_draw_victim(struct outages *outages)
{
    unsigned holders = 0;
    for (int i = 0; i < outages->world->plan.n_hosts; i++) {
        if (client_is_any_holding(&outages->world->hosts[i])) {
            holders |= 1U << i;
        }
    }
    if (holders != 0 && dice_chance(&outages->dice, 700)) {
        return outage_draw_host(outages, holders);
    }
    return outage_draw_host(outages, outage_living_hosts(outages));
}

/* The jobs that are running when an outage begins often outlast it. */
static void outage_prolong_jobs(struct outages *outages)
{
    for (int i = 0; i < outages->world->plan.n_hosts; i++) {
        if (dice_chance(&outages->dice, 400)) {
            int64_t for_ms = dice_between(&outages->dice, 0, outage_draw_long_ms(outages));
            client_keep_locks(&outages->world->hosts[i], outage_end_us(outages, for_ms));
        }
    }
}

static void outage_play(struct outages *outages, enum outage outage)
{
    struct host *host = outage_draw_victim(outages);
    outage_prolong_jobs(outages);
    TRACE(outages->world, "outage: %s", plan_outage_name(outage));
    switch (outage) {
    case OUTAGE_HOST_DIES:
        outage_host_dies(outages, host);
        return;
    case OUTAGE_HOST_REBOOTS:
        outage_host_reboots(outages, host);
        return;
    case OUTAGE_HOST_AWAY:
        outage_host_away(outages, host);
        return;
    case OUTAGE_REDIS_AWAY:
        outage_redis_away(outages);
        return;
    case OUTAGE_SECOND_LOSS:
        outage_second_loss(outages, host);
        return;
    case OUTAGE_REPLICA_SILENT:
        outage_replica_silent(outages);
        return;
    case OUTAGE_PARTITION:
        outage_partition(outages, host);
        return;
    case OUTAGE_CLONE:
        clone_begin(host);
        return;
    case N_OUTAGES:
        return;
    }
}

static void outages_schedule_next(struct outages *outages, int64_t within_ms)
{
    struct world *world = outages->world;
    int64_t in_ms = dice_between(&outages->dice, 1000, within_ms);
    world_at(world, &outages->next, (world->now_us + (in_ms * 1000)) & ~INT64_C(1));
}

static void outages_on_next(void *ctx)
{
    struct outages *outages = ctx;
    struct world *world = outages->world;
    enum outage outage;
    if (world->is_calm) {
        return;
    }
    do {
        outage = (enum outage)dice_between(&outages->dice, 1, N_OUTAGES - 1);
    } while (!plan_has_outage(&world->plan, outage));
    outage_play(outages, outage);
    world->tally.n_faults++;
    outages_schedule_next(outages, OUTAGE_EVERY_MS_MAX);
}

void outages_begin(struct outages *outages, struct world *world)
{
    const struct plan *plan = &world->plan;
    *outages = (struct outages){.world = world, .dice = {plan->seed ^ (UINT64_MAX / 7)}};
    outages->next = (struct task){.run = outages_on_next, .ctx = outages};
    TRACE(world,
          "lease.ttl %" PRId64 ", long above %" PRId64 ", split %" PRId64
          ", %d masters, server variant %d, %s replica, %s journal",
          plan->lease_ttl_ms, plan->long_ttl_ms, plan->split_ms, plan->n_masters,
          (int)plan->variant, plan->has_replica ? "a" : "no", plan->is_durable ? "a" : "no");
    if (plan->outages != 0) {
        outages->plays_alone = dice_chance(&outages->dice, 700);
        outages_schedule_next(outages, OUTAGE_FIRST_MS_MAX);
    }
}

bool outages_forbid_loss(const struct outages *outages)
{
    int64_t recovered_at_us = outages->until_us + (outage_window_ms(outages) * 1000);
    return outages->plays_alone && outages->until_us != 0 &&
           outages->world->now_us < recovered_at_us;
}
