/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: distance LISTEN-PATH TO-PATH MICROSECONDS
 *
 * Puts a server at a distance: accepts connections on a Unix socket, and hands on each piece of
 * data to the other one, in both directions, so many microseconds after it came.
 */

#include <err.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>
#include <utlist.h>

enum {
    DISTANCE_ENDS_MAX = 2 * 4096,
    DISTANCE_EVENTS_MAX = 64,
    DISTANCE_PIECE_MAX = 1 << 16,
    DISTANCE_AWAKE_NS = 80000, /* a sleeping process may wake up so much too late */
};

/* Data on its way. Its length 0: the end of the connection. */
struct piece {
    int64_t due_ns;
    int to; /* an index in `ends` */
    size_t len;
    struct piece *prev, *next;
    char bytes[];
};

/* The first one listens. The others are in pairs: what comes from one goes to the other. */
static int ends[DISTANCE_ENDS_MAX];
static int n_ends;
/* With poll(), each connection would delay the others, and direct programs have many. */
static int epoll_fd;
static struct piece *pieces; /* in the order of their times */

static int64_t distance_now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

static struct sockaddr_un distance_address(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
    return address;
}

static void distance_add_end(int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data.u32 = (uint32_t)n_ends};
    if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        err(1, "epoll_ctl");
    }
    ends[n_ends++] = fd;
}

static void distance_accept(const struct sockaddr_un *to)
{
    int from = accept4(ends[0], NULL, NULL, SOCK_CLOEXEC);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (from < 0 || n_ends + 2 > DISTANCE_ENDS_MAX ||
        connect(fd, (const struct sockaddr *)to, sizeof(*to)) != 0) {
        err(1, "a connection");
    }
    distance_add_end(from);
    distance_add_end(fd);
}

static int distance_other(int end)
{
    return end % 2 == 1 ? end + 1 : end - 1;
}

static void distance_take(int from, int64_t delay_ns)
{
    static char bytes[DISTANCE_PIECE_MAX];
    ssize_t len = recv(ends[from], bytes, sizeof(bytes), MSG_DONTWAIT);
    if (len <= 0) {
        len = 0;
        (void)epoll_ctl(epoll_fd, EPOLL_CTL_DEL, ends[from], NULL); /* it is still written to */
    }
    struct piece *piece = malloc(sizeof(*piece) + (size_t)len);
    *piece = (struct piece){
        .due_ns = distance_now_ns() + delay_ns, .to = distance_other(from), .len = (size_t)len};
    memcpy(piece->bytes, bytes, (size_t)len);
    DL_APPEND(pieces, piece);
}

static void distance_deliver(struct piece *piece)
{
    int fd = ends[piece->to];
    if (piece->len == 0) {
        (void)shutdown(fd, SHUT_WR);
    }
    for (size_t done = 0; done < piece->len;) {
        ssize_t len = send(fd, piece->bytes + done, piece->len - done, MSG_NOSIGNAL);
        if (len < 0) {
            break;
        }
        done += (size_t)len;
    }
    DL_DELETE(pieces, piece);
    free(piece);
}

/* Waits for data, or until shortly before the next piece is due. From then on the loop spins. */
static void distance_wait(void)
{
    int64_t left_ns = pieces != NULL ? pieces->due_ns - DISTANCE_AWAKE_NS - distance_now_ns() : 0;
    struct timespec left = {.tv_sec = left_ns / 1000000000, .tv_nsec = left_ns % 1000000000};
    struct pollfd any_end = {.fd = epoll_fd, .events = POLLIN};
    if ((pieces == NULL || left_ns > 0) &&
        ppoll(&any_end, 1, pieces != NULL ? &left : NULL, NULL) < 0) {
        err(1, "ppoll");
    }
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        errx(64, "usage: distance LISTEN-PATH TO-PATH MICROSECONDS");
    }
    struct sockaddr_un at = distance_address(argv[1]), to = distance_address(argv[2]);
    int64_t delay_ns = atoll(argv[3]) * 1000;
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    distance_add_end(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
    if (bind(ends[0], (struct sockaddr *)&at, sizeof(at)) != 0 || listen(ends[0], 4096) != 0) {
        err(1, "%s", argv[1]);
    }
    (void)prctl(PR_SET_TIMERSLACK, 1); /* else a wait takes 50 µs longer */
    for (;;) {
        distance_wait();
        while (pieces != NULL && pieces->due_ns <= distance_now_ns()) {
            distance_deliver(pieces);
        }
        struct epoll_event events[DISTANCE_EVENTS_MAX];
        int n = epoll_wait(epoll_fd, events, DISTANCE_EVENTS_MAX, 0);
        for (int i = 0; i < n; i++) {
            if (events[i].data.u32 == 0) {
                distance_accept(&to);
            } else {
                distance_take((int)events[i].data.u32, delay_ns);
            }
        }
    }
}
