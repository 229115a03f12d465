/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of a client in another language, and does what their output asks for.
 */

#include "tests/lib/real/guest.h"

#include "tests/lib/fixtures/scene.h"
#include "tests/lib/real/command.h"
#include "tests/lib/skip.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define GUEST_ASKS "stage: "
#define GUEST_PASS "pass "
#define GUEST_SKIP "skip "

enum { GUEST_STRIDE_MS = 2000 };

static char guest_lack[256]; /* the reason for a skip; empty if there was none */

/* The clock runs, as the client's does. So the timeout must allow for a slow machine. */
void guest_open_with_clock(void)
{
    scene_open_with_clock(scene_open, "timeout = 1m\n");
}

void guest_pass_ms(int64_t ms)
{
    for (; ms > 0; ms -= GUEST_STRIDE_MS) {
        scene_pass_ms(ms < GUEST_STRIDE_MS ? ms : GUEST_STRIDE_MS);
    }
}

/* A guest can ask for a fault while its other threads work. */
static void guest_serve(const char *wish)
{
    if (strcmp(wish, "kill") == 0 || strcmp(wish, "end") == 0) {
        rlockd_signal_busy(scene.rlockd, wish[0] == 'k' ? SIGKILL : SIGTERM);
        ck_assert_int_eq(rlockd_wait(scene.rlockd), wish[0] == 'k' ? 128 + SIGKILL : 0);
    } else if (strcmp(wish, "start") == 0) {
        rlockd_spawn(scene.rlockd, NULL);
        ck_assert(rlockd_await_ready(scene.rlockd));
        struct client *client = client_open(scene.rlockd->socket_path);
        AWAIT(client_stat(client, "redis_up") == 1); /* before that, `inspect` may fail */
        client_close(client);
    } else if (strcmp(wish, "pause") == 0) {
        rlockd_signal_busy(scene.rlockd, SIGSTOP);
    } else if (strcmp(wish, "continue") == 0) {
        rlockd_signal_busy(scene.rlockd, SIGCONT);
    } else if (strcmp(wish, "pause Redis") == 0) {
        scene_stop_redis();
    } else if (strcmp(wish, "continue Redis") == 0) {
        scene_continue_redis();
    } else if (strncmp(wish, GUEST_PASS, strlen(GUEST_PASS)) == 0) {
        guest_pass_ms(strtoll(wish + strlen(GUEST_PASS), NULL, 10));
    } else if (strncmp(wish, GUEST_SKIP, strlen(GUEST_SKIP)) == 0) {
        (void)snprintf(guest_lack, sizeof(guest_lack), "%s", wish + strlen(GUEST_SKIP));
    } else {
        ck_abort_msg("the stage cannot %s", wish);
    }
}

/* times the usual one, because these are many tests with little output */
enum { GUEST_PATIENCE = 5 };

static struct command *guest;
static volatile sig_atomic_t guest_hangs;

/* Ends tests that hang, so that their output is shown; Python then prints where they were. */
static void guest_give_up(int signo)
{
    (void)signo;
    guest_hangs = true;
    (void)kill(guest->pid, SIGABRT);
}

/* Runs the tests to their end. Returns the rest of their output, to be freed. */
static char *guest_listen(void)
{
    char *said = NULL;
    size_t len = 0;
    FILE *file = open_memstream(&said, &len);
    const char *line;
    ck_assert_ptr_nonnull(file);
    signal(SIGALRM, guest_give_up);
    alarm((unsigned)guest->silence_ms_max / 1000);
    while ((line = command_line(guest)) != NULL) {
        alarm((unsigned)guest->silence_ms_max / 1000);
        if (strncmp(line, GUEST_ASKS, strlen(GUEST_ASKS)) == 0) {
            guest_serve(line + strlen(GUEST_ASKS));
            command_type(guest, "done\n");
        } else {
            fprintf(file, "%s\n", line);
        }
    }
    alarm(0);
    fclose(file);
    return said;
}

/* Recognizes the reports of Python's unittest, of node:test and of `go test -v`. */
static bool guest_has_skipped(const char *said)
{
    return strstr(said, "(skipped=") != NULL || strstr(said, "# SKIP") != NULL ||
           strstr(said, "--- SKIP") != NULL;
}

void guest_run(const char *const *argv)
{
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    setenv("REDIS_SOCKET", redis_server_socket(scene.redis), 1);
    guest = command_start(argv);
    guest->silence_ms_max = GUEST_PATIENCE * AWAIT_MS_MAX;
    char *said = guest_listen();
    int status = guest_hangs ? -1 : command_wait(guest);
    bool has_hidden_skip = guest_lack[0] == '\0' && guest_has_skipped(said);
    if (status != 0 || has_hidden_skip) {
        fputs(said, stderr);
    }
    free(said);
    ck_assert_msg(status == 0, "%s: status %d, see above", argv[0], status);
    ck_assert_msg(!has_hidden_skip, "a test was skipped without the request of guest.h");

    struct client *witness = scene_client(); /* the scene's own connection may have been cut */
    AWAIT(client_stat(witness, "leases_held") == 0 && client_stat(witness, "claims_waiting") == 0);
    if (guest_lack[0] != '\0') {
        scene_close(); /* checks the daemon's exit status, which a skip would leave out */
        skip_for_lack_of(guest_lack);
    }
}
