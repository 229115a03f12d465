# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Today's wording of the messages for people that released tests in C expect. See run.sh.
s/did not get (k): Terminated/stopped waiting for \\"\1\\": received SIGTERM/
s/did not get (k): Interrupt/stopped waiting for \\"\1\\": received SIGINT/
s/did not get (k) within 0\.2s:/timed out after 0.2s waiting for \\"\1\\":/
s/did not get k within (0\.)?"/timed out after "/
s/did not get ([a-z]):/cannot acquire \\"\1\\":/
s/it was granted, but is over/the lock was granted, but ended/
s/but kept taken by/but still locked by/
s/the daemon has gone: waiting for the next one/the daemon has stopped; waiting for it to start again/
s/is there, but not connected to Redis; its log says why/is not connected to Redis; rlock doctor prints the cause/
s/Redis may have forgotten locks/Redis might have lost data/
s/it asks for more than its share/this user asks for more than its share/
s/which is no lock/which is not a lock/
s/no lock can be taken/no lock can be acquired/
