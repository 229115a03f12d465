#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Prints the line of redis.conf that the tests' server needs for a cluster without TLS, or nothing.
# Redis 8.12 does not start such a node without the line, and older servers do not start with it.
# The node's bus then has no authentication, so bind the node to the loopback address.
set -eu
server=${RLOCK_TEST_SERVER:-redis-server}
option=cluster-bus-port-protected-mode
# The wrong value ends every server, but only one that knows the option names the right values.
if "$server" --port 0 "--$option" '?' 2>&1 | grep -q "'yes' or 'no'"; then
    echo "$option no"
fi
