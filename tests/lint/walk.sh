#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that daemon/README.md matches the source: its tree has each file of the daemon and no
# others, and each `file:function` that it names exists.
set -eu

page=daemon/README.md
failed=0

complain() {
    echo "walk: $*" >&2
    failed=1
}

# X.c and X.h are one here. A line of the tree begins with its files, followed by two blanks.
shown=$(sed -nE '/^daemon\/$/,/^```$/ s/^ +(([a-z0-9_]+\.[a-z]+ ?)+)  .*/\1/p' "$page" |
    tr -s ' ' '\n' | sed 's/\..*//' | sort)
there=$(find daemon -name '*.[ch]' -o -name '*.def' | sed -E 's|.*/||; s/\..*//' | sort -u)
while read -r file; do
    complain "the tree in $page and the files of the daemon differ: $file"
done < <(comm -3 <(sort -u <<<"$shown") <(echo "$there") | tr -d '\t' | grep .)

while IFS=: read -r file function; do
    mapfile -t paths < <(find daemon proto -path "*/$file" -o -path "$file")
    if [ ${#paths[@]} = 0 ] || ! grep -qE "^[a-z].*\b$function\(" "${paths[@]}"; then
        complain "$page names $file:$function, which is not there"
    fi
done < <(grep -oE '[a-z_/]+\.[ch]:[a-z_]+' "$page" | sort -u)
exit "$failed"
