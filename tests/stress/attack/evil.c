/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Has the list of all attacks, and those that only send requests. The others are in deeds.c.
 */

#include "tests/stress/attack/evil.h"

#include "tests/stress/attack/deeds.h"
#include "tests/stress/attack/flood.h"
#include "tests/stress/attack/wire.h"

#include <string.h>
#include <sys/socket.h>

enum {
    EVIL_KEYS = 10000, /* the number of locks that a connection may hold or wait for */
    EVIL_CONNECTIONS = 1900,
    EVIL_NOTE_LEN = 256,
    EVIL_LINE_LEN = 65000,
    EVIL_INSPECTS = 22, /* their replies just fit into limits.output_buffer */
};

/* --- many requests ---------------------------------------------------------------------------- */

static void run_nothing(const char *socket_path)
{
    (void)socket_path;
}

static void say_nothing(struct speech *speech, int n)
{
    (void)speech, (void)n;
}

static void say_pings(struct speech *speech, int n)
{
    (void)n;
    for (int i = 0; i < EVIL_KEYS; i++) {
        speech_ask(speech, "ping", " ");
    }
}

static void run_pings(const char *socket_path)
{
    flood(socket_path, 8, 1, FLOOD_AGAIN, say_pings);
}

/* Locks keys that nobody else wants. `more` has further members. */
static void say_locks(struct speech *speech, int n, const char *more)
{
    for (int i = 0; i < EVIL_KEYS; i++) {
        speech_ask(speech, "lock", "\"key\":\"evil-%d-%d\"%s", n, i, more);
    }
}

static void say_burst(struct speech *speech, int n)
{
    say_locks(speech, n, "");
}

static void say_bursts(struct speech *speech, int n)
{
    say_burst(speech, n);
    for (int i = 0; i < EVIL_KEYS; i++) {
        speech_ask(speech, "unlock", "\"key\":\"evil-%d-%d\"", n, i);
    }
}

static void run_bursts(const char *socket_path)
{
    flood(socket_path, 10, 10, FLOOD_AGAIN, say_bursts);
}

static void run_burst(const char *socket_path)
{
    flood(socket_path, 10, 10, FLOOD_ONCE, say_burst);
}

static void say_empty_objects(struct speech *speech, int n)
{
    (void)n;
    speech_add(speech, "{\"a\":[{}");
    for (int i = 1; i < 21000; i++) {
        speech_add(speech, ",{}");
    }
    speech_add(speech, "]}\n");
}

static void run_empty_objects(const char *socket_path)
{
    flood(socket_path, 16, 1, FLOOD_AGAIN, say_empty_objects);
}

static void say_short_waits(struct speech *speech, int n)
{
    (void)n; /* all want the same keys */
    say_locks(speech, 0, ",\"wait_ms\":1");
}

static void run_short_waits(const char *socket_path)
{
    flood(socket_path, 20, 1, FLOOD_AGAIN, say_short_waits);
}

static void say_short_holds(struct speech *speech, int n)
{
    say_locks(speech, n, ",\"max_hold_ms\":1");
}

static void run_short_holds(const char *socket_path)
{
    flood(socket_path, 20, 20, FLOOD_AGAIN, say_short_holds);
}

static void say_short_ttls(struct speech *speech, int n)
{
    say_locks(speech, n, ",\"ttl_ms\":100");
}

static void run_short_ttls(const char *socket_path)
{
    flood(socket_path, 10, 10, FLOOD_ONCE, say_short_ttls);
}

static void say_cycles(struct speech *speech, int n)
{
    for (int i = 0; i < 100; i++) {
        speech_ask(speech, "lock", "\"key\":\"evil-%d\"", n);
        speech_ask(speech, "unlock", "\"key\":\"evil-%d\"", n);
    }
}

static void run_cycles(const char *socket_path)
{
    flood(socket_path, 200, 200, FLOOD_AGAIN, say_cycles);
}

static void say_lists(struct speech *speech, int n)
{
    char after[512];
    memset(after, 'a', sizeof(after));
    (void)n;
    for (int i = 0; i < EVIL_KEYS + 900; i++) {
        speech_ask(speech, "list", "\"after\":\"%.*s\"", (int)sizeof(after), after);
    }
}

static void run_lists(const char *socket_path)
{
    flood(socket_path, 100, 1, FLOOD_ONCE, say_lists);
}

/* A short request about very many keys. */
static void say_searches(struct speech *speech, int n)
{
    say_burst(speech, n);
    for (int i = 0; i < EVIL_KEYS; i++) {
        speech_ask(speech, "list", "\"prefix\":\"none\"");
    }
}

static void run_searches(const char *socket_path)
{
    flood(socket_path, 10, 10, FLOOD_ONCE, say_searches);
}

static void say_one_lock(struct speech *speech, int n)
{
    (void)n;
    speech_ask(speech, "lock", "\"key\":\"evil\",\"wait_ms\":null");
}

static void run_waiters(const char *socket_path)
{
    flood(socket_path, EVIL_CONNECTIONS, 1, FLOOD_ONCE, say_one_lock);
}

/* As many detached locks as allowed; and tokens that other users may have. */
static void say_detached(struct speech *speech, int n)
{
    for (int i = 0; i < EVIL_KEYS; i++) {
        speech_ask(speech, "lock",
                   "\"key\":\"evil\",\"mode\":\"shared\",\"detached\":true,\"max_hold_ms\":1000");
        speech_ask(speech, "unlock",
                   "\"key\":\"evil\",\"token\":\"%032d.01234567-89ab-cdef-0123-456789abcdef\"", n);
    }
}

static void run_detached(const char *socket_path)
{
    flood(socket_path, 10, 1, FLOOD_AGAIN, say_detached);
}

static void run_idle(const char *socket_path)
{
    flood(socket_path, EVIL_CONNECTIONS, 1, FLOOD_ONCE, say_nothing);
}

static void say_half_line(struct speech *speech, int n)
{
    (void)n;
    speech_fill(speech, ' ', EVIL_LINE_LEN);
}

static void run_half_lines(const char *socket_path)
{
    flood(socket_path, EVIL_CONNECTIONS, 1, FLOOD_ONCE, say_half_line);
}

static void say_storm(struct speech *speech, int n)
{
    (void)n;
    speech_ask(speech, "lock", "\"key\":\"evil\"");
    for (int i = 0; i < EVIL_KEYS; i++) {
        speech_ask(speech, "refresh", "\"key\":\"evil\"");
        speech_ask(speech, "cancel", "\"id\":1");
        speech_ask(speech, "unlock", "\"key\":\"evil-%d\"", i);
    }
    speech_ask(speech, "unlock", "\"key\":\"evil\"");
}

static void run_storm(const char *socket_path)
{
    flood(socket_path, 1, 1, FLOOD_AGAIN, say_storm);
}

static void say_impatience(struct speech *speech, int n)
{
    say_locks(speech, n,
              ",\"attempt_timeout_ms\":1,\"retry\":{\"interval_ms\":1},\"wait_ms\":null");
}

static void run_impatience(const char *socket_path)
{
    flood(socket_path, 3, 3, FLOOD_ONCE, say_impatience);
}

static void say_elsewhere(struct speech *speech, int n)
{
    for (int i = 0; i < EVIL_KEYS; i++) {
        speech_ask(speech, "lock",
                   "\"key\":\"elsewhere-%d\",\"retry\":{\"interval_ms\":1},\"wait_ms\":null",
                   n * EVIL_KEYS + i);
    }
}

static void run_elsewhere(const char *socket_path)
{
    flood(socket_path, 6, 6, FLOOD_ONCE, say_elsewhere);
}

/* --- long replies ----------------------------------------------------------------------------- */

/* A hundred clients wait for one key, each with a note of characters that need six bytes in
 * JSON. */
static void say_note(struct speech *speech, int n)
{
    speech_add(speech,
               "{\"jsonrpc\":\"2.0\",\"id\":%d,\"method\":\"lock\",\"params\":{"
               "\"key\":\"evil\",\"wait_ms\":null,\"note\":\"",
               n);
    for (int i = 0; i < EVIL_NOTE_LEN; i++) {
        speech_add(speech, "\\u0001");
    }
    speech_add(speech, "\"}}\n");
}

/* These come first, and stay. */
static void evil_wait_with_notes(const char *socket_path)
{
    static struct wire holder;
    wire_open(&holder, socket_path);
    wire_say(&holder, "lock", 1, "\"key\":\"evil-held\"");
    for (int i = 0; i <= 100; i++) {
        static struct wire wire;
        struct speech speech = {0};
        say_note(&speech, i);
        wire_open(&wire, socket_path);
        (void)!send(wire.fd, speech.text, speech.len, MSG_NOSIGNAL);
        if (i == 0) {
            (void)wire_is_answered(&wire);
        }
    }
}

static void say_inspects(struct speech *speech, int n)
{
    (void)n;
    for (int i = 0; i < EVIL_INSPECTS; i++) {
        speech_ask(speech, "inspect", "\"key\":\"evil\"");
    }
}

static void run_inspects(const char *socket_path)
{
    evil_wait_with_notes(socket_path);
    flood(socket_path, 300, 1, FLOOD_ONCE | FLOOD_DEAF, say_inspects);
}

/* The daemon keeps the replies of a batch until its last call has one. */
static void say_batch(struct speech *speech, int n)
{
    (void)n;
    speech_add(speech, "[{\"jsonrpc\":\"2.0\",\"id\":0,\"method\":\"lock\",\"params\":"
                       "{\"key\":\"evil-held\",\"wait_ms\":null}}");
    for (int i = 0; i < EVIL_INSPECTS / 2; i++) {
        speech_add(speech,
                   ",{\"jsonrpc\":\"2.0\",\"id\":\"%d\",\"method\":\"inspect\",\"params\":"
                   "{\"key\":\"evil\"}}",
                   i);
    }
    speech_add(speech, "]\n");
    for (int i = 0; i < EVIL_INSPECTS / 2; i++) {
        speech_ask(speech, "inspect", "\"key\":\"evil\"");
    }
}

static void run_batches(const char *socket_path)
{
    evil_wait_with_notes(socket_path);
    flood(socket_path, 100, 1, FLOOD_ONCE | FLOOD_DEAF, say_batch);
}

/* --- the list --------------------------------------------------------------------------------- */

const struct attack attacks[] = {
    {.name = "nothing", .what = "nothing, for comparison", .run = run_nothing},
    {.name = "idle", .what = "1,900 connections say nothing", .run = run_idle},
    {.name = "pings", .what = "8 connections send pings without a pause", .run = run_pings},
    {.name = "connects", .what = "2 processes connect and close in a loop", .run = run_connects},
    {.name = "bursts",
     .what = "10 connections lock and unlock 10,000 keys each, in one go, again and again",
     .run = run_bursts},
    {.name = "burst", .what = "the same locks, once, and then idle", .run = run_burst},
    {.name = "inspects",
     .what = "300 connections inspect a key that 100 wait for with long notes, and do not read",
     .run = run_inspects},
    {.name = "batches",
     .what = "100 connections with a batch that waits for ever, and much that is not read",
     .run = run_batches},
    {.name = "maps",
     .what = "a process is asked for its name while the kernel is busy with its memory",
     .run = run_maps},
    {.name = "objects",
     .what = "16 connections send lines of 21,000 empty objects",
     .run = run_empty_objects},
    {.name = "waits",
     .what = "20 connections lock the same 10,000 keys with wait_ms 1",
     .run = run_short_waits},
    {.name = "holds",
     .what = "20 connections lock 10,000 keys each with max_hold_ms 1",
     .run = run_short_holds},
    {.name = "ttls",
     .what = "10 connections hold 10,000 keys each with a ttl of 100 ms",
     .run = run_short_ttls},
    {.name = "cycles",
     .what = "200 connections with lock and unlock in pipelines",
     .run = run_cycles},
    {.name = "lists",
     .what = "100 connections ask 10,900 times for a list, each with a long `after`",
     .run = run_lists},
    {.name = "waiters", .what = "1,900 connections wait for one key", .run = run_waiters},
    {.name = "detached",
     .what = "10 connections take detached locks of one key, and give back those of other hosts",
     .run = run_detached},
    {.name = "deaths",
     .what = "20 processes die with 1,000 locks each, again and again",
     .run = run_deaths},
    {.name = "storm",
     .what = "one connection refreshes, cancels and unlocks without a pause",
     .run = run_storm},
    {.name = "impatience",
     .what = "30,000 keys with attempt_timeout_ms 1 and an interval of 1 ms",
     .run = run_impatience},
    {.name = "elsewhere",
     .what = "60,000 keys that another host holds, with an interval of 1 ms",
     .run = run_elsewhere,
     .n_elsewhere = 6 * EVIL_KEYS},
    {.name = "files",
     .what = "1,900 connections where the daemon may have 1,024 descriptors",
     .run = run_idle,
     .n_files = 1024},
    {.name = "descriptors",
     .what = "sends descriptors that take long to close",
     .run = run_descriptors},
    {.name = "halves",
     .what = "1,900 connections with a line of 65,000 bytes that does not end",
     .run = run_half_lines},
    {.name = "searches",
     .what = "10 connections with 10,000 locks each ask for lists of a prefix that none has",
     .run = run_searches},
    {.name = NULL},
};
