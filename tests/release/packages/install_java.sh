#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: install_java.sh BUILD
#
# Installs the library for Java with Maven outside the checkout, as its README describes, and
# acquires a lock in a project that depends on it. Needs a JDK, Python, Redis, and Debian's maven,
# libmaven-{compiler,install,jar,resources}-plugin-java and libsurefire-java, but no network.
set -eu

top=$(realpath "$(dirname "$0")/../../..")
build=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Runs Maven offline with a private repository, and shows its output only if it fails.
mvn() {
    timeout 300 mvn --batch-mode --offline -Dmaven.repo.local="$work/repository" "$@" \
        >"$work/maven.log" 2>&1 || {
        cat "$work/maven.log" >&2
        return 1
    }
}

python3 -B "$top/tests/release/manual/examples.py" "$work/examples"
cp -r --symbolic-link /usr/share/maven-repo "$work/repository"

mkdir -p "$work/checkout/proto/java"
cd "$work/checkout"
cp -r "$top"/proto/java/{LICENSE,pom.xml,src} proto/java
eval "$(<"$work/examples/java-install")"
jar=$(echo "$work"/repository/rlock/rlock/*/rlock-*.jar)
jar --extract --file "$jar"
cmp "$top/LICENSE" META-INF/LICENSE
javap -verbose module-info.class | grep -q 'major version: 61' # a module for Java 17

mkdir -p "$work/project/src/main/java"
cd "$work/project"
cp "$top/proto/examples/client.java" src/main/java/Client.java
cat >pom.xml <<EOF
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId>
  <artifactId>client</artifactId>
  <version>1</version>
  <properties>
    <maven.compiler.source>17</maven.compiler.source>
    <maven.compiler.target>17</maven.compiler.target>
  </properties>
  <dependencies>$(<"$work/examples/java-maven")</dependencies>
</project>
EOF
mvn compile
timeout 60 "$build/rlock" sandbox -- java -cp "target/classes:$jar" Client k >said
grep -qx 'done' said

# The other examples of the README run with Maven's jar.
mkdir "$work/build"
ln -s "$build/rlockd" "$build/rlock" "$work/build"
cp "$jar" "$work/build/rlock.jar"
RLOCK_BUILD=$work/build python3 -B "$top/tests/release/manual/test_java.py" --quiet
echo 'Java, mvn install: works'
