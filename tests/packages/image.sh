#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: image.sh BUILD ROOT
#
# Makes the image of conf/Containerfile with podman, from the packages in BUILD and with the system
# in ROOT as its base. Runs it as conf/kubernetes.yaml does, with its password and its probes, and
# takes a lock from another container. Says so if podman cannot run here.
set -eu

release=$(sed -n 's/^RELEASE := //p' Makefile)
"$(dirname "$0")/../lib/deps.sh" python3-yaml
values=$(/usr/bin/python3 "$(dirname "$0")/manifest.py" "$release")
declare -a init_as_root init_as_daemon liveness readiness secret_mode secret_group
eval "$values"
grep -qF "build -t rlockd:$release " conf/Containerfile
grep -qF "build -t rlockd:$release " daemon/docs/operations.md
grep -q "^ARG BASE=.*:$(sed -n 's/^VERSION_CODENAME=//p' "$2/etc/os-release")" "$1/Containerfile"

if ! command -v podman >/dev/null || ! command -v runc >/dev/null; then
    echo "containers: left out: there is no podman with runc"
    exit 0
fi
build=$1
dir=$(mktemp -d /tmp/rlockd-image.XXXXXX)
name=rlockd-test-$$
redis=''

# Without limits that this system may not allow.
run() {
    podman --runtime runc run --rm --ulimit nofile=1024:1024 --ulimit nproc=1024:1024 "$@"
}

finish() {
    status=$?
    trap - EXIT INT TERM
    podman --runtime runc stop "$name" >/dev/null 2>&1 || :
    podman rmi -f "$name" "$name-base" >/dev/null 2>&1 || :
    [ -z "$redis" ] || kill "$redis"
    [ "$status" -eq 0 ] || cat "$dir"/*.log
    rm -rf "$dir"
    exit "$status"
}
trap finish EXIT
trap 'exit 1' INT TERM

tar -C "$2" -c . | podman import - "$name-base" >"$dir/import.log" 2>&1
if ! run "localhost/$name-base" true >"$dir/first.log" 2>&1; then
    echo "containers: left out: none can run here: $(tail -n 1 "$dir/first.log")"
    exit 0
fi
mkdir "$dir/packages" "$dir/conf"
cp "$build"/librlock0_*.deb "$build"/rlockd_*.deb "$dir/packages"
podman build --isolation chroot --network host --build-arg "BASE=localhost/$name-base" -t "$name" \
    -f "$build/Containerfile" "$dir/packages" >"$dir/build.log" 2>&1

run --entrypoint test "localhost/$name" -s /usr/share/doc/libuv1/copyright -o \
    -s /usr/share/doc/libuv1t64/copyright
run --entrypoint test "localhost/$name" -s /usr/share/rlockd/NOTICES

# in_pod USER COMMAND...: runs a container with the daemon's directory.
in_pod() {
    run --user "$1" --volume "$dir/run:/run/rlockd" --entrypoint "$2" "localhost/$name" "${@:3}"
}

# Root must not follow a link that the daemon's user has left.
mkdir -p "$dir/run/private"
chmod 755 "$dir"
ln -s private "$dir/run/socket"
in_pod 0 "${init_as_root[@]}"
[ "$(stat -c %u "$dir/run/private")" = 0 ]
rm "$dir/run/socket"
in_pod 10540:10540 "${init_as_daemon[@]}"

# The file of a Secret belongs to root and to the pod's fsGroup.
mkdir "$dir/secret"
echo s3cret >"$dir/secret/password"
chgrp "${secret_group[0]}" "$dir/secret/password"
chmod "${secret_mode[0]}" "$dir/secret/password"
sed -n '/^  local.conf: |$/,/^---$/{ s/^    //p }' conf/kubernetes.yaml |
    sed -e 's|^url = .*|url = unix:///run/rlockd/redis.sock|' \
        -e 's/^;password_file/password_file/' >"$dir/conf/local.conf"
run --name "$name" --pid host --read-only --cap-drop all --security-opt no-new-privileges \
    --group-add "${secret_group[0]}" --volume "$dir/secret:/run/secrets/rlockd:ro" \
    --volume "$dir/run:/run/rlockd" --volume "$dir/conf:/etc/rlockd/rlockd.conf.d:ro" \
    "localhost/$name" >"$dir/rlockd.log" 2>&1 &
until [ -S "$dir/run/socket/rlockd.sock" ]; do
    kill -0 $! # or it has ended
    sleep 0.1
done

# Without Redis the daemon is alive, but not ready.
in_pod 10540:10540 "${liveness[@]}" >"$dir/probe.log" 2>&1
if in_pod 10540:10540 "${readiness[@]}" >"$dir/probe.log" 2>&1; then exit 1; fi
redis-server --port 0 --unixsocket "$dir/run/redis.sock" --unixsocketperm 777 --save '' \
    --requirepass s3cret >"$dir/redis.log" &
redis=$!

other() {
    run --user 1000 --entrypoint rlock --env RLOCK_SOCKET=/run/rlockd/rlockd.sock \
        --volume "$dir/run/socket:/run/rlockd:ro" "$@" >"$dir/other.log" 2>&1
}
other --group-add 10540 "localhost/$name" run k -- true
in_pod 10540:10540 "${readiness[@]}" >"$dir/probe.log" 2>&1
if grep -q password_file "$dir/rlockd.log"; then exit 1; fi # a warning that clients can read it
if other "localhost/$name" ping; then exit 1; fi # without the group
grep -q 'not allowed' "$dir/other.log"
echo "containers, a lock from another one: works"
