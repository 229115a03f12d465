#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# The checks of the archive and the RPM, which run.sh runs in the system that it has booted, as
# root. Each continues from the state of the one before.
set -u
cd /root || exit 1
# shellcheck source=tests/release/service/helpers.sh
. ./helpers.sh

# The RPM needs /bin/sh, which rpm does not know of on Debian.
rpm_here() {
    rpm --dbpath /root/rpmdb --nodeps "$@"
}

# The job is terminated, and fails, if its lock is lost.
start_job() {
    as alice rlock run job -- sh -c 'touch /tmp/held; until test -e /tmp/done; do sleep 0.1; done' &
    await test -e /tmp/held
}

finish_job() {
    fails rlock run -n job true
    touch /tmp/done
    wait $!
    rm /tmp/held /tmp/done
}

# runs_program UNIT PROGRAM: whether the daemon runs the file that has this name now.
runs_program() {
    [ "/proc/$(systemctl show -P MainPID "$1")/exe" -ef "$2" ]
}

is_running() {
    systemctl -q is-enabled rlockd.service
    systemctl -q is-active rlockd.service
    [ "$(stat -c %U:%G:%a /run/rlockd/rlockd.sock)" = rlockd:rlockd:660 ]
    # This is the $PATH of cron.
    as alice env -i PATH=/usr/bin:/bin rlock run -w 60 demo true
    as alice env -i PATH=/usr/bin:/bin rlock sandbox -- rlock run demo true
}

installs_the_archive() {
    useradd alice
    local archive=(dist/rlockd-*-linux-"$(uname -m)".tar.gz)
    cp "${archive[0]}" .
    example install-archive |
        sed "s/rlockd-VERSION-linux-x86_64/$(basename "${archive[0]}" .tar.gz)/" | type_in >said
    awaits_its_url said
    use_own_redis /etc/rlockd/rlockd.conf.d/base.conf
    systemctl restart rlockd
    is_running
    [ -z "$(systemd-analyze verify --man=no rlockd{,@a}.{service,socket} 2>&1)" ]
}

# An old systemd does not know clone3, with which a new glibc starts threads and processes.
survives_an_old_filter() {
    mkdir /run/systemd/system/rlockd.service.d
    printf '[Service]\nSystemCallFilter=~clone3\n' >/run/systemd/system/rlockd.service.d/old.conf
    systemctl daemon-reload
    configure '[redis]' 'url = redis://localhost'
    systemctl restart rlockd
    rlock run -w 60 demo true
    rlock admin replace
    rm -r /run/systemd/system/rlockd.service.d
}

# upgrade_with PROGRAM COMMAND...: the command must replace the program in both daemons.
upgrade_with() {
    local pid
    printf '[redis]\nurl = redis://127.0.0.1:6379/1\n' >/etc/rlockd/rlockd@jobs.conf
    systemctl enable --now rlockd@jobs
    echo '; changed' >>/etc/rlockd/rlockd.conf
    ln -f "$1" old
    pid=$(main_pid)
    start_job
    "${@:2}"
    fails test old -ef "$1"
    runs_program rlockd "$1"
    runs_program rlockd@jobs "$1"
    [ "$(main_pid)" = "$pid" ]
    finish_job
    grep -qx '; changed' /etc/rlockd/rlockd.conf
}

upgrades_the_archive() {
    upgrade_with /usr/local/sbin/rlockd rlockd-*/install.sh
}

reports_a_failed_upgrade() {
    start_job
    configure '[lease]' 'prefix = other:'
    fails rlockd-*/install.sh 2>said
    grep '^rlockd.service continues with the old program' said
    finish_job
    runs_program rlockd@jobs /usr/local/sbin/rlockd
    systemctl restart rlockd
    runs_program rlockd /usr/local/sbin/rlockd
}

upgrade_starts_no_daemon() {
    systemctl disable --now rlockd.service rlockd.socket
    sh rlockd-*/install.sh
    fails systemctl -q is-enabled rlockd.service
    fails systemctl -q is-active rlockd.service rlockd.socket
    systemctl enable --now rlockd
}

is_gone() {
    local left
    left=$(find /usr /etc -path /etc/rlockd -prune -o -name '*rlock*' -print)
    left+=$(systemctl list-units --all --plain --no-legend 'rlockd*')
    echo "$left"
    [ -z "$left" ]
    fails runs rlockd
    grep -x 'prefix = other:' /etc/rlockd/rlockd.conf.d/check.conf
}

uninstalls_the_archive() {
    /usr/local/share/rlockd/install.sh --uninstall
    is_gone
    grep -qx '; changed' /etc/rlockd/rlockd.conf
}

completes_a_failed_installation() {
    systemctl mask rlockd.service
    fails rlockd-*/install.sh
    systemctl unmask rlockd.service
    sh rlockd-*/install.sh
    is_running
}

uninstalls_without_a_unit() {
    systemctl stop rlockd.service rlockd.socket
    systemctl disable rlockd.socket
    rm /usr/lib/systemd/system/rlockd.socket
    systemctl daemon-reload
    uninstalls_the_archive
}

installs_the_rpm() {
    rm /etc/rlockd/rlockd.conf
    rpm_here -U dist/rlockd-*."$(uname -m)".rpm
    is_running
    fails rlockd-*/install.sh
}

upgrades_the_rpm() {
    upgrade_with /usr/sbin/rlockd rpm_here --reinstall dist/rlockd-*."$(uname -m)".rpm
}

erases_the_rpm() {
    rpm_here -e rlockd
    is_gone
    grep -qx '; changed' /etc/rlockd/rlockd.conf.rpmsave
}

await redis-cli ping
check installs_the_archive "archive: installed with the commands of README.md, and asks for a URL"
check survives_an_old_filter "archive: the daemon works under the filter of an older systemd"
check upgrades_the_archive "archive: upgraded while a job holds a lock, which it keeps"
check reports_a_failed_upgrade "archive: an upgrade that fails is reported, and loses no lock"
check upgrade_starts_no_daemon "archive: an upgrade leaves a disabled service alone"
check uninstalls_the_archive "archive: uninstalled, and only the configuration is left"
check completes_a_failed_installation "archive: a second run completes a failed installation"
check uninstalls_without_a_unit "archive: uninstalled although a file is missing"
check installs_the_rpm "RPM: installed, enabled and started"
check upgrades_the_rpm "RPM: upgraded while a job holds a lock, which it keeps"
check erases_the_rpm "RPM: erased, and only the configuration is left"
