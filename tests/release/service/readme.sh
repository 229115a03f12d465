#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: readme.sh first | second
#
# Follows README.md from the archive to a lock, as an ordinary user with sudo. run.sh runs this
# script in two booted systems. The first one has the Redis, and keeps running beside the second.
# Their shared directory /mnt stands for the network.
set -u
cd /root || exit 1
# shellcheck source=tests/release/service/helpers.sh
. ./helpers.sh

etc=/etc/rlockd
conf=$etc/rlockd.conf.d/local.conf
# shellcheck disable=SC2016 # a shell or a URL would change this password
password='p@ss/w$rd #1;'

# Runs the commands on standard input in a new login.
as_alice() {
    su - alice -c "set -e; export EDITOR=/usr/local/bin/save; $(cat)" </dev/null
}

prepare_host() {
    useradd -m alice
    echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice
    printf '%s\n' "127.0.0.1 $(uname -n)" '127.0.0.2 redis.example.net' >>/etc/hosts
    systemctl disable --now redis-server
    systemd-run systemd-socket-activate -l 127.0.0.2:6379 \
        /lib/systemd/systemd-socket-proxyd /mnt/redis.sock
    # The editor. The name of the copy that sudoedit passes keeps its extension.
    cat >/usr/local/bin/save <<'END'
#!/bin/sh
for file; do :; done
cat "/tmp/typed.${file##*.}" >"$file"
END
    chmod +x /usr/local/bin/save
}

install_archive() {
    local archive=(dist/rlockd-*-linux-"$(uname -m)".tar.gz)
    cp "${archive[0]}" /home/alice
    example install-archive |
        sed "/^make/d; s/rlockd-VERSION-linux-x86_64/$(basename "${archive[0]}" .tar.gz)/" |
        as_alice
}

edit_files() {
    echo "$password" >/tmp/typed.password
    example install-conf >/tmp/typed.conf
    example install-edit | as_alice
    [ "$(stat -c %U:%G:%a $etc/rlockd.password)" = root:root:600 ]
}

# run_step N: runs that line of README's checks, keeps its output, and returns its status.
run_step() {
    example install-check | sed -n "$1p" | as_alice 2>&1 | tee said
    return "${PIPESTATUS[2]}"
}

# --- the first host -------------------------------------------------------------------------------

sets_up_the_first_host() {
    systemd-run redis-server --port 0 --unixsocket /mnt/redis.sock --save ''
    await redis-cli -s /mnt/redis.sock config set requirepass "$password"
    prepare_host
    install_archive
    edit_files
    run_step 1
    [ "$(cat said)" = "$etc/rlockd.conf: ok" ]
    fails run_step 2
    grep 'no other host' said
    fails grep -E '^wrong|lost data' said
    systemd-run --uid=alice rlock run -w 60 demo -- \
        sh -c 'touch /mnt/held; until test -e /mnt/enough; do sleep 0.1; done'
    await test -e /mnt/held
}

# --- the second host ------------------------------------------------------------------------------

sets_up_the_second_host() {
    prepare_host
    install_archive
    edit_files
    run_step 1
    run_step 2
    grep 'shared with web1' said
    cp -a $etc correct
}

shares_a_lock() {
    as_alice <<<'rlock run -n -E 0 demo false'
    touch /mnt/enough
    as_alice <<<'rlock run -w 60 demo true'
}

# The mistake, which step must name it, and its words. An error of the first step must spare the
# running daemon. What only Redis can judge is left to the second step, `rlock doctor`.
mistakes="\
sed -i 1d $conf                                    |error  |must come after a [section]
sed -i s/url/uri/ $conf                            |error  |uri: there is no such option
sed -i s,redis://,, $conf                          |error  |local.conf:2: [redis] url
sed -i s,//,//:secret@, $conf                      |error  |move the password to
echo password_file = $etc/rlockd.password >>$conf  |error  |remove this option
echo password = secret >>$conf                     |error  |belongs in $etc/rlockd.password
rm $conf                                           |error  |url: is not set
chmod 600 $conf                                    |error  |local.conf: cannot be opened
mv $conf $conf.txt                                 |error  |local.conf.txt
mv $conf $etc                                      |error  |$etc/local.conf: is ignored
mv $etc/rlockd.password $etc/rlockd.conf.d         |warning|rlockd.password
chmod 644 $etc/rlockd.password                     |warning|other users can read the password
chown alice $etc/rlockd.password                   |warning|other users can read the password
sed -i 's/.*/& /' $etc/rlockd.password             |warning|white space
sed -i 's/.*/\"&\"/' $etc/rlockd.password          |warning|in quotes
: >$etc/rlockd.password                            |doctor |$etc/rlockd.password
echo wrong >$etc/rlockd.password                   |doctor |WRONGPASS
sed -i s/6379/6378/ $conf                          |doctor |connection refused
sed -i s,/0,/1, $conf                              |doctor |do not exclude each other"

names_the_mistake() {
    local pid
    pid=$(main_pid)
    eval "$mistake"
    case $step in
    error*)
        fails run_step 1
        [ "$(main_pid)" = "$pid" ]
        ;;
    warning*)
        run_step 1
        grep -F -- "$words" said
        run_step 2 || true # it repeats the warning
        ;;
    doctor*)
        run_step 1
        fails run_step 2
        ;;
    esac
    grep -F -- "$words" said
    rm -r $etc
    cp -a correct $etc
}

if [ "$1" = first ]; then
    check sets_up_the_first_host "README.md: the first host gets a lock, and is not called wrong"
    exit
fi
check sets_up_the_second_host "README.md: the second host finds the first one"
check shares_a_lock "README.md: it gets the lock only when the first host has released it"
while IFS='|' read -r -u 3 mistake step words; do
    check names_the_mistake "README.md: the next step names a mistake: $words"
done 3<<<"$mistakes"
