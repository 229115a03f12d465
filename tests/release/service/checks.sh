#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# The checks of the Debian packages, which run.sh runs in the system that it has booted, as root.
# Each continues from the state of the one before.
set -u
cd /root || exit 1
# shellcheck source=tests/release/service/helpers.sh
. ./helpers.sh

n_lines() {
    journalctl -u rlockd.service -u rlockd.socket -o cat | wc -l
}

# said TEXT: whether the daemon has logged this.
said() {
    journalctl --sync
    journalctl -u rlockd.service -o cat "${@:2}" | grep -qF -- "$1"
}

# crowd PID: starts clients after that daemon has gone, and before the next one is there. Each must
# get its lock.
crowd() {
    local pids=() i
    await fails kill -0 "$1"
    for i in 1 2 3 4 5; do
        rlock run "crowd/$i" true &
        pids+=($!)
    done
    for i in "${pids[@]}"; do
        wait "$i"
    done
}

# --- installed ------------------------------------------------------------------------------------

installs() {
    useradd alice
    useradd bob
    dpkg -i librlock0_*.deb rlockd_*.deb >said
    usermod -aG rlockd alice
    systemctl -q is-enabled rlockd.service rlockd.socket
    awaits_its_url said
    use_own_redis /etc/rlockd/rlockd.conf.d/base.conf
    systemctl restart rlockd
    systemctl -q is-active rlockd.service rlockd.socket
    [ "$(stat -c %U:%G:%a /run/rlockd/rlockd.sock)" = rlockd:rlockd:660 ]
    [ -z "$(dpkg -V rlockd)" ]
    said 'other hosts share locks with this host only if they use the same Redis'
}

has_notices() {
    local library
    for library in jansson ncurses uthash; do
        grep -q "$library" /usr/share/rlockd/NOTICES
        grep -q "$library" /usr/share/doc/rlockd/copyright
    done
    grep -q uthash /usr/share/doc/librlock0/copyright
}

units_are_clean() {
    local said
    said=$(systemd-analyze verify --man=no rlockd{,@a}.{service,socket} 2>&1)
    echo "$said"
    [ -z "$said" ]
}

starts_by_its_socket() {
    systemctl stop rlockd.service
    [ "$(main_pid)" = 0 ]
    [ "$(rlock ping)" = pong ]
    await systemctl -q is-active rlockd.service
}

serves_its_group() {
    [ "$(as alice rlock run demo -- printenv RLOCK_KEY)" = demo ]
}

# bob is not in the group rlockd, and /usr/sbin is not in his $PATH.
gives_anybody_a_sandbox() {
    local folder sandbox=(as bob env PATH=/usr/bin rlock sandbox --)
    folder=$("${sandbox[@]}" rlock run -n sandboxed printenv RLOCK_SANDBOX)
    [ -n "$folder" ]
    [ ! -e "$folder" ]
    "${sandbox[@]}" rlock doctor
    [ "$(rlock history --json | grep -c sandboxed)" = 0 ]
}

refuses_others() {
    local status=0 said
    said=$(as bob rlock run demo -- true 2>&1) || status=$?
    echo "$said"
    [ "$status" = 69 ]
    grep -q 'join the group rlockd' <<<"$said"
}

has_status() {
    [ "$(systemctl show -P StatusText rlockd)" = "$1" ]
}

tells_its_status() {
    rlock run demo -- sleep 30 &
    await has_status 'holding 1 lock, 0 waiting, Redis connected'
    kill $!
}

# Fields, by which an administrator finds the lines about a lock or a user.
logs_fields() {
    rlock run field -- sh -c 'touch field; exec sleep 30' &
    await test -e field
    rlock force-unlock field
    fails wait $!
    journalctl --sync
    journalctl -u rlockd -o cat RLOCKD_KEY=field RLOCKD_REASON=forced RLOCKD_UID=0 -p warning |
        grep -q '^lost key="field" fence='
    journalctl -u rlockd -o cat RLOCKD_KEY=field | grep -q '^force_unlock key="field"'
}

# --- its configuration ----------------------------------------------------------------------------

reloads() {
    local pid
    pid=$(main_pid)
    configure '[lease]' 'ttl = 7s'
    systemctl reload rlockd
    rlock call hello | grep -q '"ttl_ms": *7000'
    [ "$(main_pid)" = "$pid" ]
}

refuses_a_bad_reload() {
    configure '[lease]' 'ttl = 7' 'nix = 1'
    fails systemctl reload rlockd
    said 'check.conf:2: [lease] ttl: must be' -p err
    said 'check.conf:3: [lease] nix: there is no such option' -p err
    rlock call hello | grep -q '"ttl_ms": *7000'
}

# Waiting clients make systemd start the daemon again and again. This must end, and they must get an
# error.
gives_up_a_bad_start() {
    local n
    n=$(n_lines)
    fails systemctl restart rlockd
    fails rlock ping
    await systemctl -q is-failed rlockd.socket
    fails rlock ping
    journalctl --sync
    echo "$(($(n_lines) - n)) lines"
    [ $(($(n_lines) - n)) -lt 100 ]
    rm /etc/rlockd/rlockd.conf.d/check.conf
    await systemctl restart rlockd # systemd refuses for another second or two
    [ "$(rlock ping)" = pong ]
}

# Each attempt to start the daemon opens the socket again, and an administrator may need many.
opens_its_socket_often() {
    systemctl stop rlockd.service
    for _ in $(seq 10); do
        systemctl restart rlockd.socket
    done
    [ "$(rlock ping)" = pong ]
}

reads_its_credential() {
    (umask 077 && echo s3cret >/etc/rlockd/rlockd.password)
    redis-cli config set requirepass s3cret
    configure '[redis]' 'password_file = /run/credentials/rlockd.service/redis-password'
    systemctl stop rlockd.service rlockd.socket
    rlockd -t
    systemctl restart rlockd
    rlockd -t
    systemctl reload rlockd
    rlock run demo true
    rm /etc/rlockd/rlockd.conf.d/check.conf
    redis-cli -a s3cret config set requirepass ''
    systemctl restart rlockd
    rlock run demo true # although the file is left over
    rm /etc/rlockd/rlockd.password
    systemctl restart rlockd
}

has_pending_change() {
    { "$@" rlock doctor --json || true; } | grep pending_
}

# systemd 252 also copies the password at a reload. A plain SIGHUP is the other versions' reload.
reports_a_new_password() {
    fails has_pending_change
    (umask 077 && echo s3cret >/etc/rlockd/rlockd.password)
    has_pending_change as alice
    systemctl kill -s HUP rlockd
    has_pending_change
    systemctl restart rlockd
    fails has_pending_change as alice
    touch /etc/rlockd/rlockd.password
    fails has_pending_change
    rm /etc/rlockd/rlockd.password
    has_pending_change
    systemctl restart rlockd
}

# The administrator sets the group of the socket, which stays when the daemon starts.
keeps_another_group() {
    mkdir -p /etc/systemd/system/rlockd.socket.d
    printf '[Socket]\nSocketGroup=bob\n' >/etc/systemd/system/rlockd.socket.d/group.conf
    systemctl daemon-reload
    systemctl stop rlockd.service rlockd.socket
    rm -rf /run/rlockd
    systemctl start rlockd.socket
    as bob rlock run demo true
    [ "$(stat -c %G /run/rlockd/rlockd.sock)" = bob ]
    rm -r /etc/systemd/system/rlockd.socket.d
    systemctl daemon-reload
    systemctl restart rlockd.socket
}

runs_another_one() {
    echo '[redis]
url = redis://127.0.0.1:6379/1' >/etc/rlockd/rlockd@jobs.conf
    systemctl start rlockd@jobs
    RLOCK_SOCKET=/run/rlockd@jobs/rlockd.sock \
        rlock run demo -- redis-cli -n 1 exists demo | grep -qx 1
}

# A container sees only the directory of the socket, not the daemon's.
serves_containers() {
    test -e /run/rlockd/journal
    systemd-run --quiet --wait --pipe -p BindReadOnlyPaths=/run/rlockd/socket:/run/rlockd \
        sh -euc 'test ! -e /run/rlockd/journal; rlock run demo true'
}

# The daemon's user owns /run/rlockd, so root must not follow a symbolic link there.
socket_follows_no_link() {
    install -d -m 700 /run/private
    echo kept >/run/private/rlockd.sock
    systemctl stop rlockd.service rlockd.socket
    as rlockd rm -r /run/rlockd/socket
    as rlockd ln -s /run/private /run/rlockd/socket
    systemctl start rlockd.socket
    systemctl stop rlockd.socket
    [ "$(stat -c %U:%a /run/private)" = root:700 ]
    [ "$(cat /run/private/rlockd.sock)" = kept ]
    rm -r /run/private /run/rlockd/socket
    systemctl start rlockd
}

# The link leads to a socket that only root can use. The only connection there is that of the check.
upgrade_follows_no_link() {
    printf '%s\n' '[listen]' 'socket = /root/private.sock' 'mode = 0600' >private.conf
    use_own_redis private.conf
    rlockd -c private.conf &
    await test -S private.sock
    as rlockd ln -sf /root/private.sock /run/rlockd@jobs/rlockd.sock
    DPKG_MAINTSCRIPT_PACKAGE=rlockd DPKG_MAINTSCRIPT_NAME=postinst \
        /var/lib/dpkg/info/rlockd.postinst configure 0.8.0
    RLOCK_SOCKET=private.sock rlock stats --prometheus | grep -x 'rlockd_connections_total 1'
    kill $!
    wait $!
    systemctl restart rlockd@jobs.socket rlockd@jobs.service
}

# The service of rlock(1), word for word, with a backup that looks for its lock.
holds_a_lock_for_a_service() {
    example take-service >/run/systemd/system/backup.service
    printf '#!/bin/sh\nredis-cli exists disk >/root/seen; stat -c %%a /run/backup >>/root/seen\n' \
        >/usr/local/bin/backup
    chmod +x /usr/local/bin/backup
    systemctl daemon-reload
    systemctl start backup
    [ "$(paste -sd ' ' seen)" = '1 700' ]
    [ "$(redis-cli exists disk)" = 0 ]
    rm seen /usr/local/bin/backup /run/systemd/system/backup.service
}

# Where the host hides the processes of others, the daemon must not show them to all.
keeps_processes_hidden() {
    mount -o remount,hidepid=invisible /proc
    systemctl restart rlockd
    grep -E '^[^ ]+ /proc proc [^ ]*hidepid=(invisible|2)' "/proc/$(main_pid)/mounts"
    mount -o remount,hidepid=off /proc
    systemctl restart rlockd
}

# --- its ends -------------------------------------------------------------------------------------

# begin_override SETTING: changes the service, until end_override.
begin_override() {
    mkdir -p /run/systemd/system/rlockd.service.d
    printf '[Service]\n%s\n' "$1" >/run/systemd/system/rlockd.service.d/check.conf
    systemctl daemon-reload
}

end_override() {
    rm -r /run/systemd/system/rlockd.service.d
    systemctl daemon-reload
}

restarts_without_refusing() {
    local pid
    begin_override ExecStartPre='sleep 1' # time enough for the crowd
    pid=$(main_pid)
    systemctl restart --no-block rlockd
    crowd "$pid"
    end_override
    is_new "$pid"
}

# The command that ends the clients at a shutdown also runs at a restart.
restart_ends_no_client() {
    rlock run demo -- sh -c 'touch held; until test -e enough; do sleep 0.1; done' &
    await test -e held
    systemctl restart rlockd
    rlock admin shutdown | grep 'not shutting down'
    touch enough
    wait $!
    rm held enough
}

is_killed_without_refusing() {
    local pid
    for _ in 1 2 3; do
        pid=$(main_pid)
        kill -KILL "$pid"
        crowd "$pid"
        is_new "$pid"
    done
}

# With the unit's own WatchdogSec this would take 40 seconds.
is_watched() {
    local pid
    begin_override WatchdogSec=2s
    systemctl restart rlockd
    pid=$(main_pid)
    kill -STOP "$pid"
    await is_new "$pid"
    said 'Watchdog timeout'
    end_override
    systemctl restart rlockd
}

# replaced PID: whether the process is the same, and runs the program that is on disk now.
replaced() {
    [ "$(readlink "/proc/$1/exe")" = /usr/sbin/rlockd ] && systemctl -q is-active rlockd
}

# The same package with a higher number. The process and its locks are the same before and after.
upgrades() {
    local pid jobs_pid
    pid=$(main_pid)
    jobs_pid=$(systemctl show -P MainPID rlockd@jobs)
    rlock run upgraded -- sh -c 'touch held; until test -e enough; do sleep 0.1; done' &
    await test -e held
    echo '# changed' >>/etc/rlockd/rlockd.conf
    dpkg-deb -R rlockd_*.deb new
    sed -i 's/^Version: .*/&+1/' new/DEBIAN/control
    dpkg-deb -b new new.deb
    dpkg -i new.deb
    replaced "$pid"
    replaced "$jobs_pid"
    [ "$(main_pid)" = "$pid" ]
    [ "$(redis-cli exists upgraded)" = 1 ]
    touch enough
    wait $!
    rm held enough
    grep -qx '# changed' /etc/rlockd/rlockd.conf
}

# Holders do not notice, if the daemon comes back in time.
stops() {
    rlock run demo -- sh -c 'touch held; until test -e enough; do sleep 0.1; done' &
    await test -e held
    systemctl stop rlockd.socket rlockd.service
    fails test -e /run/rlockd/rlockd.sock
    fails rlock ping
    systemctl start rlockd
    touch enough
    wait $!
    [ "$(redis-cli exists demo)" = 0 ]
}

# Only the log and the user stay; another user must not get its number.
is_purged() {
    runs rlockd
    local left
    systemctl start rlockd
    systemctl -q is-active rlockd@jobs
    dpkg -P rlockd librlock0
    left=$(find / -xdev \( -path /proc -o -path /sys -o -path /root -o -path /var/log \) -prune \
        -o -name '*rlock*' -print)
    left+=$(find /run /etc /var/lib/systemd -name '*rlock*')
    left+=$(systemctl list-units --all --plain --no-legend 'rlockd*')
    echo "$left"
    [ -z "$left" ]
    fails runs rlockd
}

# --- the remedies of rlock doctor -----------------------------------------------------------------

# obey TEXT COMMAND...: runs the remedy that begins with this text in the output of the command.
obey() {
    local text=$1 said remedy
    shift
    said=$("$@" 2>&1) || true
    echo "$said"
    remedy=$(grep -o "$text.*" <<<"$said")
    type_in <<<"$remedy"
}

# Runs remedy_restart(). The files and the unit are those of the instance.
cures_a_missing_password() {
    local pid report
    export RLOCK_SOCKET=/run/rlockd@jobs/rlockd.sock
    pid=$(main_pid)
    redis-cli config set requirepass s3cret
    systemctl restart rlockd@jobs
    report=$(rlock doctor) || true
    echo "$report"
    grep 'token that rotates' <<<"$report"
    (umask 077 && echo s3cret >"$(grep -o '/etc/[^ ]*\.password' <<<"$report")")
    obey 'sudo systemctl restart' rlock doctor
    rlock run demo true
    [ "$(main_pid)" = "$pid" ]
    redis-cli -a s3cret config set requirepass ''
    rm /etc/rlockd/rlockd@jobs.password
    systemctl restart rlockd@jobs
}

cures_a_missing_group() {
    useradd carol
    obey 'sudo usermod -aG' as carol rlock doctor
    as carol rlock run demo true
}

cures_a_service_that_is_down() {
    systemctl disable --now rlockd.service rlockd.socket
    obey 'sudo systemctl enable' rlock doctor
    rlock run demo true

    configure '[redis]' 'url = nonsense'
    fails systemctl restart rlockd
    fails rlock ping
    await systemctl -q is-failed rlockd.socket
    rm /etc/rlockd/rlockd.conf.d/check.conf
    await obey 'sudo systemctl restart' rlock doctor # systemd refuses for another second or two
    rlock run demo true

    systemctl mask --now rlockd.service
    systemctl stop rlockd.socket
    obey 'sudo systemctl' rlock doctor # sudo systemctl unmask, and the command that starts it
    rlock run demo true

    export RLOCK_SOCKET=/run/rlockd@jobs/rlockd.sock
    systemctl stop rlockd.service rlockd.socket rlockd@jobs.service rlockd@jobs.socket
    obey 'sudo systemctl enable' rlock doctor
    rlock run demo true
    systemctl disable rlockd@jobs
    systemctl start rlockd
}

# unavailable TEXT COMMAND...: expects the status 69, and this text. Leaves the output in ./report.
unavailable() {
    local text=$1 status=0
    shift
    "$@" >report 2>&1 || status=$?
    cat report
    [ "$status" = 69 ]
    grep -qF -- "$text" report
}

# fails_to_start SERVICE: systemd's limit on starts does not prevent the attempt.
fails_to_start() {
    systemctl stop "$1.socket" "$1.service"
    systemctl reset-failed 'rlockd*'
    fails systemctl restart "$1"
}

# Runs remedy_doctor_as_root().
names_a_bad_configuration() {
    export RLOCK_SOCKET=/run/rlockd@bad/rlockd.sock
    printf '[redis]\nearlier = 1\n' >/etc/rlockd/rlockd@bad.conf
    fails_to_start rlockd@bad
    unavailable '"rlock doctor"' rlock ping
    unavailable '"rlock doctor"' rlock run -w 1 demo true

    printf '[redis]\nlater = 1\n' >/etc/rlockd/rlockd@bad.conf
    fails_to_start rlockd@bad
    unavailable 'rlockd@bad.conf:2: [redis] later' rlock doctor
    fails grep -E 'earlier|overloaded' report
    fails_to_start rlockd@bad
    systemctl stop rlockd@bad.socket
    unavailable '"id":"no_daemon"' rlock doctor --json
    jq -r '.findings[0].message' report | grep 'rlockd@bad.conf:2'
    unset RLOCK_SOCKET
    unavailable 'rlockd@bad.conf:2' \
        obey 'sudo rlock doctor' as alice rlock doctor --socket /run/rlockd@bad/rlockd.sock
    rm /etc/rlockd/rlockd@bad.conf
}

names_other_failures() {
    # Another daemon has the journal, so systemd restarts the service for ever.
    configure '[session]' 'journal = /run/rlockd/other.journal'
    RLOCKD_LISTEN_SOCKET=/run/rlockd/other.sock \
        setpriv --reuid rlockd --regid rlockd --clear-groups rlockd &
    await rlock ping --socket /run/rlockd/other.sock
    fails_to_start rlockd
    unavailable 'another rlockd' rlock doctor
    systemctl stop rlockd
    kill $!
    wait $!
    rm /etc/rlockd/rlockd.conf.d/check.conf /run/rlockd/other.*

    begin_override WorkingDirectory=/missing
    fails_to_start rlockd
    unavailable 'CHDIR' rlock doctor --json
    fails grep 'another rlockd' report
    end_override

    mkdir /run/systemd/system/rlockd.socket.d
    printf '[Socket]\nSocketGroup=missing\n' >/run/systemd/system/rlockd.socket.d/check.conf
    systemctl daemon-reload
    fails_to_start rlockd
    unavailable 'group missing' rlock doctor
    rm -r /run/systemd/system/rlockd.socket.d
    systemctl daemon-reload
    obey 'sudo systemctl restart' rlock doctor
    rlock run demo true
}

# --- the manual, word for word --------------------------------------------------------------------

follows_the_manual() {
    local report
    mkdir build
    cp librlock0_*.deb rlockd_*.deb build
    echo '127.0.0.1 redis.example.net' >>/etc/hosts
    redis-cli config set requirepass s3cret
    example install | type_in
    echo s3cret >/etc/rlockd/rlockd.password
    example install-conf >/etc/rlockd/rlockd.conf.d/local.conf
    # The doctor finds one problem: there is no second host.
    report=$(example install-check | type_in) || fails grep -E '^wrong|lost data' <<<"$report"
    grep 'no prefix' <<<"$report"
    grep '^alone  no other host' <<<"$report"
    [ "$(as alice rlock run k redis-cli --no-auth-warning -a s3cret exists k)" = 1 ]
}

runs_the_timer_recipe() {
    example timer-service >/etc/systemd/system/backup.service
    example timer >/etc/systemd/system/backup.timer
    printf '#!/bin/sh\necho "$@" >>/root/backups\n' >/usr/local/bin/backup
    chmod +x /usr/local/bin/backup
    systemctl enable --now backup.timer
    systemctl show -P NextElapseUSecRealtime backup.timer | grep 03:00:00
    systemctl start backup.service
    systemctl start backup.service
    [ "$(cat backups)" = --all ]
    rlock jobs backup | grep '^backup  *ok '
    await eval 'journalctl -t rlock | grep "it has already run"'
}

records_a_stopped_job_as_failed() {
    rlock force-unlock backup
    printf '%s\n' '#!/bin/sh' 'trap "exit 0" TERM' 'touch /root/began' \
        'while :; do sleep 1; done' >/usr/local/bin/backup
    systemctl start --no-block backup.service
    await test -e began
    systemctl stop backup.service
    await eval '(rlock jobs backup || true) | grep "^backup  *failed .* exit=143 "'
}

logs_why_a_cron_job_has_failed() {
    local -x PATH=/usr/local/bin:$PATH
    rlock force-unlock backup
    printf '#!/bin/sh\necho the disk is full >&2; exit 3\n' >/usr/local/bin/backup
    example cron | cut -d ' ' -f 6- | sh
    await eval 'example cron-log | type_in | grep "the disk is full"'
    printf '#!/bin/sh\necho saved\n' >/usr/local/bin/backup
    example cron-rerun | type_in | grep -x saved
    rlock jobs backup | grep '^backup  *ok '
}

runs_the_leader_recipe() {
    local rival
    example leader-service >/etc/systemd/system/scheduler.service
    printf '#!/bin/sh\nsleep 86400\n' >/usr/local/bin/scheduler
    chmod +x /usr/local/bin/scheduler
    example leader-start | type_in
    await runs scheduler
    rlock hold -w forever --pidfile rival.pid scheduler/leader </dev/null &
    rival=$!
    await eval 'rlock show scheduler/leader | grep ^waiting'
    rlock force-unlock scheduler/leader
    await test -s rival.pid
    fails runs scheduler
    await eval 'rlock show scheduler/leader | grep ^waiting'
    kill "$rival"
    await runs scheduler
    systemctl stop scheduler
    fails systemctl is-failed scheduler
    rlock run -n scheduler/leader true
}

# Removing the file in /run stands for the reboot. manual/test_pools.py tests the promise.
runs_the_reboot_recipe() {
    example reboot-install | sed 's|/usr/local/share/|/usr/share/|' | type_in
    printf '#!/bin/sh\ntest -e /root/healthy\n' >/usr/local/bin/check-health
    chmod +x /usr/local/bin/check-health
    [ -z "$(systemd-analyze verify reboot-done.service 2>&1)" ]
    sed 's/systemctl reboot/true/' /usr/local/sbin/reboot-start >reboot-start
    sh -e reboot-start
    rm /run/rebooting
    systemctl start multi-user.target
    await eval 'systemctl show -P SubState reboot-done | grep -x auto-restart'
    fails rlock run -n reboot/1 true
    touch healthy
    await rlock run -n reboot/1 true
}

await redis-cli ping
check installs "installed: enabled, starts once it has a URL, and only its group may connect"
check has_notices "the packages have the notices of the libraries that their programs contain"
check units_are_clean "systemd-analyze verify finds nothing"
check starts_by_its_socket "stopped, and started by the first client"
check serves_its_group "a user of the group gets a lock"
check refuses_others "another user is refused"
check gives_anybody_a_sandbox "that user can run rlock sandbox, which does not use the service"
check tells_its_status "the status says how many locks are held"
check logs_fields "the journal is searched by the fields of a line, such as its key"
check reloads "systemctl reload: the new configuration is in effect when it returns"
check refuses_a_bad_reload "a bad configuration makes it fail, and the log names every fault"
check gives_up_a_bad_start "a daemon that cannot start is not tried for ever; clients hear of it"
check opens_its_socket_often "its socket can be opened again and again"
check reads_its_credential "the password comes as a credential; rlockd -t accepts it at any time"
check reports_a_new_password "doctor names a password that the daemon does not have yet"
check keeps_another_group "the socket keeps the group that an administrator gave it"
check runs_another_one "rlockd@jobs: another daemon with a Redis of its own"
check cures_a_missing_password "doctor's remedy for a password names the files of rlockd@jobs"
check cures_a_missing_group "its remedy for a user without the group works"
check cures_a_service_that_is_down "so do those for a service that is stopped, failed or masked"
check names_a_bad_configuration "after a failed start, doctor prints the error of the last attempt"
check names_other_failures "also in a loop of restarts, and if systemd fails before the daemon runs"
check serves_containers "a container gets the socket, and not the journal beside it"
check socket_follows_no_link "root follows no link of the daemon's user when it opens the socket"
check upgrade_follows_no_link "nor when it upgrades the package"
check holds_a_lock_for_a_service "a lock from a service's first step to its last, as in the recipes"
check keeps_processes_hidden "processes that the host hides stay hidden (hidepid)"
check restarts_without_refusing "restarted: clients that come meanwhile wait and get their locks"
check is_killed_without_refusing "kill -9, three times: the same"
check restart_ends_no_client "a restart neither waits for a holder nor terminates it"
check is_watched "a daemon that hangs is found by the watchdog and started again"
check upgrades "upgraded: a new program, the same process, the same locks, the configuration kept"
check stops "stopped and started: the holder goes on, and leaves no lock behind"
check is_purged "purged: nothing is left"
check follows_the_manual "installed and configured with the commands of the manual"
check runs_the_timer_recipe "the recipe with a timer runs its job once"
check records_a_stopped_job_as_failed "a job that exits with 0 when its unit is stopped has failed"
check logs_why_a_cron_job_has_failed "the journal has the error of a cron job, and a rerun works"
check runs_the_leader_recipe "the recipe for a leader steps down, queues again and stops cleanly"
check runs_the_reboot_recipe "the unit for rolling reboots frees the key once the host is healthy"
