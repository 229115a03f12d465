/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * The attacks: what a user of the host may do to the daemon, on purpose or by a bug. Each uses what
 * the protocol and the kernel allow to everybody who can connect, with the default limits.
 */

struct attack {
    const char *name;
    const char *what;
    void (*run)(
        /* runs as the attacker; returns when there is nothing more to do */
        const char *socket_path);
    int n_elsewhere; /* another host holds so many keys meanwhile, from elsewhere-0 on */
    int n_files;     /* the descriptors that the daemon may have; 0: as many as this process */
};

extern const struct attack attacks[]; /* the last one has no name */
