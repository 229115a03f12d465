#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that each `file:function` that daemon/README.md names exists.
set -eu

page=daemon/README.md
failed=0

while IFS=: read -r file function; do
    mapfile -t paths < <(find daemon proto -path "*/$file" -o -path "$file")
    if [ ${#paths[@]} = 0 ] || ! grep -qE "^[a-z].*\b$function\(" "${paths[@]}"; then
        echo "walk: $page names $file:$function, which is not there" >&2
        failed=1
    fi
done < <(grep -oE '[a-z_/]+\.[ch]:[a-z_]+' "$page" | sort -u)
exit "$failed"
