/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Connects to the daemon, and sends and reads lines without a JSON library.
 */

#include "tests/stress/attack/wire.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

_Noreturn void attack_fail(const char *what)
{
    fprintf(stderr, "attack: %s: %s\n", what, strerror(errno));
    exit(2);
}

int wire_connect(const char *socket_path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    strncpy(address.sun_path, socket_path, sizeof(address.sun_path) - 1);
    if (fd >= 0 && connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

void wire_open(struct wire *wire, const char *socket_path)
{
    wire->len = wire->taken = 0;
    wire->fd = wire_connect(socket_path);
    if (wire->fd < 0) {
        attack_fail(socket_path);
    }
}

void wire_say(const struct wire *wire, const char *method, int id, const char *params, ...)
{
    char members[512], line[640];
    va_list args;
    va_start(args, params);
    vsnprintf(members, sizeof(members), params, args);
    va_end(args);
    int len = snprintf(line, sizeof(line),
                       "{\"jsonrpc\":\"2.0\",\"id\":%d,\"method\":\"%s\",\"params\":{%s}}\n", id,
                       method, members);
    (void)!send(wire->fd, line, (size_t)len, MSG_NOSIGNAL); /* if this fails, no reply comes */
}

const char *wire_line(struct wire *wire)
{
    char *end;
    wire->len -= wire->taken;
    memmove(wire->bytes, wire->bytes + wire->taken, wire->len);
    wire->taken = 0;
    while ((end = memchr(wire->bytes, '\n', wire->len)) == NULL) {
        ssize_t len = recv(wire->fd, wire->bytes + wire->len, sizeof(wire->bytes) - wire->len, 0);
        if (len <= 0) {
            return NULL;
        }
        wire->len += (size_t)len;
    }
    *end = '\0';
    wire->taken = (size_t)(end + 1 - wire->bytes);
    return wire->bytes;
}

bool wire_is_answered(struct wire *wire)
{
    const char *line;
    while ((line = wire_line(wire)) != NULL && strstr(line, "\"id\":") == NULL) {
    }
    return line != NULL && strstr(line, "\"result\":") != NULL;
}
