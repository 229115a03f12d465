/* SPDX-License-Identifier: MIT */
/* SPDX-FileCopyrightText: The rlockd authors */

/*
 * usage: client_socket_path
 *
 * Prints where librlock looks for the daemon, and does not connect.
 */

#include <rlock.h>

#include <stdio.h>

int main(void)
{
    return puts(rlock_socket_path()) == EOF;
}
