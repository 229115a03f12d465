#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: workflows.sh BUILD
#
# Checks the files in .github/workflows with actionlint. Debian has no package of it, so it comes
# from conda-forge unless it is installed. Without micromamba, the check is left out.
set -eu

# actionlint accepts some versions that run on Node.js 20, which GitHub has retired.
if grep -E 'uses: actions/(checkout@v[1-4]|upload-artifact@v[1-5])\b' .github/workflows/*.yml; then
    echo "workflows: these actions need a retired version of Node.js" >&2
    exit 1
fi

# Debian's own GCC is too old, so a job in its container compiles with Clang.
if ! grep -qE '^ +(container|image): gcc:16$' .github/workflows/ci.yml; then
    echo "workflows: no job compiles with GCC 16" >&2
    exit 1
fi

conda=$(realpath -m "$1/actionlint")
PATH=$PATH:$conda/bin
if ! command -v actionlint >/dev/null; then
    if ! command -v micromamba >/dev/null; then
        echo "workflows: left out: it needs actionlint or micromamba" >&2
        exit 0
    fi
    micromamba create -y -q -p "$conda" --override-channels -c conda-forge actionlint
fi
actionlint .github/workflows/*.yml
