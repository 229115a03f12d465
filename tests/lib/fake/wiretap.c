/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Copies connections to another port and records their bytes, in one more process for each
 * connection. The two directions are recorded apart, so that no word is interrupted by bytes of the
 * other side.
 */

#include "tests/lib/fake/wiretap.h"

#include "tests/lib/match.h"
#include "tests/lib/scratch.h"

#include <arpa/inet.h>
#include <check.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

enum { WIRETAP_PATHS = 64, WIRETAP_ROOM = 65536 };

static char wiretap_base[SCRATCH_PATH_CAP];

union wiretap_address {
    struct sockaddr any;
    struct sockaddr_in port;
    struct sockaddr_un path;
};

static socklen_t wiretap_len(const union wiretap_address *address)
{
    return address->any.sa_family == AF_UNIX ? sizeof(address->path) : sizeof(address->port);
}

static union wiretap_address wiretap_port(int port)
{
    return (union wiretap_address){.port = {.sin_family = AF_INET,
                                            .sin_addr = {htonl(INADDR_LOOPBACK)},
                                            .sin_port = htons((uint16_t)port)}};
}

static union wiretap_address wiretap_path(const char *path)
{
    union wiretap_address address = {.path = {.sun_family = AF_UNIX}};
    (void)snprintf(address.path.sun_path, sizeof(address.path.sun_path), "%s", path);
    return address;
}

static int wiretap_open_notes(int n, int way, int flags)
{
    char path[SCRATCH_PATH_CAP + 32];
    snprintf(path, sizeof(path), "%s.%d.%d", wiretap_base, n, way);
    return open(path, flags | O_CLOEXEC, 0600);
}

/* Until one of them ends. */
static _Noreturn void wiretap_carry(int n, const int fds[2])
{
    static char bytes[WIRETAP_ROOM];
    struct pollfd polled[2] = {{.fd = fds[0], .events = POLLIN}, {.fd = fds[1], .events = POLLIN}};
    int notes[2] = {wiretap_open_notes(n, 0, O_CREAT | O_WRONLY),
                    wiretap_open_notes(n, 1, O_CREAT | O_WRONLY)};
    while (poll(polled, 2, -1) > 0) {
        for (int way = 0; way < 2; way++) {
            ssize_t len = polled[way].revents != 0 ? read(fds[way], bytes, sizeof(bytes)) : -1;
            if (polled[way].revents != 0 &&
                (len <= 0 || write(notes[way], bytes, (size_t)len) != len ||
                 send(fds[1 - way], bytes, (size_t)len, MSG_NOSIGNAL) != len)) {
                _exit(0);
            }
        }
    }
    _exit(0);
}

static _Noreturn void wiretap_live(int listen_fd, const union wiretap_address *to)
{
    for (int n = 0;;) { /* connections that came through */
        int fds[2] = {accept4(listen_fd, NULL, NULL, SOCK_CLOEXEC),
                      socket(to->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0)};
        bool is_through = connect(fds[1], &to->any, wiretap_len(to)) == 0;
        if (is_through && scratch_fork() == 0) {
            wiretap_carry(n, fds);
        }
        n += is_through;
        close(fds[0]);
        close(fds[1]);
    }
}

/* Listens at the address, which is completed. */
static void wiretap_listen(union wiretap_address *at, union wiretap_address to)
{
    socklen_t len = wiretap_len(at);
    int fd = socket(at->any.sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, &at->any, len), 0);
    ck_assert_int_eq(getsockname(fd, &at->any, &len), 0);
    ck_assert_int_eq(listen(fd, 64), 0);
    scratch_path(wiretap_base, "wire");
    if (scratch_fork() == 0) {
        wiretap_live(fd, &to);
    }
    close(fd);
}

int wiretap_start(int to_port)
{
    union wiretap_address at = wiretap_port(0);
    wiretap_listen(&at, wiretap_port(to_port));
    return ntohs(at.port.sin_port);
}

void wiretap_start_at(const char *to_path, char ret_path[SCRATCH_PATH_CAP])
{
    union wiretap_address at = wiretap_path(scratch_path(ret_path, "tapped"));
    wiretap_listen(&at, wiretap_path(to_path));
}

/* Calls `look` for the bytes of each direction of each connection; returns the sum of its
 * results. */
static size_t wiretap_each(size_t (*look)(const char *bytes, size_t len, const void *sought),
                           const void *sought)
{
    size_t sum = 0;
    for (int i = 0; i < 2 * WIRETAP_PATHS; i++) {
        struct stat st;
        int fd = wiretap_open_notes(i / 2, i % 2, O_RDONLY);
        if (fd < 0) {
            continue;
        }
        ck_assert_int_eq(fstat(fd, &st), 0);
        char *bytes = calloc((size_t)st.st_size + 1, 1);
        ck_assert_int_eq(read(fd, bytes, (size_t)st.st_size), st.st_size);
        sum += look(bytes, (size_t)st.st_size, sought);
        free(bytes);
        close(fd);
    }
    return sum;
}

static size_t wiretap_look(const char *bytes, size_t len, const void *text)
{
    return memmem(bytes, len, text, strlen(text)) != NULL;
}

static size_t wiretap_measure(const char *bytes, size_t len, const void *none)
{
    (void)bytes, (void)none;
    return len;
}

static size_t wiretap_read(const char *bytes, size_t len, const void *expected)
{
    const char *end = bytes + len, *next;
    size_t n_found = 0;
    for (; (next = memchr(bytes, '\n', (size_t)(end - bytes))) != NULL; bytes = next + 1) {
        json_t *line = json_loadb(bytes, (size_t)(next - bytes), 0, NULL);
        n_found += match_json(expected, line, MATCH_THESE);
        json_decref(line);
    }
    return n_found;
}

bool wiretap_heard(const char *text)
{
    return wiretap_each(wiretap_look, text) > 0;
}

bool wiretap_heard_json(const json_t *expected)
{
    return wiretap_each(wiretap_read, expected) > 0;
}

bool wiretap_heard_request(const char *method, const char *params)
{
    json_t *expected = json_pack("{s:s}", "method", method);
    if (params != NULL) {
        char *text = strdup(params);
        ck_assert_ptr_nonnull(text);
        for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;) {
            *quote = '"';
        }
        ck_assert_int_eq(json_object_set_new(expected, "params", json_loads(text, 0, NULL)), 0);
        free(text);
    }
    bool is_heard = wiretap_heard_json(expected);
    json_decref(expected);
    return is_heard;
}

size_t wiretap_heard_len(void)
{
    return wiretap_each(wiretap_measure, NULL);
}
