#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Checks that every argument of the six libraries, and every flag of rlock, has a test.

The arguments are read from the sources, as pairs of a function or struct and a name. A test names
its arguments in a comment, "Effect of Lock.refresh(ttl, note)". The options of a lock need no
comment if they begin a row of the test's table of options.
"""

import ast
import re
import sys
from pathlib import Path
from typing import Iterator, List, Optional, Set, Tuple

Argument = Tuple[str, str]


def read(*patterns: str) -> str:
    paths = [path for pattern in patterns for path in sorted(Path().glob(pattern))]
    return "\n".join(path.read_text(encoding="utf-8") for path in paths)


def without_comments(source: str) -> str:
    return re.sub(r"/\*.*?\*/|//[^\n]*", "", source, flags=re.S)


def c_arguments() -> Iterator[Argument]:
    """All except results, and the object that a function works on."""
    header = without_comments(read("proto/rlock.h"))
    for function, params in re.findall(r"^RLOCK_\w+ [^(;]*?(\w+)\(([^;]*)\);", header, re.M):
        for name in re.findall(r"(\w+)(?:\[\w*\])?(?:,|$)", params):
            if name not in ("void", "client", "lock", "list") and not name.startswith("ret_"):
                yield function, name
    for struct, members in re.findall(r"^struct (rlock_\w*options) {(.*?)}", header, re.M | re.S):
        for name in re.findall(r"(\w+)[,;]", members):
            yield struct, name


def python_arguments_of(body: List[ast.stmt], scope: List[str]) -> Iterator[Argument]:
    for node in body:
        if isinstance(node, ast.ClassDef):
            if not node.name.startswith("_") and not node.name.endswith("Error"):
                yield from python_arguments_of(node.body, [*scope, node.name])
        elif isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            if node.name.startswith("_") and node.name not in ("__init__", "__call__"):
                continue
            function = ".".join(scope if node.name == "__init__" else [*scope, node.name])
            for argument in ast.walk(node.args):
                if isinstance(argument, ast.arg) and argument.arg not in ("self", "cls"):
                    yield function, argument.arg


def python_arguments() -> Iterator[Argument]:
    """Those of the public modules, and of the names that __init__.py imports."""
    package = Path("proto/python/rlock")
    for path in package.rglob("*.py"):
        module = path.relative_to(package).with_suffix("").parts
        scope = [part for part in module if part != "__init__"]
        if not any(part.startswith("_") for part in scope):
            yield from python_arguments_of(ast.parse(path.read_bytes()).body, scope)
    for node in ast.parse((package / "__init__.py").read_bytes()).body:
        if isinstance(node, ast.ImportFrom) and node.module:
            names = [alias.name for alias in node.names]
            source = package.parent / (node.module.replace(".", "/") + ".py")
            body = ast.parse(source.read_bytes()).body
            yield from python_arguments_of([d for d in body if getattr(d, "name", "") in names], [])


def node_declared_arguments() -> Iterator[Argument]:
    types = without_comments(read("proto/node/rlock.d.mts"))
    types = re.sub(r"\(\w+: \w+\) =>", "", types)  # the parameter of a callback
    blocks = re.findall(r"^export (?:class|interface) (\w+)[^{]*{(.*?)^}", types, re.M | re.S)
    for owner, body in blocks:
        if owner.endswith("Options"):
            yield from ((owner, name) for name in re.findall(r"(\w+)\??:", body))
        for method, params in re.findall(r"^  (\w+)(?:<\w+>)?\((.*?)\)[:;]", body, re.M | re.S):
            yield from ((f"{owner}.{method}", name) for name in re.findall(r"(\w+)\??:", params))


def node_arguments() -> Iterator[Argument]:
    """Those of the type declarations, and those that the module has but does not declare."""
    declared = set(node_declared_arguments())
    yield from declared
    source = without_comments(read("proto/node/rlock.mjs"))
    lists = re.findall(r"termsOf\(keys, {(.*?)}|const {([^}]*)} = (?:options|others);", source)
    found = [("LockOptions", "".join(names)) for names in lists]
    for owner, body in re.findall(r"class (Lock|Client) {(.*?)^}", source, re.M | re.S):
        for method, params in re.findall(r"^  (?:async )?\*?([a-z]\w*)\((.*)\) {$", body, re.M):
            if (owner, method) != ("Lock", "constructor"):  # programs do not call it
                found.append((f"{owner}.{method}", params))
    for function, params in found:
        params = re.sub(r"\.\.\.\w+|= [^,]*", "", params)  # the rest, and defaults
        yield from ((function, name) for name in re.findall(r"\w+", params))


def go_arguments() -> Iterator[Argument]:
    paths = [path for path in Path("proto/go").glob("*.go") if not path.stem.endswith("_test")]
    source = without_comments(read(*map(str, paths)))
    functions = r"^func (?:\(\w+ \*?([A-Z]\w*)\) )?([A-Z]\w*)\(((?:[^()]|\([^()]*\))*)\)"
    for owner, function, params in re.findall(functions, source, re.M):
        if owner != "Error":
            for name in re.findall(r"(?:^|,)\s*(\w+)", params):
                yield f"{owner}.{function}".lstrip("."), name
    for struct, fields in re.findall(r"^type ([A-Z]\w*) struct {(.*?)^}", source, re.M | re.S):
        if struct != "Error":
            yield from (
                (struct, name) for name in re.findall(r"(?:^\t|, )([A-Z]\w*)", fields, re.M)
            )


def php_arguments() -> Iterator[Argument]:
    """Those of the classes in the namespace Rlock. The frameworks dictate those of the adapters."""
    for path in Path("proto/php/src").glob("*.php"):
        if path.stem.endswith("Exception"):
            continue
        source = without_comments(read(str(path)))
        for method, params in re.findall(r"public (?:static )?function (\w+)\(([^{]*){", source):
            if (path.stem, method) != ("Lock", "__construct"):  # programs do not call it
                function = path.stem if method == "__construct" else f"{path.stem}.{method}"
                yield from ((function, name) for name in re.findall(r"\$(\w+)", params))


def java_arguments() -> Iterator[Argument]:
    """Those of the public classes. The interface Lock dictates its own."""
    for path in Path("proto/java/src").rglob("*.java"):
        source = without_comments(read(str(path)))
        if re.search(r"^public ", source, re.M):
            for method, params in re.findall(r"^    public [^(={]*?(\w+)\((.*?)\)", source, re.M):
                function = method if method == path.stem else f"{path.stem}.{method}"
                yield from ((function, name) for name in re.findall(r"(\w+)(?:,|$)", params))


def tested_arguments(tests: str, options: str, row: Optional[str]) -> Set[Argument]:
    tested = {(options, name) for name in re.findall(row, tests, re.M)} if row else set()
    for function, names in re.findall(r"Effect of ([\w.]+)\(([\w, ]+)\)", tests):
        tested.update((function, name) for name in names.split(", "))
    return tested


# The arguments, the files of their tests, the name of the options, the start of a row of options.
LIBRARIES = [
    (
        c_arguments,
        "tests/libraries/c/test_client_arguments.c",
        "rlock_options",
        r"^    {{\.(\w+) = ",
    ),
    (python_arguments, "tests/libraries/python/test_*arguments.py", "Lock", r'^    \({"(\w+)": '),
    (node_arguments, "tests/libraries/node/test_arguments.mjs", "LockOptions", r"^  \[{ (\w+): "),
    (go_arguments, "proto/go/arguments_test.go", "Options", r"^\t{rlock\.Options{(\w+): "),
    (php_arguments, "tests/libraries/php/ArgumentsTest.php", "", None),  # has no table of options
    (java_arguments, "tests/libraries/java/rlock/*Test.java", "", None),
]


def check_libraries() -> Iterator[str]:
    for list_arguments, files, options, row in LIBRARIES:
        arguments = set(list_arguments())
        tested = tested_arguments(read(files), options, row)
        for function, name in sorted(arguments - tested):
            yield f"{function}({name}) has no test of its effect in {files}"
        # This also fails if the sources change so that this program misses their arguments.
        for function, name in sorted(tested - arguments):
            yield f"{files} names {function}({name}), which the library does not have"


def check_flags() -> Iterator[str]:
    """A test of the command must use each flag, by its name or its letter."""
    table = read("proto/cli/syntax/syntax.c")
    flags = re.findall(r'\.name = "--([\w-]+)",(?:\s+\.letter = "-(\w)")?', table)
    tests = without_comments(read("tests/system/rlock/test_rlock_*.c"))
    if not flags:
        yield "proto/cli/syntax/syntax.c has no table of flags in the expected form"
    for name, letter in flags:
        spellings = f"--{name}|-{letter}" if letter else f"--{name}"
        if not re.search(f'[" ]({spellings})[" =]', tests):
            yield f"rlock --{name} has no test: see tests/system/rlock/test_rlock_flags.c"


def main() -> int:
    complaints = [*check_libraries(), *check_flags()]
    for complaint in complaints:
        print(f"arguments: {complaint}", file=sys.stderr)
    return 1 if complaints else 0


if __name__ == "__main__":
    sys.exit(main())
