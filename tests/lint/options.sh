#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that conf/rlockd.conf has every row of daemon/config/options.def in its section: the
# sentence as a comment, then the option with its default behind a ;. It must have no other options.
# Each option also needs a row in a suite tests/system/daemon/test_options_*.c, which tests its
# effect at the start and after a reload. arguments.py demands the same of the arguments of the
# libraries.
set -eu

failed=0

complain() {
    echo "options: $*" >&2
    failed=1
}

# The rows as the file should show them: "[section] # help" and "[section] ;key = default".
wanted=$(sed -nE 's/^OPTION\((\w+), (\w+), .*, "(.*)", "(.*)"\)$/[\1] # \4\n[\1] ;\2 = \3/p' \
    daemon/config/options.def | sed 's/ $//')
n_rows=$(grep -c '^OPTION(' daemon/config/options.def)
[ "$(grep -c '] ;' <<<"$wanted")" = "$n_rows" ] || {
    complain "a row of options.def has another form"
    exit 1
}
shown=$(awk '/^\[/ { section = $1; next } /^[;#]/ { print section, $0 }' conf/rlockd.conf)

while IFS= read -r line; do
    grep -qxF -- "$line" <<<"$shown" || complain "conf/rlockd.conf lacks: $line"
done <<<"$wanted"
while IFS= read -r line; do
    grep -qxF -- "$line" <<<"$wanted" ||
        complain "conf/rlockd.conf has no such option: $line"
done < <(grep '^\[[a-z]*\] ;' <<<"$shown")

tested=$(sed -nE 's/^ *\{"(\w+\.\w+)",.*/\1/p' tests/system/daemon/test_options_*.c)
while read -r option; do
    grep -qxF -- "$option" <<<"$tested" ||
        complain "$option has no test of its effect:" \
            "add a row to tests/system/daemon/test_options_*.c"
done < <(sed -nE 's/^OPTION\((\w+), (\w+),.*/\1.\2/p' daemon/config/options.def)
tests/lint/arguments.py || failed=1
exit "$failed"
