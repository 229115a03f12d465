#!/bin/sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: deps.sh [--name | --optional | --cross MACHINE] [PACKAGE...]
#
# Installs the packages that building and testing need, and those given: on Debian and Ubuntu, with
# apt. Elsewhere it names them. Redis is not needed if $RLOCK_TEST_SERVER names another server.
# --name: installs nothing, but names what is missing to build the programs and the tests.
# --optional: also installs the packages without which some tests are skipped.
# --cross: also installs the compiler and the libraries for aarch64 or x86_64, and enables that
# architecture in dpkg.
set -eu

# A static OpenSSL needs zlib and zstd on Debian 13.
libraries="libc6-dev libuv1-dev libhiredis-dev libjansson-dev uuid-dev libxxhash-dev
    libmicrohttpd-dev libssl-dev libncurses-dev zlib1g-dev libzstd-dev check liblua5.1-0-dev"
# clang_for [MACHINE]: prints Clang's package, unless GCC is new enough or $CC names a compiler.
clang_for() {
    [ -n "${CC-}" ] || "$(dirname "$0")/compiler.sh" "$@" | sed -n 's/^\(clang[^ ]*\).*/\1/p'
}

packages="gcc $(clang_for) make pkg-config uthash-dev $libraries"
foreign=
pkg_config=pkg-config
server=${RLOCK_TEST_SERVER:-redis-server}
name_only=
if [ "${1-}" = --name ]; then
    name_only=yes
    shift
else
    packages="$packages socat python3 lowdown openssl"
    [ "$server" != redis-server ] || packages="$packages redis-server"
fi
if [ "${1-}" = --optional ]; then
    packages="$packages git g++ prometheus nodejs golang-go tmux python3-redis php-cli php-fpm
        phpunit php-redis php-symfony-lock php-symfony-framework-bundle php-symfony-yaml
        php-symfony-dotenv php-sqlite3
        php-laravel-framework uwsgi-core uwsgi-plugin-python3 gunicorn python3-gevent
        python3-apscheduler python3-freezegun tzdata
        python3-eventlet celery gpg gpg-agent dirmngr openssh-client openssh-server ansible-core
        python3-django python3-django-redis python3-pytest-xdist
        dbus-x11 dbus-bin dbus-daemon less nano sudo time python3-pytest musl-tools runsc"
    packages="$packages esbuild node-express jq borgbackup rpm busybox-static"
    packages="$packages clang-tidy-22 libclang-rt-22-dev"
    packages="$packages default-jdk-headless junit5 libquartz2-java libspring-context-java"
    shift
fi
if [ "${1-}" = --cross ]; then
    case $2 in
    aarch64) foreign=arm64 packages="$packages gcc-aarch64-linux-gnu" ;;
    x86_64) foreign=amd64 packages="$packages gcc-x86-64-linux-gnu" ;;
    *)
        echo "deps: ARCH must be aarch64 or x86_64, not \"$2\"" >&2
        exit 1
        ;;
    esac
    packages="$packages $(clang_for "$2")"
    pkg_config=$2-linux-gnu-pkg-config
    shift 2
    for library in $libraries pkgconf; do
        packages="$packages $library:$foreign"
    done
fi

is_debian() {
    command -v apt-get >/dev/null && command -v dpkg-query >/dev/null
}

# Prints each installed package as NAME:ARCHITECTURE, because a library can be installed for several
# architectures. A package for this machine is also printed as NAME.
list_installed() {
    dpkg-query -W -f '${db:Status-Status} ${Package}:${Architecture}\n' |
        sed -nE "/^installed /!d; s/^installed //p; s/:($(dpkg --print-architecture)|all)\$//p"
}

# The libraries may also have been installed by hand.
has_libraries() {
    command -v pkg-config >/dev/null &&
        pkg-config --exists libuv hiredis jansson uuid libxxhash libmicrohttpd \
            openssl ncursesw check lua5.1 &&
        echo '#include <uthash.h>' | ${CC:-cc} -E - >/dev/null 2>&1
}

# Prints the package that a static OpenSSL needs on Ubuntu 26.04, where libssl-dev does not depend
# on it. Older systems have no such package.
list_openssl_extras() {
    if "$pkg_config" --static --libs libcrypto 2>/dev/null | grep -q jitterentropy; then
        echo "libjitterentropy3-dev${foreign:+:$foreign}"
    fi
}

has_programs() {
    for program in "$@"; do
        command -v "$program" >/dev/null || return 1
    done
}

# Prints the services of the installed servers that the tests use. Except for ssh, each has the name
# of its package. php-fpm only depends on such a package, whose name includes the version of PHP.
list_services() {
    dpkg-query -W -f '${db:Status-Status} ${Package}\n' redis-server prometheus 'php[0-9]*-fpm' \
        openssh-server 2>/dev/null | sed -n 's/openssh-server$/ssh/; s/^installed //p'
}

if [ -n "$name_only" ] && has_libraries; then
    exit 0
fi
if ! is_debian; then
    if has_libraries && has_programs "$server" lowdown python3 openssl; then
        exit 0
    fi
    echo "deps: this is neither Debian nor Ubuntu; please install the counterparts of these" \
        "packages:" >&2
    echo "    $packages $*" | tr -s ' \n' ' ' >&2
    echo >&2
    exit 1
fi

missing=
installed=$(list_installed)
extras=$(list_openssl_extras)
for package in $packages $extras "$@"; do
    echo "$installed" | grep -xF "$package" >/dev/null || missing="$missing $package"
done
[ -n "$missing" ] || exit 0
if [ -n "$name_only" ]; then
    echo "missing:$missing" >&2
    echo "'make deps' installs all that building and testing need" >&2
    exit 1
fi

as_root=
if [ "$(id -u)" != 0 ]; then
    if ! command -v sudo >/dev/null; then
        echo "deps: please run as root: apt-get install --no-install-recommends$missing" >&2
        exit 1
    fi
    as_root=sudo
fi
echo "deps: installing$missing"

# The tests start redis-server, prometheus, php-fpm and sshd themselves. So these services are not
# started now (the packages ask policy-rc.d) nor at boot, unless they were installed before.
policy=/usr/sbin/policy-rc.d
case " $missing " in
*" redis-server "* | *" prometheus "* | *" php-fpm "* | *" openssh-server "*)
    if [ ! -e "$policy" ]; then
        trap '$as_root rm -f "$policy"' EXIT
        trap 'exit 130' INT
        trap 'exit 143' TERM HUP
        printf '#!/bin/sh\nexit 101\n' | $as_root tee "$policy" >/dev/null
        $as_root chmod 755 "$policy"
    fi
    ;;
esac
services_before=$(list_services)

install_packages() {
    $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y -o DPkg::Lock::Timeout=120 \
        --no-install-recommends "$@"
}

# check_clang PACKAGE...: fails with advice if apt lacks one of Clang's packages among them.
check_clang() {
    for package; do
        case $package in *clang*-22*) ;; *) continue ;; esac
        apt-cache show "$package" >/dev/null 2>&1 && continue
        echo "deps: apt has no package $package. Debian 12 has Clang 22 only among its security" \
            "updates: add the suite bookworm-security to apt's sources, and try again." \
            "To build with a GCC 16 instead, put it into PATH, or name it with CC=..." >&2
        return 1
    done
}

# These are lists, so word splitting is right.
# shellcheck disable=SC2086
{
    [ -z "$foreign" ] || $as_root dpkg --add-architecture "$foreign"
    $as_root apt-get update -qq
    check_clang $missing
    install_packages $missing
    # On a new machine, pkg-config did not know OpenSSL until now.
    if [ -z "$extras" ]; then
        extras=$(list_openssl_extras)
        [ -z "$extras" ] || install_packages $extras
    fi
}

for service in $(list_services | grep -vxF "$services_before"); do
    if [ -d /run/systemd/system ]; then
        $as_root systemctl disable --quiet "$service.service"
    fi
done
