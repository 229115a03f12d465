# shellcheck shell=bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# The checks of run.sh that shut the system down. Redis and a second daemon run outside, as the
# other host, where a standby waits for each key of the holders that shutdown_host.sh starts.
#
# shellcheck disable=SC2034,SC2154 # build, limit_s, init_pid and nspawn_pid belong to run.sh

other='' other_pids=()

# The name of each holder, and its key.
declare -A keys=([leader]=scheduler/leader [take]=disk [slow]=slow [next]=next [cron]=cron
    [stubborn]=stubborn [program]=program [jobs]=jobs [leftover]=leftover)

# verify DESCRIPTION COMMAND...: prints the line of a check. A failure does not end the run.
n_failed=0
verify() {
    if "${@:2}"; then
        echo "  ok      $1"
    else
        echo "  FAILED  $1"
        n_failed=$((n_failed + 1))
    fi
}

# await COMMAND...: waits until it succeeds, and ends the run if it never does.
await() {
    local end=$((SECONDS + limit_s))
    until "$@" >/dev/null 2>&1; do
        if [ "$SECONDS" -gt "$end" ]; then
            echo "  FAILED  in vain: $*; see $build/service/console.log"
            exit 1
        fi
        sleep 0.1
    done
}

# --- the other host -------------------------------------------------------------------------------

start_other_host() {
    other=$(mktemp -d)
    install -d -m 777 "$other/mnt"
    dpkg-deb -x "$build"/rlockd_*.deb "$other"
    dpkg-deb -x "$build"/librlock0_*.deb "$other"
    redis-server --port 0 --unixsocket "$other/mnt/redis.sock" --save '' --dir "$other" >/dev/null &
    other_pids+=($!)
    printf '%s\n' '[listen]' "socket = $other/rlockd.sock" '[session]' "journal = $other/journal" \
        '[redis]' "url = unix://$other/mnt/redis.sock" >"$other/rlockd.conf"
    env -i "$other/usr/sbin/rlockd" -c "$other/rlockd.conf" 2>"$other/rlockd.log" &
    other_pids+=($!)
    other_rlock=("$other/usr/bin/rlock" --socket "$other/rlockd.sock")
    await "${other_rlock[@]}" run ready true
}

stop_other_host() {
    [ -n "$other" ] || return 0
    kill "${other_pids[@]}" 2>/dev/null || true
    wait "${other_pids[@]}" || true
    rm -rf "$other"
}

has_standby() {
    "${other_rlock[@]}" show "$1" | grep '^waiting'
}

# start_standby NAME: records when the other host gets the key of that holder.
start_standby() {
    await test -s "$other/mnt/$1.alive"
    "${other_rlock[@]}" run -q -w forever "${keys[$1]}" -- date +%s%6N >"$other/$1.taken" &
    other_pids+=($!)
    await has_standby "${keys[$1]}"
}

# --- the checks -----------------------------------------------------------------------------------

# is_handed_over NAME: whether the other host got the key after the holder's end, within a second.
is_handed_over() {
    local taken_us gap_ms
    taken_us=$(cat "$other/$1.taken")
    if [ -z "$taken_us" ]; then
        echo "          $1: the key is still locked"
        return 1
    fi
    gap_ms=$(((taken_us - $(tail -n 1 "$other/mnt/$1.alive")) / 1000))
    echo "          $1: handed over after $gap_ms ms"
    [ "$gap_ms" -ge 0 ] && [ "$gap_ms" -lt 1000 ]
}

# finishes NAME: the same, and the holder had all the time that it needed to stop.
finishes() {
    is_handed_over "$1" && [ -e "$other/mnt/$1.finished" ]
}

servers_stop_last() {
    ! grep -Lx inactive "$other"/mnt/servers/* | sed 's|.*/|          too early: |' | grep .
}

has_halted() {
    ! kill -0 "$nspawn_pid"
}

shut_down() {
    inside systemctl poweroff 2>/dev/null || true # the shutdown can kill systemctl
    await has_halted
    init_pid=''
}

check_hand_overs() {
    local name
    copy_system
    boot --bind="$other/mnt:/mnt"
    inside bash /root/shutdown_host.sh >"$build/service/shutdown_host.log" 2>&1 ||
        { cat "$build/service/shutdown_host.log" && exit 1; }
    for name in "${!keys[@]}"; do
        start_standby "$name"
    done
    await test -s "$other/mnt/last.alive"
    shut_down
    sleep 1 # the time that the last hand-over is allowed to take

    verify "shut down: the leader recipe hands over within a second" finishes leader
    verify "so does the recipe with rlock take" finishes take
    verify "so does a leader without -k, with a program that stops slowly" finishes slow
    verify "so does a unit that stops after that one" finishes next
    verify "a cron job is terminated, and hands over within a second" finishes cron
    verify "so is a program that holds its lock itself" finishes program
    verify "so is a client of rlockd@jobs" finishes jobs
    verify "a cron job that ignores SIGTERM is killed, and hands over" is_handed_over stubborn
    verify "a unit that stops after the daemon is left alone" test -e "$other/mnt/last.spared"
    verify "a unit that starts for the shutdown finishes" test -e "$other/mnt/sync.finished"
    verify "so does the next one, which locks late" test -e "$other/mnt/late.finished"
    verify "so does one that waits for the daemon's stop" test -e "$other/mnt/final.finished"
    verify "a start job from before the shutdown is terminated" finishes leftover
    verify "a local Redis, Valkey or Sentinel stops after the daemon" servers_stop_last
}

# Boots the same system again. The watchdog does not act on a unit that is stopping.
check_hung_daemon() {
    local begin
    rm "$root/etc/cron.d/check" "$root"/etc/systemd/system/{sync,late}.service
    boot
    inside systemctl kill --signal=STOP rlockd
    begin=$SECONDS
    shut_down
    verify "a daemon that hangs does not hold up the shutdown" test $((SECONDS - begin)) -lt 50
}

check_shutdown() {
    start_other_host
    check_hand_overs
    check_hung_daemon
    [ "$n_failed" = 0 ]
}
