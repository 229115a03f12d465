#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that a test runs every command that `rlock doctor` advises. The commands are the functions
# of proto/cli/query/remedy.h, and the texts with "sudo" in proto/cli/query/no_daemon.c. A test
# names a function in a comment, "Runs remedy_acl()", and quotes such a text.
set -eu

tests=(tests/system/doctor/test_remedies.c tests/release/service/checks.sh
    tests/system/rlock/test_rlock_skips.c)
programs='sudo|redis-cli|valkey-cli|[a-z]+ctl|usermod|ch(mod|own)|ACL SETUSER|CONFIG SET|REPLICAOF'
failed=0

while read -r name; do
    if ! grep -qF "Runs $name()" "${tests[@]}"; then
        echo "remedies: no test runs $name()" >&2
        failed=1
    fi
done < <(grep -oE '\bremedy_[a-z_]+\(' proto/cli/query/remedy.h | tr -d '(')

while read -r command; do
    if ! grep -qF "$command" "${tests[@]}"; then
        echo "remedies: no test runs \"$command\"" >&2
        failed=1
    fi
done < <(grep -oE '"sudo [a-z]+ [a-zA-Z-]+' proto/cli/query/no_daemon.c | cut -c 2-)

if grep -nE "\"([^\"]*[ :])?($programs)[ \"]" proto/cli/admin/doctor*.[ch] >&2; then
    echo "remedies: a command belongs in proto/cli/query/remedy.c, with a test that runs it" >&2
    failed=1
fi
exit "$failed"
