# shellcheck shell=bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Sourced by scripts that build the image of conf/Containerfile.

podman_close() {
    local status=$?
    trap - EXIT INT TERM
    docker rm --all --force --time 0 >/dev/null 2>&1 || :
    docker rmi --all --force >/dev/null 2>&1 || :
    umount "$dir/storage/overlay" 2>/dev/null || :
    [ "$status" -eq 0 ] || tail -n 10 "$dir"/*.log 2>/dev/null || :
    rm -rf "$dir"
    exit "$status"
}

# podman_open ROOT: puts a `docker` into PATH, which is podman with its own storage in the new
# directory $dir. The system in ROOT becomes the image $base, on which the Containerfile builds.
# When the script ends, $dir is removed; after a failure, the end of each $dir/*.log is printed.
podman_open() {
    dir=$(mktemp -d /tmp/rlockd-image.XXXXXX)
    cat >"$dir/docker" <<END
#!/bin/sh
exec podman --root "$dir/storage" --runroot "$dir/run" --tmpdir "$dir/tmp" "\$@"
END
    # The containers share the network of their caller, in which the examples' names mean loopback.
    cat >"$dir/containers.conf" <<END
[containers]
netns = "host"
base_hosts_file = "$dir/hosts"
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
runtime = "runc"
pull_policy = "never"
END
    echo '127.0.0.1 redis redis.example.net' | cat /etc/hosts - >"$dir/hosts"
    chmod 755 "$dir" "$dir/docker"
    export PATH=$dir:$PATH CONTAINERS_CONF=$dir/containers.conf
    export BUILDAH_FORMAT=docker BUILDAH_ISOLATION=chroot
    export DISABLE_HC_SYSTEMD=true # the tests run the health check themselves
    trap podman_close EXIT
    trap 'exit 1' INT TERM

    base=$(sed -n 's/^ARG BASE=//p' conf/Containerfile)
    tar -C "$1" -c . | docker import - "$base" >"$dir/import.log" 2>&1
}
