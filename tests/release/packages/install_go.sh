#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: install_go.sh BUILD
#
# Installs the Go module outside the checkout in each way that its README describes, and acquires a
# lock in `rlock sandbox`. It also builds and vets the module for other systems. It needs no
# network.
set -eu

top=$(realpath "$(dirname "$0")/../../..")
build=$(realpath "$1")
command -v go >/dev/null || "$top/daemon/tools/deps.sh" golang-go git
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# Go accepts only module paths with a host name, so git maps that name to a local repository.
make_repository() {
    cat >"$GIT_CONFIG_GLOBAL" <<END
[user]
name = test
email = test@example.org
[url "file://$dir/repository"]
insteadOf = https://git.example.org/rlockd
[protocol]
allow = never
[protocol "file"]
allow = always
END
    mkdir -p "$dir/repository/proto"
    cp -r "$top/proto/go" "$dir/repository/proto"
    git -C "$dir/repository" init --quiet --initial-branch main
    git -C "$dir/repository" add .
    git -C "$dir/repository" commit --quiet --message 'Add the module'
}

# check NAME REPLACEMENT: builds the example in a new project with a module cache of its own.
check() (
    mkdir "$dir/$1"
    cd "$dir/$1"
    export GOMODCACHE=$dir/$1.modules
    cp "$top/proto/examples/client.go" .
    printf 'module client\ngo 1.19\n' >go.mod
    go mod edit -require rlock@v0.9.0 -replace "rlock=$2"
    go mod tidy
    go build -o client .
    installed=$(go list -m -f '{{.Dir}}' rlock)
    grep -qF '# rlock for Go' "$installed/README.md"
    cmp "$top/LICENSE" "$installed/LICENSE"
    timeout 60 "$build/rlock" sandbox -- ./client key >said
    grep -q '^locked [1-9]' said
    grep -qx 'done' said
    echo "Go, from a $1: works"
)

# check_system SYSTEM/ARCHITECTURE: compiles the standard library, too, unless BUILD has it.
check_system() (
    export GOOS=${1%/*} GOARCH=${1#*/} GOPROXY=off
    cd "$dir/folder"
    go build -o client.other .
    cd "$dir/repository/proto/go"
    go vet .
    echo "Go, for $1: builds"
)

export GIT_CONFIG_GLOBAL=$dir/gitconfig GIT_CONFIG_NOSYSTEM=1
export GOENV=off GOFLAGS=-modcacherw GOCACHE=$build/go GOPATH=$dir/gopath GOSUMDB=off
make_repository
module=git.example.org/rlockd.git/proto/go

GOPROXY=off check folder "$dir/repository/proto/go"
for system in windows/amd64 darwin/arm64 freebsd/amd64 linux/386; do
    check_system "$system"
done
GOPRIVATE=git.example.org GOPROXY=off \
    check git-url "$module@$(git -C "$dir/repository" rev-parse HEAD)"

# The download has built the module's zip file, in a directory that has the layout of a proxy.
version=$(awk '$1 == "replace" { print $NF }' "$dir/git-url/go.mod")
rm -rf "$dir/repository"
GOPROXY=file://$dir/git-url.modules/cache/download check zip-file "$module@$version"
