#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: default_url.sh NEW OLD WORK
#
# Tests the upgrade of a host whose released daemon has a default for redis.url. That address must
# not reach this machine's Redis, so the script runs in namespaces of its own. It uses the step of
# `make install`; ../service/ways.sh has all installers, and systemd.
set -eu

if [ "${4-}" != inside ]; then
    unshare -rmn true 2>/dev/null || { echo "  left out: no namespaces can be made here" && exit; }
    exec unshare -rmn "$0" "$@" inside
fi
new=$1 old=$2 work=$3 host_pid=''
here=$(realpath "$(dirname "$0")")
# shellcheck source=tests/release/released/checks.sh
. "$here/checks.sh"

default=redis://127.0.0.1:6379/0
other=redis://redis.invalid/1

install_released() {
    rm -rf etc sbin
    mkdir etc sbin
    cp "$old/rlockd" sbin
    cp "$old/../conf/rlockd.conf" etc
}

copy_new_daemon() {
    cp "$new/rlockd" sbin/next
    mv sbin/next sbin/rlockd
}

upgrade() {
    DESTDIR='' PREFIX=$PWD SBINDIR=$PWD/sbin UNITDIR=$PWD/units CONFDIR=$PWD/etc RESTARTDIR=$PWD \
        "$here/../../../systemd/dist/source.sh" prepare
    copy_new_daemon
}

# set_url FILE
set_url() {
    mkdir -p "$(dirname "$1")"
    printf '[redis]\nurl = %s\n' "$other" >>"$1"
}

# uses URL [FILE]
uses() {
    sbin/rlockd --show-config -c "${2-etc/rlockd.conf}" | grep "^url = $1 "
}

has_no_url() {
    exits 1 sbin/rlockd -t -c etc/rlockd.conf 2>said
    grep 'url: is not set' said
}

# --- a running daemon -----------------------------------------------------------------------------

start_installed() {
    rm -f host.sock
    RLOCKD_LISTEN_SOCKET=$PWD/host.sock stage_start sbin/rlockd -c etc/rlockd.conf
    host_pid=$!
    stage_wait rlockd "$!" at host "$new/rlock" ping --redis
}

stop_installed() {
    kill -TERM "$host_pid"
    wait "$host_pid"
}

keeps_its_lock() {
    install_released
    start_installed
    at host "$old/rlock" take --for 1h kept >token
    copy_new_daemon
    exits 1 at host "$new/rlock" admin replace
    exits 1 test "/proc/$host_pid/exe" -ef sbin/rlockd
    exits 1 at host "$new/rlock" run -n kept -- true

    cp --remove-destination "$old/rlockd" sbin
    upgrade
    at host "$new/rlock" admin replace
    test "/proc/$host_pid/exe" -ef sbin/rlockd
    stop_installed
    start_installed
    [ "$(redis-cli exists kept)" = 1 ]
    at host "$new/rlock" give kept "$(cat token)"
    stop_installed
}

# --- the files ------------------------------------------------------------------------------------

keeps_the_default() {
    install_released
    echo "; url = $other" >>etc/rlockd.conf
    set_url etc/rlockd.conf.d/local.conf.bak
    touch etc/rlockd@jobs.conf
    (umask 077 && RLOCKD_REDIS_URL=$other upgrade)
    uses $default
    uses $default etc/rlockd@jobs.conf
    find etc/rlockd@jobs.conf.d ! -perm -o=r | exits 1 grep .
}

keeps_it_despite_an_error() {
    install_released
    printf '[redis]\npassword_file = %s\n' "$PWD/etc/secret" >>etc/rlockd.conf
    set_url etc/rlockd@jobs.conf
    echo nonsense >>etc/rlockd@jobs.conf
    upgrade
    (umask 077 && echo s3cret >etc/secret)
    uses $default
    [ ! -e etc/rlockd@jobs.conf.d ]
}

keeps_it_for_the_file_of_a_unit() {
    [ -d /etc/systemd/system ] || return 0
    install_released
    touch etc/own.conf
    echo "ExecStart=/usr/sbin/rlockd -c $PWD/etc/own.conf" >/etc/systemd/system/rlockd.service
    upgrade
    rm /etc/systemd/system/rlockd.service
    uses $default etc/own.conf
}

places='etc/rlockd.conf etc/rlockd.conf.d/00-a.conf etc/rlockd.conf.d/local.conf'

# Such a host must not fall back to its own Redis when it loses the file.
adds_nothing_to_a_url() {
    for file in $places; do
        install_released
        set_url "$file"
        upgrade
        uses $other
        : >"$file"
        has_no_url
    done
}

a_later_url_wins() {
    for file in $places; do
        install_released
        upgrade
        set_url "$file"
        uses $other
    done
    install_released
    upgrade
    RLOCKD_REDIS_URL=$other uses $other
}

happens_once() {
    install_released
    upgrade
    rm etc/rlockd.conf.d/*
    upgrade
    has_no_url
    rm sbin/rlockd
    upgrade
    has_no_url
}

rm -rf "$work/default_url"
mkdir -m 700 "$work/default_url"
cd "$work/default_url"
ip link set lo up
[ ! -d /etc/systemd/system ] || mount -t tmpfs tmpfs /etc/systemd/system
stage_begin released
trap stage_end EXIT
stage_start redis-server --bind 127.0.0.1 --save '' >/dev/null
redis_pid=$!
until_true redis-cli ping
check keeps_its_lock "a daemon on the default URL is replaced only by an installer, and keeps locks"
check keeps_the_default "the upgrade keeps the default URL of each stopped daemon"
check keeps_it_despite_an_error "also if the configuration fails its check"
check keeps_it_for_the_file_of_a_unit "also if the unit names another file"
check adds_nothing_to_a_url "a host that has set its URL gets no other"
check a_later_url_wins "a URL that is set after the upgrade wins, wherever it is"
check happens_once "a new installation and later upgrades add no URL"
[ "$n_failed" = 0 ]
