#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: upgrade.sh NEW OLD WORK
#
# Tests the upgrade of a host, and old and new hosts on one Redis: with the programs of two builds,
# and the C programs that run.sh has put into WORK. Prints a line for each check.
set -eu

new=$1 old=$2 work=$3 host_pid='' old_pid='' quoted_pid=''
here=$(realpath "$(dirname "$0")")
# shellcheck source=tests/release/released/checks.sh
. "$here/checks.sh"

# Everything about each lock, except times and the data that the daemon reads from /proc.
list_locks() {
    at "$1" "$2" list --json | python3 -c '
import json, sys
for lock in json.load(sys.stdin)["locks"]:
    lease = lock["lease"]["ttl_ms"]
    holders = [(holder["fence"], holder["uid"], holder.get("note")) for holder in lock["holders"]]
    print(lock["key"], lock["state"], lock.get("mode"), lock.get("limit"), lease, holders)
'
}

# --- the state of an old daemon -------------------------------------------------------------------

# Locks of each kind, held by released programs until `end` is closed. `next` waits for one of them.
hold_all() {
    local -x LD_LIBRARY_PATH=$old # today's librlock has no session with that daemon
    [ -p end ] || mkfifo end
    exec 8<>end
    at "$1" "$old/rlock" run --note 'a note' -K second first -- cat end 8>&- &
    holders=$!
    at "$1" "$old/rlock" run --limit 3 --ttl 20 few -- cat end 8>&- &
    holders="$holders $!"
    at "$1" "$old/rlock" run --shared shared -- cat end 8>&- &
    holders="$holders $!"
    at "$1" "$old/rlock" take --for 1h detached >token
    until_true all_are_held "$1"
    at "$1" "$old/rlock" run -w 1m first -- true 8>&- &
    next=$!
    until_true waits "$1" first
    list_locks "$1" "$old/rlock" >before
}

all_are_held() {
    [ "$(list_locks "$1" "$old/rlock" | grep -c ' held ')" = 5 ]
}

waits() {
    at "$1" "$new/rlock" show --json "$2" | grep -q '"waiting_count":1'
}

# All locks go on with the new daemon, and are given back.
all_goes_on() {
    local pid
    until_true waits "$1" first
    list_locks "$1" "$new/rlock" >after
    diff before after
    exec 8>&-
    for pid in $holders $next; do
        wait "$pid"
    done
    at "$1" "$new/rlock" give detached "$(cat token)"
    until_true nothing_is_held "$1"
}

nothing_is_held() {
    [ -z "$(list_locks "$1" "$new/rlock")" ]
}

opens_the_journal() {
    start host "$old/rlockd"
    hold_all host
    kill -KILL "$host_pid"
    wait "$host_pid" || true
    start host "$new/rlockd"
    all_goes_on host
    kill -TERM "$host_pid"
    wait "$host_pid"
}

# replace_by COMMAND...: replaces the program on disk, and then the running one, as administrators
# do.
replace_by() {
    cp "$old/rlockd" program
    start host ./program
    hold_all host
    cp "$new/rlockd" next
    mv next program
    "$@"
    until_true test "/proc/$host_pid/exe" -ef program
    all_goes_on host
    kill -TERM "$host_pid"
    wait "$host_pid"
}

is_replaced_by_command() {
    replace_by at host "$old/rlock" admin replace
}

is_replaced_by_signal() {
    # shellcheck disable=SC2016 # start() sets it
    replace_by eval 'kill -USR2 "$host_pid"'
}

# Between the unpacking of a package and the replacement, today's rlock meets the old daemon. The
# command leaves a process behind, which keeps the lock after rlock itself has ended.
serves_the_new_command() {
    cp "$old/rlockd" program
    start host ./program
    [ -p end ] || mkfifo end
    exec 8<>end
    at host "$new/rlock" run -K second first -- sh -c 'cat end >/dev/null 2>&1 &' 8>&-
    exits 1 at host "$new/rlock" run -n second -- true
    cp "$new/rlockd" next
    mv next program
    at host "$new/rlock" admin replace
    exits 1 at host "$new/rlock" run -n first -- true
    exec 8>&-
    until_true nothing_is_held host
    kill -TERM "$host_pid"
    wait "$host_pid"
}

# The daemon of 0.3.0 refuses the parameter `early_reply`, and the lock must be released anyway.
serves_the_new_drop_in() {
    start host "$old/rlockd"
    at host env PYTHONPATH="$here/../../../proto/python" python3 -B -c '
from rlock.compat import Lock
with Lock(None, "short"):
    pass
assert Lock(None, "short").acquire(blocking=False)
'
}

is_replaced_in_the_middle() {
    cp "$old/rlockd" program
    start host ./program
    cp "$new/rlockd" next
    mv next program
    python3 "$here/half_done.py" host.sock env RLOCK_SOCKET=host.sock "$new/rlock" admin replace
    kill -TERM "$host_pid"
    wait "$host_pid"
}

# Daemons before 0.6.0 keep the session of a detached lock if they drop the request that unlocks it.
ends_leaked_sessions() {
    end_leaked_session_by crash_and_start
    end_leaked_session_by at host "$new/rlock" admin replace
}

end_leaked_session_by() {
    cp "$old/rlockd" program
    start host ./program
    at host "$old/rlock" take --for 1h leaked >token
    python3 "$here/drop_unlock.py" host.sock "$host_pid" leaked "$(cat token)"
    until_true nothing_is_held host
    cp "$new/rlockd" next
    mv next program
    "$@"
    until_true nothing_is_detached
    kill -TERM "$host_pid"
    wait "$host_pid"
}

nothing_is_detached() {
    at host "$new/rlock" stats --json | grep '"detached":0'
}

# Version 0.1.0 takes the quotes as part of the prefix, so its locks have other names in Redis.
keeps_its_prefix() {
    cp "$old/rlockd" program
    mkdir quoted.conf.d
    printf '[lease]\nprefix = "app:"\n' >quoted.conf.d/prefix.conf
    start quoted ./program
    at quoted "$old/rlock" take --for 1h named >token
    cp "$new/rlockd" next
    mv next program
    exits 1 at quoted "$old/rlock" admin replace
    exits 1 test "/proc/$quoted_pid/exe" -ef program
    at quoted "$old/rlock" give named "$(cat token)"
}

keeps_many_readers() {
    cp "$old/rlockd" program
    start host ./program
    cp "$new/rlockd" next
    mv next program
    coproc readers { python3 "$here/readers.py" host.sock 1000; }
    ask_readers lock
    at host "$old/rlock" admin replace
    test "/proc/$host_pid/exe" -ef program
    kill -KILL "$host_pid"
    wait "$host_pid" || true
    start host ./program
    ask_readers resume
    exits 1 at host "$new/rlock" run -n many -- true
    ask_readers unlock
    at host "$new/rlock" run -n many -- true
    kill -TERM "$host_pid"
    wait "$host_pid"
}

# ask_readers STEP: fails if readers.py ends instead of reporting success.
ask_readers() {
    echo "$1" >&"${readers[1]}"
    read -r _ <&"${readers[0]}"
}

# --- an old and a new host on one Redis -----------------------------------------------------------

start_both() {
    start old "$old/rlockd"
    start new "$new/rlockd"
}

# take_turns HOST BUILD: each command finds no other one at work, and has a larger fence than all
# before.
take_turns() {
    for _ in $(seq 20); do
        # shellcheck disable=SC2016 # the variable is the command's
        at "$1" "$2/rlock" run turns -- \
            sh -c 'mkdir inside && echo "$RLOCK_FENCE" >>fences && rmdir inside'
    done
}

exclude_each_other() {
    local pid pids=()
    start_both
    rm -f fences
    for _ in 1 2; do
        take_turns old "$old" &
        pids+=($!)
        take_turns new "$new" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do
        wait "$pid"
    done
    [ "$(wc -l <fences)" = 80 ]
    sort -n -c fences
}

# keep_busy HOST: one of several clients, so that a request always waits on that host.
keep_busy() {
    until [ -e served ]; do
        at "$1" "${!1}/rlock" run -w 1m busy -- sh -c 'touch began && sleep 0.2'
    done
}

# A host whose requests never end lets the other host have the key, again and again.
starve_neither() {
    local busy other pid pids
    start_both
    for busy in old new; do
        [ "$busy" = old ] && other=new || other=old
        rm -f began served
        pids=()
        for _ in 1 2 3; do
            keep_busy "$busy" &
            pids+=($!)
        done
        until_true test -e began
        for _ in 1 2 3; do
            at "$other" "${!other}/rlock" run -w 1m busy -- true
        done
        touch served
        for pid in "${pids[@]}"; do
            wait "$pid"
        done
    done
}

# One holder on each host, and then no more are allowed on either.
share_with_each_other() {
    local host pids=()
    start_both
    [ -p end ] || mkfifo end
    exec 8<>end
    for host in old new; do
        at "$host" "${!host}/rlock" run --limit 2 few -- cat end 8>&- &
        pids+=($!)
        at "$host" "${!host}/rlock" run --shared shared -- cat end 8>&- &
        pids+=($!)
    done
    for host in old new; do
        until_true holds "$host" few
        until_true holds "$host" shared
    done
    for host in old new; do
        exits 1 at "$host" "${!host}/rlock" run -n --limit 2 few -- true
        exits 1 at "$host" "${!host}/rlock" run -n shared -- true
        exits 0 at "$host" "${!host}/rlock" run -n --shared shared -- true
    done
    exec 8>&-
    wait "${pids[@]}"
}

holds() {
    list_locks "$1" "$new/rlock" | grep -q "^$2 held "
}

# Each tells the other one who holds a lock, and takes back what was taken there. So does a new
# daemon in the place of the old one, which goes by the old one's name.
understand_each_other() {
    cp "$old/rlockd" program
    start old ./program
    start new "$new/rlockd"
    ask_each_other
    cp "$new/rlockd" next
    mv next program
    at old "$old/rlock" admin replace
    until_true test "/proc/$old_pid/exe" -ef program
    ask_each_other
}

ask_each_other() {
    local here there
    for here in old new; do
        [ "$here" = old ] && there=new || there=old
        at "$here" "${!here}/rlock" take --for 1h "of-$here" >token
        until_true names_holder "$there" "of-$here"
        at "$there" "${!there}/rlock" give "of-$here" "$(cat token)"
        until_true nothing_is_held "$here"
    done
}

names_holder() {
    at "$1" "${!1}/rlock" show --json "$2" | grep '"elsewhere":{"host":'
}

# start_lingering NAME BUILD DURATION
start_lingering() {
    mkdir -p "$1.conf.d"
    printf '[lease]\nlinger = %s\n' "$3" >"$1.conf.d/linger.conf"
    start "$1" "$2/rlockd"
}

count_attempts() {
    at "$1" "$new/rlock" stats | sed -n 's/^attempts  *//p'
}

# Before 0.3.0, a try can only estimate how long the release takes, so a busy machine can defeat it.
tries_get_lingering_keys() {
    local here there before
    start_lingering lingering_old "$old" 1h
    start_lingering lingering_new "$new" 1h
    for here in old new; do
        [ "$here" = old ] && there=new || there=old
        at "lingering_$there" "${!there}/rlock" run -w 1m "ready-$there" -- true
        at "lingering_$here" "${!here}/rlock" run -w 1m "left-by-$here" -- true
        stage_ask_redis "exists left-by-$here" | grep -x 1
        before=$(count_attempts "lingering_$there")
        if ! at "lingering_$there" "${!there}/rlock" run -n "left-by-$here" -- true; then
            is_release 0.1.0 || is_release 0.2.0
            [ "$(count_attempts "lingering_$there")" = $((before + 2)) ]
            until_true at "lingering_$there" "${!there}/rlock" run -n "left-by-$here" -- true
        fi
    done
}

# The value of a lease that never lingers has a mark that no release knows.
reads_a_marked_lease() {
    local waiter
    start old "$old/rlockd"
    start_lingering strict "$new" 0
    at strict "$new/rlock" take --for 1h marked >token
    stage_ask_redis 'get marked' | grep -E '^.{19}c'
    exits 1 at old "$old/rlock" run -n marked -- true
    until_true names_holder old marked
    at old "$old/rlock" run -w 1m marked -- true &
    waiter=$!
    until_true waits old marked
    at strict "$new/rlock" give marked "$(cat token)"
    wait "$waiter"

    at old "$old/rlock" take --for 1h marked >token
    at strict "$new/rlock" run -w 1m marked -- true &
    waiter=$!
    until_true waits strict marked
    at old "$old/rlock" give marked "$(cat token)"
    wait "$waiter"

    at strict "$new/rlock" take --for 1h marked >token
    at old "$old/rlock" force-unlock marked
    until_true nothing_is_held strict
}

# A host of 0.2.0 tells how many processes wait there, but cannot share its history.
questions_cover_an_old_host() {
    local waiter
    start_both
    exits 3 at new "$new/rlock" run backup -- sh -c 'exit 3'
    at new "$new/rlock" take --for 1h deploy >token
    at old "$old/rlock" run -w 1m deploy -- true &
    waiter=$!
    until_true shows_old_waiter
    at new "$new/rlock" give deploy "$(cat token)"
    wait "$waiter"
    exits 69 at new "$new/rlock" history backup --all-hosts >said 2>&1
    grep ' exit=3 ' said
    grep 'too old to share its history' said
    # The old daemon would refuse an unlock with an exit status, and the lock would end as `gone`.
    exits 3 at old "$new/rlock" run report -- sh -c 'exit 3'
    exits 69 at old "$new/rlock" history report --all-hosts >said 2>&1
    grep ' released ' said
    grep 'too old to ask other hosts' said
}

# A daemon before 0.5.0 records nothing, but runs the job. Only --overdue deserves a warning.
runs_jobs_on_both() {
    start_both
    at old "$new/rlock" run --once-per 7d quiet -- true >said 2>&1
    [ ! -s said ]
    at old "$new/rlock" run --overdue 1h watched -- echo ran >said 2>&1
    grep -x ran said
    grep -e '--overdue has no effect' said
    exits 69 at old "$new/rlock" jobs
    at new "$new/rlock" run --once-per 7d quiet -- true >said 2>&1
    [ ! -s said ]
    exits 3 at new "$new/rlock" run --overdue 1h watched -- sh -c 'exit 3'
    exits 1 at new "$new/rlock" jobs >said
    grep '^watched  *failed .* exit=3 ' said
}

share_their_jobs() {
    start_both
    exits 3 at old "$old/rlock" run --overdue 1h watched -- sh -c 'exit 3'
    until_true exits 1 at old "$old/rlock" jobs watched
    exits 1 at new "$new/rlock" jobs watched >said
    grep '^watched  *failed .* exit=3 ' said
    at new "$new/rlock" run --overdue 1h watched -- true
    at new "$new/rlock" jobs watched
    at old "$old/rlock" jobs watched | grep '^watched  *ok .* exit=0 '
}

# The even jobs are still running when the other host starts them.
run_each_job_once() {
    local job host pid pids=()
    local -x TZ=NOON$(($(date -u +%-H) - 12))
    start_both
    [ -p end ] || mkfifo end
    exec 8<>end
    rm -f ran ended
    for job in $(seq 20); do
        for host in old new; do
            {
                at "$host" "${!host}/rlock" run --once-per 1d "daily$job" -- \
                    sh -c "exec <end; echo $job >>ran; [ $((job % 2)) = 1 ] || cat"
                echo >>ended
            } 8>&- &
            pids+=($!)
        done
    done
    until_true has_lines 30 ended
    until_true has_lines 20 ran
    exec 8>&-
    for pid in "${pids[@]}"; do
        wait "$pid"
    done
    sort -n ran | diff <(seq 20) -
}

has_lines() {
    [ "$(wc -l <"$2")" = "$1" ]
}

# The old daemon must refuse the request, and never treat it as a plain force_unlock.
ends_an_old_cooldown() {
    start_both
    exits 3 at old "$old/rlock" run --at-least 1h --overdue 1h rerun -- sh -c 'exit 3'
    until_true exits 1 at new "$new/rlock" jobs rerun
    exits 69 at old "$new/rlock" end-cooldown rerun >said 2>&1
    grep 'needs a daemon of version 0.8.0' said
    exits 1 at old "$old/rlock" run -n rerun -- true
    at new "$new/rlock" end-cooldown rerun
    at old "$old/rlock" run -n rerun -- true
}

doctor_says() {
    at warned "$new/rlock" doctor | tr -s '\n ' ' ' | grep "$1"
}

# Daemons before 0.4.0 do not announce their prefix and database.
until_logged() {
    is_release 0.2.0 || is_release 0.3.0 || until_true grep "$1" warned.log
}

# The first warning in the log needs a reply of the old daemon, and the second one its announcement.
warns_about_old_hosts() {
    mkdir -p other.conf.d later.conf.d
    printf '[lease]\nprefix = other:\n' >other.conf.d/prefix.conf
    printf '[redis]\nurl = unix:///proc/self/cwd/redis.sock?db=2\n' >later.conf.d/database.conf
    start other "$old/rlockd"
    start warned "$new/rlockd" 2>warned.log
    until_true doctor_says 'prefix "other:"'
    until_logged 'another prefix: .* uses the prefix "other:"'
    start later "$old/rlockd"
    until_true doctor_says 'database 2'
    until_logged 'another database: .* uses database 2'
}

counts_two_daemons() {
    at counting "$new/rlock" stats | grep '^sharing_daemons  *2$'
}

# The daemons of other checks stay on the list for a while, so these two use another database.
counts_an_old_host() {
    mkdir -p counted.conf.d counting.conf.d
    printf '[redis]\nurl = unix:///proc/self/cwd/redis.sock?db=3\n' |
        tee counted.conf.d/database.conf >counting.conf.d/database.conf
    start counted "$old/rlockd"
    at counted "$new/rlock" run -w 60 ready -- true
    start counting "$new/rlockd"
    until_true counts_two_daemons
    at counted "$new/rlock" doctor --json >said || true # old versions can have other findings
    grep '"findings"' said
    exits 1 grep -E '"(old_daemon|daemon_failed|lock_failed|records_failed)"' said
}

shows_old_waiter() {
    at new "$new/rlock" show deploy | grep "^waiting    1 on $(uname -n)"
}

# --- Redis forgets all locks ----------------------------------------------------------------------

# A daemon of version 0.1.0 cannot say which locks it has, so new ones wait for 31 seconds.
# Therefore these checks run beside the others, each with a Redis of its own.
#
# begin_to_forget HOW: in the directory HOW.
begin_to_forget() {
    mkdir "$1"
    (
        set +e
        (cd "$1" && set -e && forget_by "$1") >"$1.log" 2>&1
        echo $? >"$1.status"
    ) &
}

flushall() {
    stage_ask_redis flushall
}

restart() {
    # shellcheck disable=SC2154 # stage_start_redis sets it
    kill -KILL "$redis_pid"
    wait "$redis_pid" || true
    stage_start_redis
}

# Each host has a lock, and the new one keeps its own.
forget_by() {
    stage_start_redis
    start old "$old/rlockd"
    at old "$old/rlock" take --for 1h of-old >token-old
    start new "$new/rlockd"
    at new "$new/rlock" take --for 1h of-new >token-new
    "$1"
    if is_release 0.1.0; then
        old_lock_is_given_up
    else
        old_lock_is_restored
    fi
    exits 1 at old "$old/rlock" run -n of-new -- true
    at new "$new/rlock" give of-new "$(cat token-new)"
}

# Both hosts grant new locks again, sooner than if either had waited for the other in vain.
old_lock_is_restored() {
    at new "$new/rlock" run -w 20s fresh -- true
    at old "$old/rlock" run -w 20s fresh -- true
    exits 1 at new "$new/rlock" run -n of-old -- true
    at old "$old/rlock" give of-old "$(cat token-old)"
}

# The new host gets the lock only when the old one no longer holds it.
old_lock_is_given_up() {
    local began=$SECONDS
    at new "$new/rlock" run -w 1m of-old -- env RLOCK_SOCKET=old.sock "$new/rlock" list --json >seen
    [ $((SECONDS - began)) -le 40 ] # one pause of 31 s, on a busy machine
    cat seen
    exits 1 grep '"of-old"' seen
}

has_forgotten() {
    while [ ! -e "$1.status" ]; do sleep 0.1; done
    cat "$1.log"
    [ "$(cat "$1.status")" = 0 ]
}

keeps_locks_after_flushall() {
    has_forgotten flushall
}

keeps_locks_after_restart() {
    has_forgotten restart
}

# --- configuration, programs ----------------------------------------------------------------------

configuration_is_understood() {
    "$new/rlockd" -t -c "$old/../conf/rlockd.conf"
    sed 's/^;\([a-z_]* = .\)/\1/' "$old/../conf/rlockd.conf" >every-option.conf
    "$old/rlockd" -t -c every-option.conf
    "$new/rlockd" -t -c every-option.conf
}

# run_program PROGRAM: runs it with today's library. The memory behind its options has zeroes, a
# number, or an address.
run_program() {
    local behind
    start host "$new/rlockd"
    for behind in 0 4 0x7ffe595b41c8; do
        at host "$work/$1" "$behind"
    done
}

released_program_runs() {
    run_program program
}

unversioned_program_runs() {
    run_program unversioned/program
}

# downgrade_by COMMAND...: an application's job and a command keep their locks while COMMAND
# replaces today's daemon by the old one. A further job is then refused.
downgrade_by() {
    local job command
    local -x TZ=NOON$(($(date -u +%-H) - 12)) # the job then has its long ttl
    cp "$new/rlockd" next
    mv next program
    start host ./program
    exec 8<>end
    PYTHONPATH=$here/../../../proto/python at host python3 -B -c '
import rlock, sys
@rlock.job(sys.argv[1], once_per=86400)
def job():
    with open("end") as end:
        print("runs", flush=True)
        end.read()
job()
print("has kept its lock")
job()
' "$1" >"$1.said" 2>&1 8>&- &
    job=$!
    at host "$new/rlock" run beside -- cat end 8>&- &
    command=$!
    until_true grep -x runs "$1.said"
    until_true has_long_ttl "$1"
    until_true exits 1 at host "$new/rlock" run -n beside -- true
    cp "$old/rlockd" next
    mv next program
    "$@"
    until_true test "/proc/$host_pid/exe" -ef program
    until_true at host "$new/rlock" ping --redis
    exec 8>&-
    wait "$command"
    exits 1 wait "$job"
    grep -x 'has kept its lock' "$1.said"
    grep -F 'rlockd 0.6.0' "$1.said"
    at host "$new/rlock" jobs "$1" | grep ' ok '
    kill -TERM "$host_pid"
    wait "$host_pid"
}

has_long_ttl() {
    at host "$new/rlock" show --json "$1" | grep -q '"ttl_ms":600000'
}

crash_and_start() {
    kill -KILL "$host_pid"
    wait "$host_pid" || true
    start host ./program
}

is_downgraded() {
    downgrade_by crash_and_start
    downgrade_by at host "$new/rlock" admin replace
}

rm -rf "$work/hosts"
mkdir -m 700 "$work/hosts"
cd "$work/hosts"
stage_begin released
trap stage_end EXIT
stage_start_redis
export LD_LIBRARY_PATH=$new # that of released programs, too
begin_to_forget flushall
begin_to_forget restart
check opens_the_journal "a new daemon goes on with the locks of one that was killed"
check is_replaced_by_command "rlock admin replace puts a new daemon in the place of a running one"
check is_replaced_by_signal "SIGUSR2 does, too"
check serves_the_new_command "today's rlock works with it, and its locks survive the replacement"
if is_release 0.3.0; then
    check serves_the_new_drop_in "today's rlock.compat works with it"
fi
check is_replaced_in_the_middle "what clients have begun goes on, also if it is replaced again"
check ends_leaked_sessions "a detached session that has no lock left ends in an upgrade"
check keeps_many_readers "1,000 readers of a key survive it, and a kill -9 right after it"
if is_release 0.1.0; then
    check keeps_its_prefix "it is not replaced by a daemon that reads its prefix differently"
fi
if is_release 0.5.0; then
    check is_downgraded "an application's job keeps its lock in a downgrade"
fi
check exclude_each_other "an old and a new host exclude each other, with ascending fences"
check starve_neither "a busy host does not keep the other one from a key"
check share_with_each_other "they count alike how many may hold a key"
check understand_each_other "they answer each other's questions, and give back each other's locks"
check tries_get_lingering_keys "a try gets a key that only lingers on the other host"
check reads_a_marked_lease "the old host understands a lease that never lingers"
if "$old/rlock" --help | grep -q '^ *jobs '; then
    check run_each_job_once "each job that both start at once runs exactly once"
    check share_their_jobs "they read and continue each other's records of jobs"
    check ends_an_old_cooldown "end-cooldown on a new host ends the cooldown of an old host"
else
    check runs_jobs_on_both "today's rlock runs jobs on both, and the new host records its own"
fi
if is_release 0.2.0; then
    check questions_cover_an_old_host "show has the old host's waiters, and history names that host"
fi
if ! is_release 0.1.0; then
    check warns_about_old_hosts "an old host with another prefix or database is reported"
    check counts_an_old_host "an old host counts as sharing the locks, and passes doctor's trial"
fi
check configuration_is_understood "the configuration is understood, with every option"
check released_program_runs "a program in C runs with today's librlock.so"
check unversioned_program_runs "so does one that was linked without versions of functions"
check keeps_locks_after_flushall "no lock has two holders after FLUSHALL, and new hosts lose none"
check keeps_locks_after_restart "nor after a restart of Redis without data"
[ "$n_failed" = 0 ]
