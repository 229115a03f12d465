/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Reserves ports. It does not need Check, so that programs beside the test runner can use it.
 */

#include "tests/lib/port.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PORT_MAX = 65535 };

/* Binds a socket to `port`, 0: to a free one. Returns the port, or 0 if it is taken. The socket
 * stays open unless it is taken. */
static int port_bind(int port, int *ret_fd)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof(address);
    int yes = 1;
    *ret_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    /* With SO_REUSEADDR set, bind() would accept a port that another test has reserved. */
    if (bind(*ret_fd, (struct sockaddr *)&address, len) == 0 &&
        setsockopt(*ret_fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes)) == 0 &&
        getsockname(*ret_fd, (struct sockaddr *)&address, &len) == 0) {
        return ntohs(address.sin_port);
    }
    if (errno != EADDRINUSE || port == 0) {
        perror("no port can be reserved");
        abort();
    }
    close(*ret_fd);
    return 0;
}

int port_reserve(void)
{
    int fd;
    return port_bind(0, &fd);
}

int port_reserve_with(int distance)
{
    for (;;) {
        int fd, second_fd;
        int port = port_bind(0, &fd);
        if (port + distance <= PORT_MAX && port_bind(port + distance, &second_fd) != 0) {
            return port;
        }
        close(fd);
    }
}
