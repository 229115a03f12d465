/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Writes the requests of many connections, and sends them as fast as the daemon reads.
 */

#include "tests/stress/attack/flood.h"

#include "tests/stress/attack/wire.h"

#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { SPEECH_LINE_MAX = 4096, FLOOD_SEND_MAX = 65536 };

static void speech_reserve(struct speech *speech, size_t len)
{
    while (speech->cap - speech->len < len) {
        speech->cap = speech->cap == 0 ? 65536 : speech->cap * 2;
        speech->text = realloc(speech->text, speech->cap);
        if (speech->text == NULL) {
            attack_fail("memory");
        }
    }
}

static void speech_add_args(struct speech *speech, const char *format, va_list args)
{
    speech_reserve(speech, SPEECH_LINE_MAX);
    speech->len += (size_t)vsnprintf(speech->text + speech->len, SPEECH_LINE_MAX, format, args);
}

void speech_add(struct speech *speech, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    speech_add_args(speech, format, args);
    va_end(args);
}

void speech_ask(struct speech *speech, const char *method, const char *params, ...)
{
    va_list args;
    speech_add(speech, "{\"jsonrpc\":\"2.0\",\"id\":%d,\"method\":\"%s\",\"params\":{",
               ++speech->n_requests, method);
    va_start(args, params);
    speech_add_args(speech, params, args);
    va_end(args);
    speech_add(speech, "}}\n");
}

void speech_fill(struct speech *speech, char byte, size_t len)
{
    speech_reserve(speech, len);
    memset(speech->text + speech->len, byte, len);
    speech->len += len;
}

struct voice {
    const struct speech *speech;
    size_t said_len;
};

/* Whether it has sent everything, and will not begin again. */
static bool voice_is_silent(const struct voice *voice, int manner)
{
    return voice->said_len == voice->speech->len && (manner & FLOOD_ONCE) != 0;
}

static void voice_speak(struct voice *voice, int fd)
{
    size_t len = voice->speech->len - voice->said_len;
    if (len == 0) {
        voice->said_len = 0;
        return;
    }
    ssize_t sent = send(fd, voice->speech->text + voice->said_len,
                        len < FLOOD_SEND_MAX ? len : FLOOD_SEND_MAX, MSG_NOSIGNAL | MSG_DONTWAIT);
    voice->said_len += sent > 0 ? (size_t)sent : 0;
}

/* Whether the connection is still there. */
static bool voice_listen(int fd, short events)
{
    static char bytes[262144];
    return (events & (POLLHUP | POLLERR)) == 0 &&
           ((events & POLLIN) == 0 || recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT) > 0);
}

static void flood_look(const char *socket_path, int manner, struct pollfd *pollfd,
                       struct voice *voice)
{
    if (pollfd->fd < 0 || pollfd->revents == 0) {
        return;
    }
    if (!voice_listen(pollfd->fd, pollfd->revents)) {
        close(pollfd->fd);
        pollfd->fd = (manner & FLOOD_ONCE) != 0 ? -1 : wire_connect(socket_path);
        voice->said_len = 0;
    } else if ((pollfd->revents & POLLOUT) != 0) {
        voice_speak(voice, pollfd->fd);
    }
}

void flood(const char *socket_path, int n_connections, int n_speeches, int manner,
           void (*write)(struct speech *speech, int n))
{
    struct speech *speeches = calloc((size_t)n_speeches, sizeof(*speeches));
    struct voice *voices = calloc((size_t)n_connections, sizeof(*voices));
    struct pollfd *pollfds = calloc((size_t)n_connections, sizeof(*pollfds));
    for (int i = 0; i < n_speeches; i++) {
        write(&speeches[i], i);
    }
    for (int i = 0; i < n_connections; i++) {
        voices[i].speech = &speeches[i % n_speeches];
        pollfds[i].fd = wire_connect(socket_path);
    }
    for (;;) {
        for (int i = 0; i < n_connections; i++) {
            pollfds[i].events = (short)(((manner & FLOOD_DEAF) != 0 ? 0 : POLLIN) |
                                        (voice_is_silent(&voices[i], manner) ? 0 : POLLOUT));
        }
        (void)poll(pollfds, (nfds_t)n_connections, /* timeout= */ -1);
        for (int i = 0; i < n_connections; i++) {
            flood_look(socket_path, manner, &pollfds[i], &voices[i]);
        }
    }
}
