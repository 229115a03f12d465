/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The real daemon as a child process, with its own files. It ends with the test.
 */

#include "tests/lib/scratch.h"

#include <stdbool.h>
#include <sys/types.h>

enum {
    RLOCKD_TTL_MS = 120000,                /* the default of lease.ttl */
    RLOCKD_RENEWAL_MS = RLOCKD_TTL_MS / 3, /* a default lease is renewed after this time */
};

struct rlockd {
    pid_t pid; /* 0: it has ended and was waited for */
    int notify_fd;
    int passed_fd;  /* the socket that it gets from the service manager; 0: none */
    bool can_crash; /* the test itself judges a crash, and a sanitizer's report in the log */
    char socket_path[SCRATCH_PATH_CAP];
    char conf_path[SCRATCH_PATH_CAP];
    char log_path[SCRATCH_PATH_CAP];
    char notify_path[SCRATCH_PATH_CAP];
    void (*before_exec)(void); /* if set, rlockd_spawn() calls it in the child process */
};

/*
 * Starts a daemon on a new socket, with the Redis at `redis_socket`, and waits until it is ready.
 * `extra` is more configuration, which begins in the section [redis] ("" for none).
 */
struct rlockd *rlockd_start(const char *redis_socket, const char *extra);
void rlockd_free(struct rlockd *rlockd); /* kill -9 if it still runs */

/* The same in steps: the first one only writes the configuration. */
struct rlockd *rlockd_prepare(const char *redis_socket, const char *extra);
struct rlockd *rlockd_prepare_text(const char *conf_text); /* the whole configuration file */
/* anew */
void rlockd_configure(struct rlockd *rlockd, const char *redis_socket, const char *extra);
void rlockd_configure_text(struct rlockd *rlockd, const char *text);
void rlockd_spawn(struct rlockd *rlockd, const char *option); /* option: "-t", or NULL */
bool rlockd_await_ready(struct rlockd *rlockd);               /* false: it has exited instead */

/* From now on, notify_fd also receives the STATUS= messages, and the test must read them. */
void rlockd_receive_status(struct rlockd *rlockd);

/* Sends the signal when all processes are idle (idle.h). After SIGSTOP it returns when the process
 * has stopped. */
void rlockd_signal(struct rlockd *rlockd, int signo);
/* The same at once, for a test in which a process is busy. */
void rlockd_signal_busy(struct rlockd *rlockd, int signo);

/* Waits for its end. Returns the exit status, or 128 + signal. A crash fails the test. */
int rlockd_wait(struct rlockd *rlockd);

/* Its whole log since it was prepared; the caller frees it. */
char *rlockd_log(const struct rlockd *rlockd);
bool rlockd_log_has(const struct rlockd *rlockd, const char *text);
int rlockd_log_count(const struct rlockd *rlockd, const char *text); /* how often */

/* SIGHUP, and waits until the daemon says that it has reloaded. */
void rlockd_reload(struct rlockd *rlockd);

long rlockd_rss_kib(const struct rlockd *rlockd);
/* Its largest use of memory since the last call of the other function. */
long rlockd_peak_rss_kib(const struct rlockd *rlockd);
void rlockd_forget_peak(const struct rlockd *rlockd);
int rlockd_n_fds(const struct rlockd *rlockd);
