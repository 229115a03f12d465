#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Installs rlockd in the system that shutdown.sh is about to shut down, and starts a holder of each
# kind. The directory /mnt is shared with the other host, and has the socket of Redis.
set -eu
cd /root
units=/etc/systemd/system

# The only way to Redis. It is cut when systemd stops the network.
cat >$units/uplink.service <<'END'
[Unit]
Wants=network.target
Before=network.target
[Service]
ExecStart=systemd-socket-activate -l 127.0.0.1:6380 \
    /lib/systemd/systemd-socket-proxyd /mnt/redis.sock
END
systemctl disable --quiet --now redis-server
systemctl start uplink

# work NAME SECONDS: records the time ten times a second, and needs SECONDS to stop after SIGTERM.
cat >/usr/local/bin/work <<'END'
#!/bin/bash
end=
trap 'end=${end:-$((SECONDS + $2))}' TERM
until [ -n "$end" ] && [ "$SECONDS" -gt "$end" ]; do
    echo "${EPOCHREALTIME/./}" >>"/mnt/$1.alive"
    sleep 0.1
done
: >"/mnt/$1.finished"
END
# A start script, which ends at once on SIGTERM. Its worker needs longer than the default of -k.
printf '#!/bin/sh\nwork leader 8\nexit\n' >/usr/local/bin/scheduler
printf '#!/bin/sh\nexec work take 3\n' >/usr/local/bin/backup

# A program that holds its lock itself, as with a library, and leaves the work to a child.
cat >/usr/local/bin/program <<'END'
#!/usr/bin/perl
use IO::Socket::UNIX;
my $daemon = IO::Socket::UNIX->new("/run/rlockd/rlockd.sock") or die;
print $daemon qq({"jsonrpc":"2.0","id":1,"method":"lock","params":{"key":"program"}}\n);
<$daemon> =~ /"result"/ or die;
$SIG{TERM} = sub { };
system "work", "program", 1;
END
chmod +x /usr/local/bin/*

# --- the daemons ----------------------------------------------------------------------------------

dpkg -i librlock0_*.deb rlockd_*.deb
printf '[redis]\nurl = redis://127.0.0.1:6380\n[lease]\nttl = 10s\n' |
    tee /etc/rlockd/rlockd@jobs.conf >/etc/rlockd/rlockd.conf.d/check.conf
systemctl start rlockd@jobs
systemctl restart rlockd

# Stand-ins for the servers of each distribution. Each records the daemon's state when it stops.
mkdir /mnt/servers
for server in {redis,valkey}{,-server,-sentinel,@default} redis6{,-sentinel}; do
    printf '%s\n' '[Service]' Type=oneshot RemainAfterExit=yes \
        'ExecStop=-systemctl is-active rlockd' "StandardOutput=append:/mnt/servers/$server" \
        >"$units/$server.service"
    : >"/mnt/servers/$server"
    servers+=("$server")
done
systemctl daemon-reload
systemctl start "${servers[@]}"

# --- the holders ----------------------------------------------------------------------------------

cp examples/leader-service $units/scheduler.service
printf '[Service]\nReadWritePaths=/mnt\n' >>$units/scheduler.service
cp examples/take-service $units/backup.service

# A leader without -k. Its program needs longer to stop than the ttl, than the daemon's
# TimeoutStopSec, and than the time that cron jobs get.
cat >$units/slow.service <<'END'
[Unit]
Wants=rlockd.socket
After=rlockd.socket
[Service]
ExecStart=rlock run -w forever slow -- work slow 36
DynamicUser=yes
SupplementaryGroups=rlockd
SuccessExitStatus=143
Restart=always
RestartSec=1
ReadWritePaths=/mnt
END

# This unit has no order with rlockd, and begins to stop only when slow.service has stopped.
cat >$units/next.service <<'END'
[Unit]
Before=slow.service
[Service]
ExecStart=rlock run next -- work next 1
END

# This unit stops after the daemon. It would record a signal that comes before its turn.
cat >$units/last.service <<'END'
[Unit]
Before=rlockd.service
[Service]
ExecStart=rlock run --ttl 31m last -- work last 0
ExecStop=sh -c 'test -e /mnt/last.finished || touch /mnt/last.spared'
END

# add_oneshot NAME ORDER COMMAND: a unit that the shutdown does not stop.
add_oneshot() {
    printf '%s\n' '[Unit]' DefaultDependencies=no "$2" '[Service]' Type=oneshot "ExecStart=$3" \
        >"$units/$1.service"
}

# systemd starts these units for the shutdown. The first one holds its lock until the last cron job
# has been killed. The second one asks for its lock when the daemon has had no client for a while.
add_oneshot sync Before=shutdown.target \
    'rlock run sync -- rlock run -w forever stubborn -- touch /mnt/sync.finished'
add_oneshot late $'After=sync.service\nBefore=poweroff.target' \
    'sh -c "sleep 2; rlock run late -- sleep 1 && touch /mnt/late.finished"'
add_oneshot final $'After=rlockd.service\nBefore=shutdown.target' 'touch /mnt/final.finished'
systemctl add-wants shutdown.target sync.service final.service
systemctl add-wants poweroff.target late.service

# A start job from before the shutdown, which never ends.
add_oneshot leftover '' 'rlock run leftover -- work leftover 1'

useradd -m -G rlockd alice
cat >/etc/cron.d/check <<'END'
PATH=/usr/local/bin:/usr/bin:/bin
@reboot alice rlock run -n -E 0 --ttl 31m cron -- work cron 1
@reboot alice rlock run --ttl 31m stubborn -- work stubborn 86400
@reboot alice program
@reboot alice rlock --socket /run/rlockd@jobs/rlockd.sock run --ttl 31m jobs -- work jobs 1
END

systemctl daemon-reload
systemctl start --no-block scheduler backup slow next last leftover
rm -f /run/crond.reboot # cron then runs the @reboot lines again
systemctl restart cron
