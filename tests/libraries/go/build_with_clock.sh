#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: build_with_clock.sh BUILD PROGRAM
#
# Builds case_client.go with clock.go, so that the program follows a preloaded clock.
set -eu
cd "$(dirname "$0")"
export GOCACHE="$1/go" CGO_ENABLED=1

# The library reads CLOCK_BOOTTIME by a system call. If that fails, it uses the runtime's clock.
source=$(realpath ../../../proto/go/system_linux.go)
sed 's/^const clockBoottime = 7$/const clockBoottime = 99/' "$source" >"$2.go"
grep -q 'clockBoottime = 99' "$2.go"
printf '{"Replace": {"%s": "%s"}}\n' "$source" "$2.go" >"$2.json"

# Since Go 1.23, a reference to a variable of the runtime needs this option.
flags=$(go tool link -help 2>&1 | sed -n 's/^ *\(-checklinkname\)$/\1=0/p')
go build -overlay "$2.json" -ldflags "$flags" -o "$2" case_client.go clock.go
