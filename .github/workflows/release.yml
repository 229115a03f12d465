# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Builds the files of a release, and attaches them to the run. It publishes nothing.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  files:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: debian:12
    env:
      DEBIAN_FRONTEND: noninteractive
    steps:
      - name: Install git, make, and all fixes for the libraries that the programs will contain
        run: |
          sed -i 's/^Types: deb$/Types: deb deb-src/' /etc/apt/sources.list.d/debian.sources
          apt-get update
          apt-get upgrade -y
          apt-get install -y --no-install-recommends ca-certificates git make
          git config --system --add safe.directory "$PWD"
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the version counts commits
          persist-credentials: false
      - name: Build the archives and packages
        run: |
          make deb wheel
          make rpm ARCH=x86_64
          make rpm ARCH=aarch64
          cp build/*.deb build/*.whl build/dist
      - name: Acquire a lock with the archive's programs
        run: |
          tar -xzf build/dist/rlockd-*-linux-x86_64.tar.gz -C "$RUNNER_TEMP"
          cd "$RUNNER_TEMP"/rlockd-*
          bin/rlock sandbox -- rlock run demo -- sbin/rlockd --version
      - name: Add the sources that the LGPL requires, and the checksums
        run: |
          name=rlockd-$(make -s version)
          git archive --prefix="$name/" -o "build/dist/$name-source.tar.gz" HEAD
          cd build/dist
          grep -E '^(glibc|libmicrohttpd)=' "$RUNNER_TEMP"/rlockd-*/share/rlockd/licences/VERSIONS |
            xargs apt-get source --download-only
          rm SHA256SUMS
          sums=$(sha256sum -- *)
          echo "$sums" >SHA256SUMS
      - uses: actions/upload-artifact@v7
        with:
          name: release
          path: build/dist
          if-no-files-found: error
