#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Prints the rights that rlockd-redis(7) gives the daemon's user of Redis, for tests that run
# with them:
#
#     RLOCK_TEST_RIGHTS=$(tests/lib/scripts/rights.sh) make TESTS='system libraries release' check
set -eu
cd "$(dirname "$0")/../../.."
sed -n 's/^ACL SETUSER rlockd \(on >PASSWORD \)\{0,1\}//p' daemon/docs/redis.md | xargs
