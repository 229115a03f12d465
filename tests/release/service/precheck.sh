#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Checks that `rlockd -t`, run by root, accepts a configuration if and only if the service starts
# with it. run.sh runs this script in the system that it has booted. The real start is the oracle.
set -u
cd /root || exit 1
# shellcheck source=tests/release/service/helpers.sh
. ./helpers.sh

etc=/etc/rlockd
conf=$etc/rlockd.conf.d/check.conf
credentials=/run/credentials/rlockd.service
service=rlockd

# put FILE MODE [OWNER]: the file has a certificate and its key, and also serves as a password.
put() {
    install -D -m "$2" /root/both.pem "$1"
    chown "${3-root}" "$1"
}

password_file() {
    configure '[redis]' "password_file = $1"
}

tls() {
    configure '[redis]' 'url = rediss://127.0.0.1:1' '[tls]' "$@"
}

override() {
    printf '%s\n' '[Service]' "$@" >/run/systemd/system/rlockd.service.d/check.conf
    systemctl daemon-reload
}

start() {
    systemctl reset-failed 'rlockd*'
    systemctl restart "$service"
}

accepted() {
    rlockd -t -c "$etc/$service.conf"
    rlockd --show-config -c "$etc/$service.conf" >/dev/null
    start
    systemctl reload "$service"
}

# refused TEXT: the check must name the cause with this text.
refused() {
    local status=0
    rlockd -t -c "$etc/$service.conf" >said 2>&1 || status=$?
    cat said
    [ "$status" = 1 ]
    grep -qF -- "$1" said
    fails start
}

# row FUNCTION DESCRIPTION: each row begins with the files of a new installation.
row() {
    rm -r $etc
    cp -a installed $etc
    override
    check "$1" "rlockd -t: $2"
}

# --- the rows -------------------------------------------------------------------------------------

the_shipped_credential() {
    password_file $credentials/redis-password
    refused "not empty; systemd copies it from $etc/rlockd.password"
    rm $etc/rlockd.password
    refused "$etc/rlockd.password, which does not exist"
    put $etc/rlockd.password 600
    accepted
    password_file $credentials/redis_password
    refused 'no such credential'
    password_file $etc/rlockd.password
    refused 'remove this option'
}

a_user_of_redis() {
    configure '[redis]' 'username = locks'
    refused "requires a password ($etc/rlockd.password)"
    put $etc/rlockd.password 600
    accepted
    as nobody rlockd -t
}

advice_for_secrets() {
    local setting mode
    for setting in "password_file $etc/secret" "configure [sentinel] password_file=$etc/secret" \
        "tls cert_file=$etc/cert key_file=$etc/secret"; do
        put $etc/cert 644
        (set -f && $setting)
        for mode in 644 640 600; do
            put $etc/secret $mode
            refused "chown the file to the daemon's user, and chmod 600"
        done
        put $etc/secret 600 rlockd
        accepted
    done
    password_file $etc/closed/secret
    put $etc/closed/secret 600 rlockd
    chmod 700 $etc/closed
    refused "a directory that the daemon's user can enter"
}

configuration_files() {
    configure '[redis]' 'url = redis://:s3cret@127.0.0.1'
    refused "move the password to $etc/rlockd.password"
    chmod 640 $conf
    refused 'as the user rlockd'
    grep 'chmod a+rX' said
    chgrp rlockd $conf
    accepted
    rlockd -t 2>&1 | grep "$conf: other users can read the password"
    chmod 700 $etc/rlockd.conf.d
    refused 'rlockd.conf.d: cannot be opened'
    (cd $etc && fails rlockd -t -c rlockd.conf)
    chmod 755 $etc/rlockd.conf.d
    echo '[lease]' >/home/local.conf
    ln -sf /home/local.conf $conf
    refused 'systemd hides /home'
    rm -r $etc/rlockd.conf.d
    mkdir /home/empty
    ln -s /home/empty $etc/rlockd.conf.d
    refused 'systemd hides /home'
}

hidden_directories() {
    local directory
    for directory in /root /home /tmp /var/tmp; do
        put $directory/ca 644
        tls "ca_file = $directory/ca"
        refused "systemd hides $directory from the service"
    done
    ln -s /home/ca $etc/ca
    tls "ca_file = $etc/ca"
    refused 'systemd hides /home'
    override ProtectHome=read-only
    accepted
    tls 'ca_file = /root/ca'
    override BindReadOnlyPaths=/root/ca
    refused 'systemd hides /root'
    override ProtectHome=tmpfs BindReadOnlyPaths=/root/ca
    accepted
    configure '[redis]' 'url = unix:///tmp/redis.sock'
    rlockd -t 2>&1 | grep 'systemd hides /tmp'
}

relative_paths() {
    cd $etc || return
    put ca 644
    tls 'ca_file = ca'
    refused 'No such file'
    override WorkingDirectory=$etc
    accepted
}

users_and_groups() {
    configure '[listen]' 'group = games'
    refused "must be a group that the daemon's user is in"
    override SupplementaryGroups=games
    accepted
    override
    usermod -aG games rlockd
    accepted
    put $etc/secret 600 rlockd
    password_file $etc/secret
    override User=games Group=games
    refused 'as the user games'
    chown games $etc/secret
    accepted
}

other_credentials() {
    tls "cert_file = $etc/cert" "key_file = $credentials/key"
    put $etc/cert 644
    refused 'no such credential'
    override LoadCredential=key:$etc/key
    refused "$etc/key, which does not exist"
    put $etc/key 600
    accepted
    chmod 600 $etc/cert
    refused 'cert_file'
    password_file $credentials/redis-password
    override LoadCredential=redis-password:$etc/key
    accepted
    override LoadCredential= SetCredential=redis-password:s3cret
    accepted
    configure
    override LoadCredential=unused:/missing
    refused '/missing: does not exist'
    override SetCredential=redis-password:s3cret
    rlockd -t 2>&1 | grep 'rlockd.password: remove this empty file'
    override LoadCredential=redis-password:$etc/key
    chmod 644 $etc/key
    rlockd -t 2>&1 | grep "$etc/key: other users can read"
    override
    rm $etc/rlockd.password
    accepted
}

variables() {
    put $etc/secret 600
    override "Environment=\"RLOCKD_LEASE_TTL=1m 30s\" RLOCKD_REDIS_PASSWORD_FILE=$etc/secret"
    refused RLOCKD_REDIS_PASSWORD_FILE
    chown rlockd $etc/secret
    accepted
    rlockd --show-config | grep '^ttl = 90s'
    RLOCKD_LEASE_TTL=7s rlockd --show-config | grep '^ttl = 7s'
    (umask 077 && echo 'RLOCKD_REDIS_URL="rediss://127.0.0.1:1"' >$etc/variables)
    configure '[tls]' 'min_version = 1.3'
    override Environment=RLOCKD_REDIS_URL=nonsense EnvironmentFile=$etc/variables
    accepted
    configure
    override Environment=RLOCKD_REDIS_URL=
    refused 'url: is empty'
    override "EnvironmentFile=-$etc/*.env"
    accepted
    override "EnvironmentFile=$etc/*.env"
    refused '*.env: does not exist'
    echo RLOCKD_LEASE_TTL=7 >$etc/a.env
    refused RLOCKD_LEASE_TTL
    printf 'RLOCKD_LEASE_TTL=7\\\ns\n' >$etc/a.env
    accepted
    override ExecStart= 'ExecStart=/usr/sbin/rlockd -c /etc/other.conf'
    rlockd -t 2>&1 | grep 'does not name the file'
}

an_instance() {
    service=rlockd@jobs
    put $etc/rlockd.password 600
    printf '[redis]\npassword_file = %s\n' $credentials/other >$etc/$service.conf
    refused "into $etc/$service.conf.d/local.conf"
    use_own_redis $etc/$service.conf
    refused 'rlockd@jobs.service gets no such credential'
    printf '[redis]\nusername = locks\n' >$etc/$service.conf
    use_own_redis $etc/$service.conf
    refused $etc/$service.password
    put $etc/$service.password 600
    accepted
}

# As before systemd 247.
no_credentials() {
    override LoadCredential= SetCredential=
    echo s3cret >$etc/rlockd.password
    accepted
    rlockd -t 2>&1 | grep "is not used; .*chown the file to the daemon's user"
    chown rlockd $etc/rlockd.password
    [ "$(rlockd -t 2>&1)" = "$etc/rlockd.conf: ok" ]
    redis-cli config set requirepass s3cret
    start
    rlock run -w 60 demo true
}

installs() {
    tar -xzf dist/rlockd-*-linux-"$(uname -m)".tar.gz
    sh rlockd-*/install.sh
    refused 'url: is not set'
    use_own_redis $etc/rlockd.conf.d/base.conf
    cp -a $etc installed
    mkdir /run/systemd/system/rlockd.service.d
    openssl req -x509 -newkey ed25519 -nodes -subj /CN=check -keyout - >both.pem
    [ "$(rlockd -t 2>&1)" = "$etc/rlockd.conf: ok" ]
}

check installs "rlockd -t: a new installation needs a URL, and then causes no warning"
row the_shipped_credential "the credential is judged by the file that systemd will copy"
row a_user_of_redis "a user of Redis needs a password, which can be the default one"
row advice_for_secrets "the advice for a password or key leads to a service that starts"
row configuration_files "the service must be able to read the configuration"
row hidden_directories "files in the directories that systemd hides are refused"
row relative_paths "a relative path begins in the directory of the service"
row users_and_groups "the user and the groups are those of the unit"
row other_credentials "so are the credentials"
row variables "so are the variables"
row an_instance "rlockd@jobs has its own unit and password"
row no_credentials "without credentials, its advice makes the default password work"
