#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# Tests new_files.sh in a small tree without a history: each linter finds its mistake in a new file,
# and old files are left alone.
set -eu

linter=$PWD/tests/lint/new_files.sh
tree=$(mktemp -d)
trap 'rm -rf "$tree"' EXIT
cp .clang-format .clang-tidy .eslintrc.yml .flake8 .luacheckrc .phpcs.xml "$tree"
cd "$tree"

fail() {
    echo "new_files_test: $*" >&2
    cat output >&2
    exit 1
}

# write FILE LINE...
write() {
    mkdir -p "$(dirname "$1")"
    printf '%s\n' "${@:2}" >"$1"
}

expect() {
    grep -qE -- "$1" output || fail "no message matches $1"
}

# write_class FILE DECLARATION LINE...: a PHP file with one class.
write_class() {
    write "$1" '<?php' '' 'declare(strict_types=1);' '' 'namespace A;' '' "$2" '{' "${@:3}" '}'
}

untyped=("    public \$a;" '' "    public function f(\$b)" '    {' '    }')
without_braces=('int f(int a)' '{' '    if (a)' '        return 1;' '    return 0;' '}')

write tests/runner.c "${without_braces[@]}"
write tests/libraries/python/stage.py 'import os'
write tests/libraries/node/stage.mjs 'unknown();'
write build/gen/made.c "${without_braces[@]}"
write tests/new/untyped.py 'def f(a):' '    return a'
write tests/new/modern.mjs 'export class A {' '  #a() {}' '  #b() {}' '}' 'await globalThis?.a;'
write lua/parts/part.lua 'local function shared() return KEYS[1] end'
write lua/whole.lua '-- #include "parts/part.lua"' 'return redis.call("GET", shared())'
write_class tests/new/Untyped.php 'class Untyped' "${untyped[@]}"
write_class proto/new/Stream.php 'class Stream' '    /** @var resource */' "    public \$a;"
write_class proto/new/Failure.php 'class Failure extends \Exception' "    protected \$code = 1;"
write proto/new/script.php '<?php' '' 'declare(strict_types=1);' '' 'exit(1);'
"$linter" >output 2>&1 || fail "old files and correct new ones must pass"

write tests/new/deep/braces.c "${without_braces[@]}"
write tests/new/braces.h "${without_braces[@]}"
write daemon/layout.c 'int  a;'
write tests/new/unused.py 'import os'
write tests/new/quotes.py "A = 'a'"
write tests/new/program '#!/usr/bin/env python3' 'import os'
write proto/examples/untyped.py 'def f(a):' '    return a'
write tests/new/unknown.mjs 'unknown();'
write proto/node/unknown.cjs 'unknown();'
write tests/new/loose.php '<?php' '' 'if (true) echo 1;' "echo '$(printf '%093d' 0)';"
write tests/new/syntax.php '<?php' '' 'echo 1 1;'
write_class proto/new/Untyped.php 'class Untyped' "${untyped[@]}"
write lua/unknown.lua 'return shared()'
write conf/script '#!/bin/sh' 'cd somewhere'
if "$linter" >output 2>&1; then
    fail "mistakes in new files must fail"
fi
expect 'braces\.c:.*readability-braces'
expect 'braces\.h:.*readability-braces'
expect 'layout\.c:.*clang-format'
expect 'unused\.py:.*F401'
expect '^--- tests/new/quotes\.py'
expect 'program:.*F401'
expect 'examples/untyped\.py:.*no-untyped-def'
expect 'unknown\.mjs:.*no-undef'
expect 'unknown\.cjs:.*no-undef'
expect 'loose\.php:.*InlineControlStructure'
expect 'loose\.php:.*RequireStrictTypes'
expect 'loose\.php:.*LineLength'
expect 'syntax\.php:.*PHP\.Syntax'
expect '^proto/new/Untyped\.php: .*::.a has no type'
expect '^proto/new/Untyped\.php: .b of .* has no type'
expect '^proto/new/Untyped\.php: .* has no return type'
expect 'unknown\.lua:.*W113'
expect '^In conf/script'
