#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: service.sh install | upgrade | remove
#
# Does what an installation needs besides its files. install.sh and the RPM run this script from
# PREFIX/share/rlockd: after they have written the files, and before they remove them.
# `make uninstall` runs it from the source.
#
# install: creates the user and the password file, and enables and starts the service. Without
#          redis.url, it starts only the socket, and says what to set.
# upgrade: replaces the program in each running daemon, which keeps its locks. A daemon that cannot
#          be replaced continues with the old program, and the exit status is then 1.
# remove:  stops and disables all daemons. The user stays, so that no other user gets its number.
set -eu

PATH=$PATH:/usr/sbin:/sbin
prefix=${0%/share/rlockd/*}
root=
# shellcheck source=systemd/dist/ways.sh
. "$(dirname -- "$0")/ways.sh"

has() {
    command -v "$1" >/dev/null
}

add_user() {
    if has systemd-sysusers; then
        systemd-sysusers "$prefix/lib/sysusers.d/rlockd.conf"
    elif id rlockd >/dev/null 2>&1; then
        return
    elif has useradd; then
        groupadd --system --force rlockd
        useradd --system --gid rlockd --home-dir / --shell /sbin/nologin rlockd
    elif has adduser; then # BusyBox
        grep -q '^rlockd:' /etc/group || addgroup -S rlockd
        adduser -S -H -h / -s /sbin/nologin -G rlockd rlockd
    else
        echo "This system has no program that adds users. Create the user and the group rlockd."
    fi
}

# rlock_as USER SOCKET ARGUMENTS: runs rlock as the daemon's user. That user can replace the socket
# by a symbolic link, which root must not follow.
rlock_as() {
    switch_user=su
    ! has runuser || switch_user=runuser # it starts no login session
    RLOCK_SOCKET=$2 "$switch_user" -s /bin/sh -c "$prefix/bin/rlock $3" "$1" </dev/null >/dev/null
}

replace_services() {
    status=0
    for unit in $(list_active_units rlockd.service 'rlockd@*.service'); do
        user=$(systemctl show --property=User "$unit")
        user=${user#User=}
        if ! rlock_as "${user:-root}" "/run/${unit%.service}/rlockd.sock" 'admin replace'; then
            echo "$unit continues with the old program, and keeps its locks. Read the cause with" \
                "'journalctl -u $unit', and then run 'systemctl restart $unit'." >&2
            status=1
        fi
    done
    return "$status"
}

# Without systemd, only a daemon with the default socket can be found.
replace_daemon() {
    socket=/run/rlockd/rlockd.sock
    [ -S "$socket" ] || return 0
    user=$(stat -c %U "$socket")
    error=$(rlock_as "$user" "$socket" 'admin replace' 2>&1) && return
    # A daemon that was killed has left its socket. A daemon that hangs gives the same exit status.
    case $error in
    *'no daemon at '*'Connection refused'*) return 0 ;;
    esac
    printf '%s\n' "$error" >&2
    echo "The daemon continues with the old program. Read the cause in its log, and restart it." >&2
    return 1
}

upgrade() {
    add_user
    add_password_file /etc/rlockd
    if is_systemd_running; then
        systemctl daemon-reload
        replace_services
    else
        replace_daemon
    fi
}

case ${1-} in
install)
    if has systemctl; then
        systemctl --quiet enable rlockd.service rlockd.socket
    fi
    upgrade # a daemon of `make install` might be running
    if lacks_url "$prefix/sbin/rlockd" /etc/rlockd/rlockd.conf; then
        # A client then makes the daemon try to start, and learns the cause.
        ! is_systemd_running || systemctl start rlockd.socket
        ask_for_url
    elif is_systemd_running; then
        systemctl start rlockd.service
    else
        echo "systemd is not running, so the daemon was not started; see rlockd-installing(7)."
    fi
    ;;
upgrade)
    upgrade
    ;;
remove)
    if is_systemd_running; then
        systemctl stop 'rlockd.s*' 'rlockd@*' # with patterns, a missing unit is no error
    else
        echo "systemd is not running, so no daemon was stopped."
    fi
    if has systemctl; then
        for unit in rlockd.service rlockd.socket rlockd@.service rlockd@.socket; do
            systemctl --quiet disable "$unit" || true
        done
    fi
    ;;
*)
    echo "usage: service.sh install | upgrade | remove" >&2
    exit 64
    ;;
esac
