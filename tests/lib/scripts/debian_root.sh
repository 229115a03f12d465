# shellcheck shell=bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Sourced by scripts that need a small Debian of their own.

# cannot REASON: ends the script, because the tests cannot run here.
cannot() {
    echo "$0: left out: $*" >&2
    exit 77
}

# find_source RELEASE: prints the address and the component of this system's source for it.
find_source() {
    # shellcheck disable=SC2016 # apt's variables
    apt-get indextargets --format '$(REPO_URI) $(COMPONENT)' 'Created-By: Packages' "Release: $1"
}

# debian_root DIR RELEASE PACKAGES: a small system of that release in DIR, with these packages
# (a,b,c). Made once, and anew if it is to have others. It comes from where this system gets its
# packages.
debian_root() {
    local root=$1 release=$2 packages=$3 own uri component
    [ "$(id -u)" = 0 ] || cannot "only root can run a system of its own"
    unshare --mount --pid --fork true 2>/dev/null || cannot "no namespaces can be made here"
    [ "$(cat "$root/packages" 2>/dev/null)" != "$packages" ] || return 0
    "$(dirname "${BASH_SOURCE[0]}")/../../../daemon/tools/deps.sh" debootstrap ||
        cannot "there is no debootstrap"
    own=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
    read -r uri component < <(find_source "$own")
    echo "making a small $release in $root, once"
    rm -rf "$root"
    mkdir -p "$root"
    debootstrap --variant=minbase --components="$component" --include="$packages" "$release" \
        "$root" "$uri" >"$root.log" 2>&1 || cannot "debootstrap failed, see $root.log"
    rm -rf "$root"/var/cache/apt/archives/*.deb "$root"/var/lib/apt/lists/*
    # Debian's installer and images have this source, too. Debian 12 has Clang 22 only there.
    if read -r uri component < <(find_source "$own-security"); then
        echo "deb $uri $release-security $component" >>"$root/etc/apt/sources.list"
    fi
    echo '127.0.0.1 localhost' >>"$root/etc/hosts"
    echo "$packages" >"$root/packages"
}
