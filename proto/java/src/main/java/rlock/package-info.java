// SPDX-License-Identifier: MIT
// SPDX-FileCopyrightText: The rlockd authors

// The classes behind the public ones, from the program to the socket:
//
//     Rlock, Lease   run in the program's threads, which wait for replies
//     Request        a LockRequest with its Validity, an UnlockRequest or a RefreshRequest
//     Session        the table of open requests, its mutex, and the session's thread
//     Link           reconnects, and greets each new daemon
//     Transport      a SocketTransport, whose Connection has lines on a socket that never blocks
//
// The classes whose names begin with Test are the test double. TestDaemon controls a TestBroker,
// which its clients reach through a TestTransport.

/**
 * Distributed locks and scheduled jobs, from the rlockd of this host. Start with {@link
 * rlock.Rlock}.
 *
 * <p>All classes are safe for concurrent use. No argument is allowed to be null, unless its
 * description says so.
 */
package rlock;
