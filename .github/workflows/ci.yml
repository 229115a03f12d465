# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Runs .ci/run, which is the same on a developer's machine. Debian 12 has no GCC 16, so that job
# compiles with Clang, and a second one builds everything with GCC and runs the unit tests.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # The linters' results depend on their versions, and the project uses those of Debian 12.
      image: debian:12
      # The tests create namespaces, and need a first process that reaps orphans.
      options: --privileged --init
    steps:
      - name: Install git and make
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git make
          git config --system --add safe.directory "$PWD"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version counts commits, and the tests build the last release
          persist-credentials: false
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: .ci/run

  gcc:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: gcc:16
    env:
      CC: gcc
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory "$PWD"
      - run: make deps
      - run: make -j"$(nproc)" WERROR=1 all
      - run: make WERROR=1 test
