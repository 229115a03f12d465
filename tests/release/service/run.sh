#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: run.sh BUILD
#
# Tests the Debian packages in BUILD, and the archive and the RPM in BUILD/checked, in a small
# Debian with a booted systemd. It needs root, and no systemd outside. The system is made once and
# kept in BUILD/service/base. Each run uses a copy, which is deleted at the end. Prints a line for
# each check. Exit status 1: a check has failed; 77: it cannot run here.
#
#     this script -- systemd-nspawn -- systemd --+-- rlockd.socket, rlockd.service
#           `--------- nsenter ----------------> +-- redis-server
#
# dist.sh, precheck.sh, readme.sh and checks.sh run in the system. The checks of ways.sh and
# shutdown.sh run outside, because they shut it down.
set -eu

build=$(realpath "$1")
here=$(realpath "$(dirname "$0")")
base=$build/service/base
released=$(sed -n 's/^RELEASED := //p' "$here/../../tests.mk")
root=
limit_s=600 # only ends checks that hang: all of them take two minutes

# shellcheck source=tests/lib/scripts/debian_root.sh
. "$here/../../lib/scripts/debian_root.sh"
# shellcheck source=tests/release/service/shutdown.sh
. "$here/shutdown.sh"
# shellcheck source=tests/release/service/ways.sh
. "$here/ways.sh"

# --- the system -----------------------------------------------------------------------------------

# The dependencies of the packages, and the usual programs of a host. Of alternatives, the first
# one.
list_packages() {
    {
        echo systemd, systemd-sysv, cron, dbus, passwd, redis-server, jq, rpm, make, sudo, openssl
        dpkg-deb -f "$build"/rlockd_*.deb Depends
        dpkg-deb -f "$build"/librlock0_*.deb Depends
    } | tr ',' '\n' | sed -E 's/^ *([^ ]+).*/\1/' | grep -v rlock | sort -u | paste -sd,
}

prepare() {
    # Of the same release as this one, since the packages were built here.
    debian_root "$base" "$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)" "$(list_packages)"
    "$here/../../../daemon/tools/deps.sh" systemd-container || cannot "there is no systemd-nspawn"
    "$here/../../../daemon/tools/deps.sh" redis-server || cannot "there is no redis-server"
    git cat-file -e "$released^{commit}" || cannot "it needs a clone with the whole history"
    "$here/../released/build.sh" "$build" "$released" build/rlockd
}

copy_system() {
    root=$(mktemp -d "$build/service/run.XXXXXX")
    cp -a --reflink=auto "$base/." "$root"
    cp "$build"/rlockd_*.deb "$build"/librlock0_*.deb "$here"/*.sh "$root/root"
    cp "$build/released/$released/build/rlockd" "$root/root/released-rlockd"
    cp -r "$build/checked" "$root/root/dist"
    python3 -B "$here/../manual/examples.py" "$root/root/examples"
}

# --- its life -------------------------------------------------------------------------------------

nspawn_pid='' init_pid=''

# Without a systemd outside, all containers would manage the same control groups, and stop each
# other's services. Prints the system's own group in each hierarchy that systemd uses.
list_cgroups() {
    [ ! -d /run/systemd/system ] || return 0
    awk -v name="rlockd-${root##*/}" \
        '$3 == "cgroup2" || $4 ~ /name=systemd/ { print $2 "/" name }' /proc/mounts
}

exec_in_cgroups() {
    local cgroup
    for cgroup in $(list_cgroups); do
        mkdir -p "$cgroup" && echo "$BASHPID" >"$cgroup/cgroup.procs"
    done
    exec "$@"
}

# boot OPTION...: these are options of systemd-nspawn. If there is a systemd outside, it must know
# of the container's processes.
boot() {
    local keep=--keep-unit
    [ ! -d /run/systemd/system ] || keep=
    exec_in_cgroups systemd-nspawn -D "$root" --boot --register=no ${keep:+"$keep"} \
        --private-network "$@" --machine="rlockd-${root##*.}" --console=pipe \
        </dev/null >"$build/service/console.log" 2>&1 &
    nspawn_pid=$!
    until inside test -S /run/systemd/private 2>/dev/null; do
        kill -0 "$nspawn_pid" 2>/dev/null ||
            cannot "no system boots here, see $build/service/console.log"
        sleep 0.1
        init_pid=$(pgrep -P "$nspawn_pid" || true)
    done
    inside timeout "$limit_s" systemctl is-system-running --wait >/dev/null || true # or degraded
}

inside() {
    [ -n "$init_pid" ] && nsenter -t "$init_pid" -m -u -i -n -p -r -w -- \
        env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 HOME=/root TERM=dumb "$@"
}

# All its processes end with the first one.
remove_system() {
    [ -z "$init_pid" ] || kill -KILL "$init_pid" 2>/dev/null || true
    [ -z "$nspawn_pid" ] || wait "$nspawn_pid" 2>/dev/null || true
    [ -z "$root" ] || list_cgroups | xargs -I @ find @ -depth -type d -delete 2>/dev/null || true
    [ -z "$root" ] || rm -rf "$root"
    nspawn_pid='' init_pid='' root=''
}

# run_checks SCRIPT [ARGUMENT]
run_checks() {
    local status=0
    inside timeout --foreground "$limit_s" bash "/root/$1" "${@:2}" || status=$?
    [ "$status" != 124 ] || echo "  FAILED  the next check has not ended within $limit_s seconds"
    [ "$status" = 0 ]
}

# run_inside SCRIPT: runs its checks in a new system.
run_inside() {
    copy_system
    boot
    run_checks "$1"
    remove_system
}

# check_second_host MNT: run it in a subshell, which keeps the variables of the first host.
check_second_host() {
    nspawn_pid='' init_pid='' root=''
    trap remove_system EXIT
    copy_system
    echo web2 >"$root/etc/hostname"
    : >"$root/etc/machine-id"
    boot --bind="$1:/mnt"
    run_checks readme.sh second
}

check_readme() {
    copy_system
    echo web1 >"$root/etc/hostname"
    chmod 777 "$root/mnt"
    boot
    run_checks readme.sh first
    (check_second_host "$root/mnt")
    remove_system
}

trap 'remove_system; stop_other_host' EXIT
trap 'exit 130' INT
trap 'exit 143' TERM HUP
prepare
run_inside dist.sh
run_inside precheck.sh
check_readme
check_ways
run_inside checks.sh
check_shutdown
