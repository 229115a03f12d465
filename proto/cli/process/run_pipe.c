/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Messages between the processes of `rlock run`, through sockets, and the descriptor that the
 * keeper passes to the guard.
 */

#include "proto/cli/process/run_pipe.h"

#include "proto/cli/base/packet.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

struct run_pipe_message {
    enum run_pipe_word word;
    int value;
};

void run_pipe_say(const struct run_pipe *pipe, enum run_pipe_word word, int value)
{
    const struct run_pipe_message message = {.word = word, .value = value};
    /* These words can come in any number, so they must leave room for the others. A Unix socket
     * stops being writable long before it is full. */
    bool is_repeated = word == RUN_PIPE_STOPPED || word == RUN_PIPE_TOLD;
    if (is_repeated && poll(&(struct pollfd){.fd = pipe->fd, .events = POLLOUT}, 1, 0) == 0) {
        return;
    }
    (void)!send(pipe->fd, &message, sizeof(message),
                MSG_NOSIGNAL); /* the other side may have ended */
}

void run_pipe_entrust(const struct run_pipe *pipe, int fd)
{
    char byte = 0;
    union {
        struct cmsghdr header;
        char room[CMSG_SPACE(sizeof(int))];
    } control = {.header = {.cmsg_len = CMSG_LEN(sizeof(int)),
                            .cmsg_level = SOL_SOCKET,
                            .cmsg_type = SCM_RIGHTS}};
    struct iovec bytes = {.iov_base = &byte, .iov_len = 1};
    const struct msghdr message = {.msg_iov = &bytes,
                                   .msg_iovlen = 1,
                                   .msg_control = &control,
                                   .msg_controllen = fd >= 0 ? sizeof(control) : 0};
    memcpy(CMSG_DATA(&control.header), &fd, sizeof(fd));
    (void)!sendmsg(pipe->guard_fd, &message, MSG_NOSIGNAL); /* the guard may have been killed */
}

void run_pipe_name_group(const struct run_pipe *pipe, pid_t group)
{
    (void)!send(pipe->guard_fd, &group, sizeof(group), MSG_NOSIGNAL);
}

int run_pipe_hear(const struct run_pipe *pipe, enum run_pipe_word *ret_word, int *ret_value)
{
    struct run_pipe_message message;
    ssize_t len = packet_receive(pipe->fd, &message, sizeof(message), MSG_DONTWAIT);
    if (len != sizeof(message)) {
        return len == 0 ? -1 : 0;
    }
    *ret_word = message.word;
    *ret_value = message.value;
    return 1;
}

void run_pipe_pass(const struct run_pipe *pipe, int signo)
{
    (void)!send(pipe->fd, &signo, sizeof(signo), MSG_NOSIGNAL);
}

void run_pipe_await_gate(const struct run_pipe *pipe)
{
    char byte;
    /* These copies would hide the death of the keeper. */
    close(pipe->fd);
    close(pipe->guard_fd);
    (void)!packet_receive(pipe->gate_fd, &byte, 1, 0);
}

void run_pipe_open_gate(const struct run_pipe *pipe)
{
    (void)shutdown(pipe->gate_fd, SHUT_WR);
}

int run_pipe_take(int keeper_fd, int *held_fd, pid_t *group)
{
    pid_t named; /* or the single byte of run_pipe_entrust() */
    union {
        struct cmsghdr header;
        char room[CMSG_SPACE(sizeof(int))];
    } control;
    struct iovec bytes = {.iov_base = &named, .iov_len = sizeof(named)};
    struct msghdr message = {.msg_iov = &bytes,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof(control)};
    ssize_t len = recvmsg(keeper_fd, &message, MSG_CMSG_CLOEXEC);
    if (len == sizeof(named)) {
        *group = named;
        return 1;
    }
    const struct cmsghdr *header = len == 1 ? CMSG_FIRSTHDR(&message) : NULL;
    if (header == NULL) {
        return len > 0 ? 0 : len < 0 && errno == EINTR ? 1 : -1;
    }
    if (*held_fd >= 0) {
        close(*held_fd);
    }
    memcpy(held_fd, CMSG_DATA(header), sizeof(*held_fd));
    return 1;
}
