/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */
#pragma once

/*
 * Applies --socket, and remembers for messages where the path of the daemon's socket came from.
 * rlock_socket_path() returns the path itself.
 */

/*
 * Stores the path in RLOCK_SOCKET, where librlock and any nested rlock find it. If `is_inherited`,
 * a relative path is made absolute, because the command might change its directory. Returns false
 * and sets errno if there is no memory.
 */
bool socket_path_choose(const char *path, bool is_inherited);

/*
 * conf/kubernetes.yaml puts the socket into the subdirectory for containers only, and its probes
 * name no socket. If no path is given and only that socket exists, this stores it in RLOCK_SOCKET.
 */
void socket_path_find_default(void);

/* "--socket" or "RLOCK_SOCKET"; NULL: the path is the default. */
const char *socket_path_origin(void);
bool socket_path_is_from_option(void);
