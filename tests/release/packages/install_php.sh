#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: install_php.sh BUILD
#
# Installs the PHP package with Composer outside the checkout, in the ways that its README
# describes, and acquires a lock with each installation. Needs Composer, PHP's zip extension, git
# and Redis, but no network.
set -eu

top=$(realpath "$(dirname "$0")/../../..")
build=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export COMPOSER_HOME=$work/home COMPOSER_CACHE_DIR=$work/cache
export COMPOSER_ALLOW_SUPERUSER=1 COMPOSER_NO_INTERACTION=1

# Shows Composer's output only if it fails.
quiet_composer() {
    timeout 60 composer "$@" >"$work/composer.log" 2>&1 || {
        cat "$work/composer.log" >&2
        return 1
    }
}

# check NAME PACKAGE REPOSITORY...: installs the package in a new project, and runs the example
# there.
check() {
    cd "$(mktemp -d -p "$work")"
    echo '{"repositories": {"packagist.org": false}}' >composer.json
    quiet_composer config repositories.rlock "${@:3}"
    quiet_composer require "$2"
    diff -r "$top/proto/php" vendor/rlock/rlock --exclude .git
    sed "s|'Rlock/autoload.php'|'vendor/autoload.php'|" "$top/proto/examples/client.php" >client.php
    # The include path must not offer another installation.
    timeout 60 "$build/rlock" sandbox -- php -d include_path=. client.php k >said
    grep -qx 'done' said
    echo "PHP, $1: works"
}

cmp "$top/LICENSE" "$top/proto/php/LICENSE"

# Path and artifact repositories take the version from composer.json, so the field is intended.
quiet_composer validate --strict --no-check-version --working-dir "$top/proto/php"

check 'a path repository' rlock/rlock path "$top/proto/php"

quiet_composer archive --working-dir "$top/proto/php" --format zip --dir "$work/archives"
check 'the archive of composer archive' rlock/rlock artifact "$work/archives"

# A repository of its own has the files of the working tree, and leaves the checkout unchanged.
export GIT_AUTHOR_NAME=test GIT_AUTHOR_EMAIL=test@localhost
export GIT_COMMITTER_NAME=test GIT_COMMITTER_EMAIL=test@localhost
mkdir -p "$work/repository/proto"
cd "$work/repository"
cp -r "$top/proto/php" proto
git init --quiet
git add .
git commit --quiet --message 'Add the package'
git branch php "$(git commit-tree -m 'rlock for PHP' HEAD:proto/php)"
check 'a git URL' rlock/rlock:dev-php git "file://$work/repository"
