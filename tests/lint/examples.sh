#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that the page about the protocol quotes or links every dialogue in proto/examples. The
# tests run these files, so every dialogue on the page must be one of them, word for word. The index
# of the manual must link every example client, and those that need no library must be short.
set -eu

page=proto/protocol.md
fence='```'
failed=0

text=$(<"$page")
for file in proto/examples/*.jsonl; do
    quotation=$fence$'\n'$(<"$file")$'\n'$fence
    if [[ $text == *"$quotation"* ]]; then
        text=${text/"$quotation"/}
    elif [[ $text != *"](examples/${file##*/})"* ]]; then
        echo "examples: $page: $file is neither quoted word for word nor linked" >&2
        failed=1
    fi
done
# The exact quotations have been removed, so any message that is left belongs to a differing one.
if line=$(grep -m 1 '^ *[<>] [[{]' <<<"$text"); then
    echo "examples: $page: the dialogue with this line differs from its file: $line" >&2
    failed=1
fi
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
