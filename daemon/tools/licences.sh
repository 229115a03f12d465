#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: licences.sh DIRECTORY MAP...
#
# Writes the terms of the libraries that the linker's maps name into DIRECTORY: Debian's copyright
# file of each, the texts that conf/NOTICES refers to, and VERSIONS with the source packages.
set -euo pipefail
umask 022

directory=$1
shift
mkdir -p "$directory"
install -m 644 /usr/share/common-licenses/{Apache-2.0,LGPL-2.1} "$directory"

# The first section of a map names each archive of which the program needs a member.
list_libraries() {
    grep -hoE '^/.*\.a\(' "$@" | sed '/\/librlock\.a($/d; s/($//' | sort -u
}

# A search reads the file lists of all packages, so there is only one. Its lines are "OWNER: PATH".
owners=$(list_libraries "$@" | xargs -d '\n' realpath -m |
    xargs -d '\n' dpkg-query --search 2>/dev/null) || true

list_libraries "$@" | while read -r library; do
    if ! owner=$(grep -F ": $(realpath -m "$library")" <<<"$owners"); then
        # GCC's runtime library requires no notice; see conf/NOTICES.
        [[ $library = */libgcc*.a ]] ||
            echo "licences: no package has $library; distribute its notices with the programs" >&2
        continue
    fi
    read -r package source version < <(
        dpkg-query --show -f '${Package} ${source:Package} ${source:Version}\n' "${owner%%: *}"
    )
    install -m 644 "/usr/share/doc/$package/copyright" "$directory/$source.copyright"
    echo "$source=$version"
done | LC_ALL=C sort -u >"$directory/VERSIONS"
