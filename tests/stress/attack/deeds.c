/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Attacks that cost the daemon time in the kernel: with processes that come and go, and with locks
 * of the kernel that another process can hold.
 */

#include "tests/stress/attack/deeds.h"

#include "tests/stress/attack/flood.h"
#include "tests/stress/attack/wire.h"

#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#ifndef MADV_POPULATE_READ
#define MADV_POPULATE_READ 22 /* Linux 5.14 */
#endif

/* --- processes -------------------------------------------------------------------------------- */

static pid_t evil_fork(void)
{
    pid_t pid = fork();
    if (pid < 0) {
        attack_fail("fork");
    }
    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    }
    return pid;
}

void run_connects(const char *socket_path)
{
    (void)evil_fork();
    for (;;) {
        close(wire_connect(socket_path));
    }
}

/* Takes so many locks, and exits. */
static _Noreturn void evil_die_with(const char *socket_path, int n, int n_locks)
{
    static struct wire wire;
    struct speech speech = {0};
    for (int i = 0; i < n_locks; i++) {
        speech_ask(&speech, "lock", "\"key\":\"evil-%d-%d\"", n, i);
    }
    wire_open(&wire, socket_path);
    if (evil_fork() == 0) { /* so that the daemon does not wait for this process to read */
        (void)!send(wire.fd, speech.text, speech.len, MSG_NOSIGNAL);
        _exit(0);
    }
    for (int i = 0; i < n_locks; i++) {
        (void)wire_is_answered(&wire);
    }
    _exit(0);
}

static void evil_die_together(const char *socket_path, int n_processes, int n_locks)
{
    for (;;) {
        for (int i = 0; i < n_processes; i++) {
            if (evil_fork() == 0) {
                evil_die_with(socket_path, i, n_locks);
            }
        }
        while (wait(NULL) > 0) {
        }
    }
}

void run_deaths(const char *socket_path)
{
    evil_die_together(socket_path, 20, 1000);
}

/* --- the kernel's locks ----------------------------------------------------------------------- */

/* A change of the memory map waits for all readers, and further readers wait for the change. */
static void *map_a_little(void *arg)
{
    for (;;) {
        void *page = mmap(NULL, 1, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
        (void)munmap(page, 1);
        (void)poll(NULL, 0, 1);
    }
    return arg;
}

static void *map_a_lot(void *arg)
{
    const size_t len = (size_t)32 << 30;
    for (;;) {
        void *pages =
            mmap(NULL, len, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        (void)madvise(pages, len, MADV_NOHUGEPAGE);
        (void)madvise(pages, len, MADV_POPULATE_READ);
        (void)munmap(pages, len);
    }
    return arg;
}

/* Asks for its own locks on a new connection each time, so that the daemon has to read its command
 * again. */
void run_maps(const char *socket_path)
{
    static struct wire wire;
    pthread_t thread;
    if (pthread_create(&thread, NULL, map_a_lot, NULL) != 0 ||
        pthread_create(&thread, NULL, map_a_little, NULL) != 0) {
        attack_fail("thread");
    }
    for (;;) {
        wire_open(&wire, socket_path);
        wire_say(&wire, "lock", 1, "\"key\":\"evil\"");
        (void)wire_is_answered(&wire);
        wire_say(&wire, "list", 2, " ");
        (void)wire_is_answered(&wire);
        close(wire.fd);
    }
}

/* A connection with much unsent data, to a peer that does not read, whose close() waits for
 * that. */
static int evil_make_lingerer(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(address);
    static char bytes[65536];
    int listener = socket(AF_INET, SOCK_STREAM, 0), fd = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, len) != 0 || listen(listener, 1) != 0 ||
        getsockname(listener, (struct sockaddr *)&address, &len) != 0 ||
        connect(fd, (struct sockaddr *)&address, len) != 0) {
        attack_fail("loopback");
    }
    while (send(fd, bytes, sizeof(bytes), MSG_DONTWAIT) > 0) {
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_LINGER, &(struct linger){.l_onoff = 1, .l_linger = 5},
                     sizeof(struct linger));
    return fd;
}

/* Bytes may carry descriptors. A program that reads the bytes and does not want the descriptors has
 * to close them, and waits until that is done. */
static void evil_hand_over(int to_fd, int fd)
{
    union {
        struct cmsghdr header;
        char bytes[CMSG_SPACE(sizeof(int))];
    } control = {.header = {.cmsg_len = CMSG_LEN(sizeof(int)),
                            .cmsg_level = SOL_SOCKET,
                            .cmsg_type = SCM_RIGHTS}};
    struct iovec iov = {.iov_base = "\n", .iov_len = 1};
    struct msghdr message = {.msg_iov = &iov,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    memcpy(CMSG_DATA(&control.header), &fd, sizeof(fd));
    (void)sendmsg(to_fd, &message, MSG_NOSIGNAL);
    close(fd);
}

void run_descriptors(const char *socket_path)
{
    for (int i = 0; i < 3; i++) {
        if (evil_fork() == 0) {
            break;
        }
    }
    for (;;) {
        struct speech speech = {0};
        int fd = evil_make_lingerer(), to_fd = wire_connect(socket_path);
        /* which block the daemon until this process has closed its own */
        for (int i = 0; i < 2000; i++) {
            speech_add(&speech, "{\"jsonrpc\":\"2.0\",\"method\":\"ping\"}\n");
        }
        (void)!send(to_fd, speech.text, speech.len, MSG_NOSIGNAL);
        evil_hand_over(to_fd, fd);
        free(speech.text);
    }
}
