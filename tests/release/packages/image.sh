#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: image.sh BUILD ROOT
#
# Builds the image with the command of the manual, and runs test_image.py. podman plays `docker`,
# with a storage of its own, in which the system in ROOT stands in for the base images. Says so if
# podman cannot run here.
set -eu

build=$1
root=$2
here=$(dirname "$0")
# shellcheck source=tests/lib/scripts/podman.sh
. "$here/../../lib/scripts/podman.sh"
"$here/../../../daemon/tools/deps.sh" podman runc python3-yaml docker-compose iproute2
# Debian 12 has only Compose 1, which starts containers in another order than later versions.
if command -v micromamba >/dev/null; then
    compose=$(realpath -m "$build/compose")
    [ -x "$compose/bin/docker-compose" ] ||
        micromamba create -y -q -p "$compose" --override-channels -c conda-forge 'docker-compose>=2'
    PATH=$compose/bin:$PATH
else
    echo "containers: Compose 2 and later are left out: they need micromamba"
fi

podman_open "$root"
if ! docker run --rm "$base" true >"$dir/first.log" 2>&1; then
    echo "containers: left out: none can run here: $(tail -n 1 "$dir/first.log")"
    exit 0
fi

python3 -B tests/release/manual/examples.py "$dir/examples"
sh -e "$dir/examples/image-build" >"$dir/build.log" 2>&1

# One image stands in for those of Python and Redis.
python=$(sed -n 's/^ *image: \(.*python.*\)/\1/p' conf/compose.yaml)
redis=$(sed -n 's/^ *image: \(.*redis.*\)/\1/p' conf/compose.yaml)
mkdir "$dir/empty"
printf 'FROM %s\nRUN apt-get update && apt-get install -y --no-install-recommends %s\n' \
    "$base" 'python3 redis-server' |
    docker build -t "$python" -t "$redis" -f - "$dir/empty" >"$dir/python.log" 2>&1
# An application with nothing but rlock. It runs `rlock stats` under a lock.
{
    echo 'FROM scratch'
    cat "$dir/examples/image-copy"
    echo 'USER 1000'
    echo 'CMD ["rlock", "run", "k", "--", "rlock", "stats"]'
} | docker build -t my-app -f - "$dir/empty" >"$dir/my-app.log" 2>&1

# shellcheck disable=SC2016 # for the inner shell
PYTHONPATH=tests/release/manual \
    unshare --net sh -ec 'ip link set lo up; exec /usr/bin/python3 -B "$0"' \
    "$here/test_image.py"
echo "containers: work"
