/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Runs the tests of a client in another language, and does what their output asks for.
 */

#include "tests/lib/guest.h"

#include "tests/lib/command.h"
#include "tests/lib/scene.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define GUEST_ASKS "stage: "

void guest_open(void)
{
    char extra[256], path[SCRATCH_PATH_CAP];
    (void)snprintf(extra, sizeof(extra), "[session]\njournal = %s\n",
                   scratch_path(path, "journal"));
    scene_open(extra);
}

static void guest_serve(const char *wish)
{
    if (strcmp(wish, "kill") == 0 || strcmp(wish, "end") == 0) {
        rlockd_signal(scene.rlockd, wish[0] == 'k' ? SIGKILL : SIGTERM);
        (void)rlockd_wait(scene.rlockd);
    } else if (strcmp(wish, "start") == 0) {
        rlockd_spawn(scene.rlockd, NULL);
        ck_assert(rlockd_await_ready(scene.rlockd));
        struct client *client = client_open(scene.rlockd->socket_path);
        AWAIT(client_stat(client, "redis_up") == 1); /* before that, `inspect` may fail */
        client_close(client);
    } else if (strcmp(wish, "pause") == 0) {
        rlockd_signal(scene.rlockd, SIGSTOP);
    } else if (strcmp(wish, "continue") == 0) {
        rlockd_signal(scene.rlockd, SIGCONT);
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
    command_signal(guest, SIGABRT);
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

void guest_run(const char *const *argv)
{
    setenv("RLOCK_SOCKET", scene.rlockd->socket_path, 1);
    setenv("REDIS_SOCKET", redis_server_socket(scene.redis), 1);
    guest = command_start(argv);
    guest->silence_ms_max = GUEST_PATIENCE * AWAIT_MS_MAX;
    char *said = guest_listen();
    int status = guest_hangs ? -1 : command_wait(guest);
    if (status != 0) {
        fputs(said, stderr);
    }
    free(said);
    ck_assert_msg(status == 0, "%s: status %d, see above", argv[0], status);

    struct client *witness = scene_client(); /* the scene's own connection may have been cut */
    AWAIT(client_stat(witness, "leases_held") == 0 && client_stat(witness, "claims_waiting") == 0);
}
