#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that proto/protocol.md quotes every dialogue in proto/examples word for word, because the
# tests run these files. The index of the manual must link every example client, and those that need
# no library must be short.
set -eu

failed=0
for file in proto/examples/*.jsonl; do
    [ -e "$file" ] || continue
    if [ ! -e proto/protocol.md ] || ! [[ $(<proto/protocol.md) == *"$(<"$file")"* ]]; then
        echo "examples: proto/protocol.md does not quote $file" >&2
        failed=1
    fi
done
for file in proto/examples/client.*; do
    if ! grep -qF "(../../$file)" daemon/docs/README.md; then
        echo "examples: daemon/docs/README.md does not link $file" >&2
        failed=1
    fi
    if [[ $file != *.c ]] && [ "$(grep -cvE '^\s*(#|//|$)' "$file")" -gt 30 ]; then
        echo "examples: $file has more than 30 lines" >&2
        failed=1
    fi
done
exit "$failed"
