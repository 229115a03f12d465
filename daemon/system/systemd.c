/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * Tells systemd about the daemon's state, and keeps its watchdog quiet.
 *
 * This file implements the protocols of sd_notify(3), sd_watchdog_enabled(3) and sd_listen_fds(3)
 * without libsystemd, which cannot be linked statically. Also, sd_notify() waits when systemd's
 * queue is full, and a lock daemon that waits loses leases.
 *
 * The timer of the status runs only after a change, so that an idle daemon sleeps.
 */

#include "daemon/system/systemd.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

enum { SYSTEMD_MESSAGE_CAP = 512, SYSTEMD_FIRST_FD = 3 };

static void systemd_send(const char *fmt, ...) PRINTF_LIKE(1, 2);
static void systemd_send(const char *fmt, ...)
{
    char text[SYSTEMD_MESSAGE_CAP];
    const char *path = getenv("NOTIFY_SOCKET");
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t len = path != NULL ? strlen(path) : 0;
    if (len < 2 || len >= sizeof(address.sun_path) || (path[0] != '/' && path[0] != '@')) {
        return;
    }
    memcpy(address.sun_path, path, len);
    if (path[0] == '@') {
        address.sun_path[0] = '\0'; /* an address without a file */
    }
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof(text), fmt, args);
    va_end(args);
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return;
    }
    /* messages that cannot be sent are lost */
    (void)sendto(fd, text, strlen(text), MSG_NOSIGNAL, (const struct sockaddr *)&address,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
    close(fd);
}

void systemd_send_ready(void)
{
    systemd_send("READY=1");
}

void systemd_send_refusal(const char *reason)
{
    systemd_send("STATUS=cannot start: %s", reason);
}

void systemd_send_reloading(void)
{
    /* systemd uses this clock to tell the reply to its signal from an earlier reload, for units of
     * the type `notify-reload`. */
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    systemd_send("RELOADING=1\nMONOTONIC_USEC=%" PRId64,
                 (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000);
}

/* Returns the number in that environment variable, or 0 if there is none. */
static int64_t systemd_parse_variable(const char *name)
{
    const char *text = getenv(name);
    if (text == NULL || !isdigit((unsigned char)text[0])) {
        return 0;
    }
    char *end;
    errno = 0;
    int64_t number = strtoll(text, &end, 10);
    return errno == 0 && *end == '\0' ? number : 0;
}

int64_t systemd_watchdog_interval_ms(void)
{
    int64_t usec = systemd_parse_variable("WATCHDOG_USEC");
    bool is_for_us =
        getenv("WATCHDOG_PID") == NULL || systemd_parse_variable("WATCHDOG_PID") == getpid();
    if (usec == 0 || !is_for_us) {
        return 0;
    }
    int64_t interval_ms = usec / 4000;
    return interval_ms > 0 ? interval_ms : 1;
}

static bool systemd_has_socket_option(int fd, int option, int expected)
{
    int value;
    socklen_t len = sizeof(value);
    return getsockopt(fd, SOL_SOCKET, option, &value, &len) == 0 && value == expected;
}

int systemd_take_socket(void)
{
    int fd = SYSTEMD_FIRST_FD;
    bool is_for_us = systemd_parse_variable("LISTEN_PID") == getpid();
    int64_t n_fds = systemd_parse_variable("LISTEN_FDS");
    /* A replacement has the same pid, and must not take the descriptor again. */
    unsetenv("LISTEN_PID");
    unsetenv("LISTEN_FDS");
    unsetenv("LISTEN_FDNAMES");
    if (!is_for_us || n_fds == 0 || fcntl(fd, F_SETFD, FD_CLOEXEC) != 0) {
        return -1;
    }
    if (n_fds > 1 || !systemd_has_socket_option(fd, SO_DOMAIN, AF_UNIX) ||
        !systemd_has_socket_option(fd, SO_TYPE, SOCK_STREAM) ||
        !systemd_has_socket_option(fd, SO_ACCEPTCONN, 1)) {
        return -EINVAL;
    }
    return fd;
}

enum { SYSTEMD_STATUS_EVERY_MS = 1000 };

static void systemd_on_watchdog(uv_timer_t *timer)
{
    (void)timer;
    systemd_send("WATCHDOG=1");
}

static void systemd_tell(struct systemd *systemd)
{
    systemd->n_held = systemd->stats->leases_held;
    systemd->n_waiting = systemd->stats->claims_waiting;
    systemd_send("STATUS=holding %" PRIu64 " %s, %" PRIu64 " waiting, %s", systemd->n_held,
                 systemd->n_held == 1 ? "lock" : "locks", systemd->n_waiting, systemd->redis);
}

static void systemd_on_status(uv_timer_t *timer)
{
    systemd_tell(timer->data);
}

void systemd_open(struct systemd *systemd, uv_loop_t *loop, const struct stats *stats)
{
    uint64_t interval_ms = (uint64_t)systemd_watchdog_interval_ms();
    systemd->stats = stats;
    systemd->is_watched = getenv("NOTIFY_SOCKET") != NULL;
    uv_timer_init(loop, &systemd->watchdog);
    uv_timer_init(loop, &systemd->status);
    systemd->status.data = systemd;
    if (interval_ms > 0) {
        uv_timer_start(&systemd->watchdog, systemd_on_watchdog, interval_ms, interval_ms);
    }
}

void systemd_close(struct systemd *systemd)
{
    uv_close((uv_handle_t *)&systemd->watchdog, NULL);
    uv_close((uv_handle_t *)&systemd->status, NULL);
}

void systemd_set_redis(struct systemd *systemd, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vsnprintf(systemd->redis, sizeof(systemd->redis), fmt, args);
    va_end(args);
    systemd->redis[strcspn(systemd->redis, "\n")] = '\0'; /* it would begin another message */
    if (!systemd->is_stopping) {
        systemd_tell(systemd);
    }
}

void systemd_tick(struct systemd *systemd)
{
    if (systemd->is_watched && !systemd->is_stopping &&
        (systemd->n_held != systemd->stats->leases_held ||
         systemd->n_waiting != systemd->stats->claims_waiting) &&
        !uv_is_active((const uv_handle_t *)&systemd->status)) {
        uv_timer_start(&systemd->status, systemd_on_status, SYSTEMD_STATUS_EVERY_MS,
                       /* repeat= */ 0);
    }
}

void systemd_stopping(struct systemd *systemd)
{
    systemd->is_stopping = true;
    uv_timer_stop(&systemd->status);
    systemd_send("STOPPING=1");
    systemd_send("STATUS=stopping");
}

void systemd_extend_timeout(int64_t ms)
{
    systemd_send("EXTEND_TIMEOUT_USEC=%" PRId64, ms * 1000);
}
