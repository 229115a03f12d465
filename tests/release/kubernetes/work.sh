#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# The application's programs `backup` and `scheduler`. Each run reports to storage.py, and works
# until the test sends it an exit status. That also applies after SIGTERM, so the test decides how
# long the run takes to stop.
set -eu

exec 3<>/dev/tcp/storage.example.net/7000
trap '' TERM # for the worker, because rlock signals the whole process group
(read -r status && exit "$status") <&3 &
worker=$!
trap 'echo stopping >&3' TERM
echo "$HOSTNAME" >&3
# The signal interrupts `wait`, which then leaves $ended unset.
while status=0; wait -p ended "$worker" || status=$?; [ -z "${ended-}" ]; do :; done
echo "exit $status" >&3
exit "$status"
