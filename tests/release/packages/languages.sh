#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: languages.sh BUILD
#
# Called by run.sh in a fresh Debian, at the top of the checkout. Prints a line for each way to
# install a client that works.
set -eu

checkout=$PWD
build=$(realpath "$1")
examples=$checkout/proto/examples
export DEBIAN_FRONTEND=noninteractive RLOCK_SOCKET=/tmp/rlockd.sock

apt_install() {
    apt-get install -qq -y --no-install-recommends "$@" >/tmp/apt.log 2>&1 || {
        cat /tmp/apt.log
        return 1
    }
}

# works NAME COMMAND...: the command takes a lock, and says so
works() {
    local name=$1
    shift
    if "$@" k >/tmp/said 2>&1 && grep -q 'locked' /tmp/said && grep -q 'done' /tmp/said; then
        echo "$name: works"
    else
        echo "$name: does not work:"
        cat /tmp/said
        exit 1
    fi
}

apt-get update -qq
apt_install git make gcc libc6-dev pkg-config golang-go npm python3-venv composer php-zip \
    redis-server node-typescript \
    default-jdk-headless maven libmaven-{compiler,install,jar,resources}-plugin-java \
    libsurefire-java \
    "$build"/rlockd_*.deb "$build"/librlock0_*.deb "$build"/php-rlock_*.deb
redis-server --port 0 --unixsocket /tmp/redis.sock --save '' >/tmp/redis.log &
printf '[listen]\nsocket = %s\n[redis]\nurl = unix:///tmp/redis.sock\n' "$RLOCK_SOCKET" >/tmp/conf
rlockd -c /tmp/conf 2>/tmp/rlockd.log &
until [ -S "$RLOCK_SOCKET" ]; do
    kill -0 $! # or it has ended
    sleep 0.1
done
cd /tmp

venv() {
    rm -rf venv
    python3 -m venv venv
    venv/bin/pip install -q --no-index "$1"
}
venv "git+file://$checkout#subdirectory=proto/python"
works 'Python, pip install git+file:' venv/bin/python "$examples/client.py"
venv "$(ls "$build"/rlockd-*.whl)"
works 'Python, the wheel' venv/bin/python "$examples/client.py"
grep -qF '# rlock for Python' venv/lib/*/site-packages/rlockd-*.dist-info/METADATA
apt_install "$build"/python3-rlock_*.deb
ls /usr/share/doc/python3-rlock/README.md* >/dev/null
works 'Python, apt install python3-rlock' python3 "$examples/client.py"

mkdir node26
printf '#!/bin/sh\nLD_LIBRARY_PATH=%s exec %s/node "$@"\n' "$build/node" "$build/node" >node26/node
chmod +x node26/node
export PATH=/tmp/node26:$build/node/node_modules/.bin:$PATH

node_project() {
    rm -rf project
    mkdir project
    cp "$examples/client.mjs" project
    (cd project && npm install --silent --no-audit --no-fund --offline --install-links "$1")
}
node_project "$checkout/proto/node"
works 'Node.js, npm install FOLDER' node project/client.mjs
if apt_install "$build"/node-rlock_*.deb >/dev/null; then
    echo "node-rlock accepts Node.js $(/usr/bin/node --version)"
    exit 1
fi
dpkg-deb --extract "$build"/node-rlock_*.deb /
node_project /usr/share/nodejs/rlock
works 'Node.js, the files of node-rlock' node project/client.mjs
test -e project/node_modules/rlock/README.md

ls /usr/share/doc/php-rlock/README.md* >/dev/null
diff -r "$checkout/proto/php/src" /usr/share/php/Rlock
works 'PHP, apt install php-rlock' php "$examples/client.php"

mkdir installed
ln -s "$(command -v rlockd)" "$(command -v rlock)" installed
for language in python node go php java; do
    (cd "$checkout" && "tests/release/packages/install_$language.sh" /tmp/installed)
done

apt_install "$build"/librlock-dev_*.deb
ls /usr/share/doc/librlock-dev/README.md* >/dev/null
rm /usr/include/jansson*.h # which a program does not need
# shellcheck disable=SC2046 # flags
{
    gcc -o client "$examples/client.c" $(pkg-config --cflags --libs rlock)
    gcc -static -o client.static "$examples/client.c" $(pkg-config --static --cflags --libs rlock)
}
works 'C, pkg-config' ./client
works 'C, pkg-config --static' ./client.static
kill %1 %2
wait
