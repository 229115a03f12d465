# shellcheck shell=sh
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Moves the units out of /usr/local. If that is a mount of its own, systemd looks for units before
# it is mounted. install.sh and source.sh source this file after ways.sh. They call
# keep_changed_units, write the units to $local_units, and call move_units.

root=${root-}
units='rlockd.service rlockd.socket rlockd@.service rlockd@.socket'
local_units=/usr/local/lib/systemd/system
vendor_units=/usr/lib/systemd/system
# For a read-only /usr. systemd has this directory for portable services, and ranks it below
# $admin_units, which must stay free for `systemctl mask` and `systemctl edit --full`. systemd reads
# it from version 240. An upgrade overwrites the units here, as it does in $vendor_units.
attached_units=/etc/systemd/system.attached
admin_units=/etc/systemd/system

choose_unit_directory() {
    if [ -e "$root$attached_units/rlockd.service" ]; then
        echo "$attached_units" # /usr might be writable only until the next boot
    elif { mkdir -p -- "$root$vendor_units" && touch -- "$root$vendor_units"; } 2>/dev/null; then
        echo "$vendor_units"
    else
        echo "$attached_units"
    fi
}

# move_file FROM TO: a copy gets the SELinux label of its new directory.
move_file() {
    mkdir -p -- "${2%/*}"
    cp -P -- "$1" "$2.new"
    mv -f -- "$2.new" "$2"
    rm -- "$1"
}

# No version has recorded checksums, but each has written one of these files after the units.
is_edited() {
    [ -n "$(find "$1" -type f -newer "$root/usr/local/lib/sysusers.d/rlockd.conf" \
        -newer "$root/usr/local/share/rlockd/rlockd.rules.yml" 2>/dev/null)" ]
}

# keep_file NAME: moves an administrator's file. If another file has hidden it, it stays inactive.
keep_file() {
    kept=$root$admin_units/$1
    is_missing "$kept" || kept=$kept.saved
    move_file "$root$local_units/$1" "$kept"
    echo "$local_units/$1 has local changes, and is now ${kept#"$root"}."
}

keep_changed_units() {
    for unit in $units; do
        if [ "$(readlink -- "$root$admin_units/$unit")" = "$local_units/$unit" ]; then
            rm -- "$root$admin_units/$unit"
        fi
        if is_edited "$root$local_units/$unit"; then
            keep_file "$unit"
            echo "A unit in $admin_units hides that of each upgrade, until you remove it."
        fi
    done
    for drop_in in "$root$local_units"/rlockd[.@]*.d/*.conf; do
        if is_plain_file "$drop_in"; then
            keep_file "${drop_in#"$root$local_units/"}"
        fi
    done
}

# redirect_links UNIT DIRECTORY: repairs the links that enable the unit or its instances.
redirect_links() {
    target=$2/$1
    if is_plain_file "$root$admin_units/$1"; then
        target=$admin_units/$1
    fi
    for link in "$root$admin_units"/rlockd* "$root$admin_units"/*/rlockd*; do
        if [ "$(readlink -- "$link")" = "$local_units/$1" ]; then
            ln -sf -- "$target" "$link"
        fi
    done
}

# move_units DIRECTORY
move_units() {
    for unit in $units; do
        move_file "$root$local_units/$unit" "$root$1/$unit"
        redirect_links "$unit" "$1"
    done
}
