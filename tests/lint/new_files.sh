#!/bin/bash
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
#
# usage: new_files.sh [FILE...]
#
# Lints the given files, or all code below the current directory that old_files.txt does not list.
# It needs no history of git. The language is known by the file's name, or else by its #! line.
#
#     C, headers too   clang-format; clang-tidy takes much longer, and has its own script, tidy.sh
#     Python           black, flake8, and mypy outside tests/
#     JavaScript       eslint
#     PHP              phpcs, and native_types.php outside tests/
#     Java             checkstyle, and all warnings of javac
#     Lua              luacheck
#     shell            shellcheck
set -eu

here=$(dirname "$0")
failed=0

# run_linter PROGRAM ARGUMENT...: a failure does not stop the other linters.
run_linter() {
    if ! command -v "$1" >/dev/null; then
        echo "lint: please install $1" >&2
        failed=1
    elif ! "$@"; then
        failed=1
    fi
}

# Leaves out what builds and package managers have made, and the inputs of the fuzzers.
list_new_files() {
    find . \( -name .git -o -name node_modules -o -path './build*' -o -path "./${BUILD:-build}" \
        -o -path ./proto/php/vendor -o -path ./proto/java/target \
        -o -path ./tests/stress/fuzz/corpus \) -prune -o -type f -printf '%P\n' |
        grep -vxFf "$here/old_files.txt" | sort
}

language_of() {
    case $1 in
    *.c | *.h) echo c ;;
    *.py | *.pyi) echo python ;;
    *.js | *.mjs | *.cjs) echo javascript ;;
    *.php) echo php ;;
    *.java) echo java ;;
    *.lua) echo lua ;;
    *.sh | *.bash | *.bash-completion) echo shell ;;
    *)
        sed -nE -e '1s/^#!.*\b(ba|da)?sh\b.*/shell/p' -e '1s/^#!.*\b(python|lua).*/\1/p' \
            -e '1s/^#!.*\bnode.*/javascript/p' -e 1q "$1"
        ;;
    esac
}

# The files share a cache, so that mypy checks the modules that they import only once.
lint_python() {
    local file cache
    cache=$(mktemp -d)
    run_linter black --quiet --check --diff --line-length 100 "$@"
    run_linter flake8 "$@"
    for file in "$@"; do
        if [[ $file != tests/* ]]; then
            MYPYPATH=proto/python run_linter mypy --strict --no-error-summary \
                --cache-dir "$cache" "$file"
        fi
    done
    rm -r "$cache"
}

# Only Debian's own build of Node.js searches the directory in which Debian has eslint's modules.
lint_javascript() {
    NODE_PATH=${NODE_PATH:+$NODE_PATH:}/usr/share/nodejs \
        run_linter eslint --no-ignore --format unix --max-warnings 0 "$@"
}

lint_php() {
    local sources
    run_linter phpcs -q -s --report=emacs --basepath=. "$@"
    mapfile -t sources < <(printf '%s\n' "$@" | grep -v '^tests/')
    run_linter php "$here/native_types.php" "${sources[@]}"
}

# The library is always compiled as a whole, because it is a module and all other files need it.
# Each other directory is compiled by itself, and holds either one package or separate programs.
lint_java() {
    local classes class_path sources directory file
    local javac=(javac --release 17 -encoding UTF-8 -proc:none -Xlint:all -Werror)
    local -A sources_in
    run_linter checkstyle -c .checkstyle.xml "$@"
    classes=$(mktemp -d)
    mapfile -t sources < <(find proto/java/src -name '*.java')
    run_linter "${javac[@]}" -d "$classes/library" "${sources[@]}"

    class_path=$classes/library$(printf ':/usr/share/java/%s.jar' junit-jupiter-{api,params} \
        junit-platform-commons opentest4j apiguardian-api quartz2)
    for file in "$@"; do
        [[ $file == *proto/java/src/* ]] || sources_in[$(dirname "$file")]+=$file$'\n'
    done
    for directory in "${!sources_in[@]}"; do
        mapfile -t sources < <(printf %s "${sources_in[$directory]}")
        run_linter "${javac[@]}" -d "$classes/others" --class-path "$class_path" \
            --source-path "$directory/.." "${sources[@]}"
    done
    rm -r "$classes"
}

# Prints the names that a Lua file defines at its top level.
lua_names() {
    sed -nE 's/^local (function )?([A-Za-z0-9_, ]+).*/\2/p' "$1" | tr -s ', ' '\n'
}

# Prints a script with the parts that it includes, as Redis gets it.
lua_expand() {
    local line include='^ *-- #include "(.*)"$' root=${1%/*}
    while IFS= read -r line; do
        if [[ $line =~ $include ]]; then
            lua_expand "${root%/parts}/${BASH_REMATCH[1]}"
        else
            printf '%s\n' "$line"
        fi
    done <"$1"
}

# A part is checked with the names of its neighbours. A script is checked together with its parts,
# which finds a missing part; the line numbers then count the parts' lines, too. Neither has to use
# all names of a part.
lint_lua() {
    local file parts part name options
    for file in "$@"; do
        parts=$(dirname "$file")
        [[ $parts == */parts ]] || parts=$parts/parts
        options=(--formatter plain --codes)
        for part in "$parts"/*.lua; do
            for name in $(lua_names "$part"); do
                options+=(--ignore "2[13]1/$name")
                [[ $file != */parts/* ]] || options+=(--read-globals "$name")
            done
        done
        [[ $file != */parts/* ]] || options+=(--read-globals ARGUMENTS)
        run_linter luacheck - --filename "$file" "${options[@]}" < <(lua_expand "$file")
    done
}

files=("$@")
if [ $# = 0 ]; then
    mapfile -t files < <(list_new_files)
fi
declare -A files_in
for file in "${files[@]}"; do
    language=$(language_of "$file")
    if [ -n "$language" ]; then
        files_in[$language]+=$file$'\n'
    fi
done
for language in "${!files_in[@]}"; do
    mapfile -t files < <(printf %s "${files_in[$language]}")
    case $language in
    c) run_linter clang-format --dry-run -Werror "${files[@]}" ;;
    python) lint_python "${files[@]}" ;;
    javascript) lint_javascript "${files[@]}" ;;
    php) lint_php "${files[@]}" ;;
    java) lint_java "${files[@]}" ;;
    lua) lint_lua "${files[@]}" ;;
    shell) run_linter shellcheck --external-sources "${files[@]}" ;;
    esac
done
exit "$failed"
