#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""usage: flags.py [--print]

Checks that no flag of rlock can change the meaning of a released abbreviation. An abbreviation
selects the flag with the oldest `.since`, so a released flag must keep its `.since`, and every
other flag must have that of the present version. Each command is compared separately, because a
flag can be old in one command and new in another. A new command has no released abbreviations.

flags.txt, in the folder of the last release, lists the released flags. With --print, this program
prints that file for the present source.
"""

import itertools
import re
import sys
import textwrap
from pathlib import Path
from typing import Dict, Iterator, Tuple

TABLE = "proto/cli/syntax/syntax.c"
HEADER = "proto/cli/syntax/syntax.h"
COLUMNS_MAX = 100

# The `.since` of each command and long spelling, as in {("run", "--any"): "SYNTAX_0_5"}.
Flags = Dict[Tuple[str, str], str]


def read(path: str) -> str:
    return Path(path).read_text(encoding="utf-8")


def read_code(path: str) -> str:
    """Returns C source without comments, and with each macro on one line."""
    string_or_comment = r'("(?:\\.|[^"\\\n])*")|/\*.*?\*/|//[^\n]*'
    return re.sub(string_or_comment, r"\1", read(path).replace("\\\n", ""), flags=re.S)


def find_one(pattern: str, text: str) -> str:
    (found,) = re.findall(pattern, text, re.M)
    return found


def find_structs(kind: str, source: str) -> Dict[str, str]:
    """Returns the initializer of each variable of this type, by the variable's name."""
    return dict(re.findall(rf"struct {kind} (\w+) = \{{(.*?)\}};$", source, re.M | re.S))


def expand_macros(text: str, macros: Dict[str, str]) -> str:
    """Ignores the parameters of macros, because only the names of the options matter here."""
    words = re.split(r"(\w+)", text)
    return "".join(expand_macros(macros[w], macros) if w in macros else w for w in words)


def load_present_flags(default_since: str) -> Flags:
    source = read_code(TABLE)
    macros = dict(re.findall(r"^#define (\w+)(.*)", source, re.M))
    options = find_structs("syntax_option", source)
    flags = {}
    for initializer in find_structs("syntax_command", source).values():
        command = re.findall(r'\.name = "(.+?)"', initializer)[0]
        for variable in re.findall(r"&(\w+)", expand_macros(initializer, macros)):
            option = options.get(variable, "")  # the help texts have ampersands, too
            since = re.search(r"\.since = (\w+)", option)
            spellings = re.findall(r'\.name = ".*?"|\.aliases = \{.*?\}', option, re.S)
            for spelling in re.findall(r'"(--.+?)"', " ".join(spellings)):
                flags[command, spelling] = since[1] if since else default_since
    return flags


def load_released_flags(path: str) -> Flags:
    flags = {}
    for line in re.findall(r"^[^#\n].*", read(path), re.M):
        command, since, *spellings = line.split()
        flags.update({(command, spelling): since for spelling in spellings})
    return flags


def print_flags(flags: Flags) -> None:
    print("# The long flags of rlock in this release, from `flags.py --print`. Do not edit.")
    rows = sorted((command, since, spelling) for (command, spelling), since in flags.items())
    for (command, since), group in itertools.groupby(rows, key=lambda row: row[:2]):
        head = f"{command} {since} "
        spellings = " ".join(row[2] for row in group)
        for line in textwrap.wrap(spellings, COLUMNS_MAX - len(head), break_on_hyphens=False):
            print(head + line)


def check_released_flags(present: Flags, released: Flags) -> Iterator[str]:
    for (command, spelling), since in released.items():
        if present.get((command, spelling)) != since:
            yield f'{spelling} of "{command}" is released, and must stay, with .since = {since}'


def check_new_flags(present: Flags, released: Flags, newest: str) -> Iterator[str]:
    major, minor = find_one(r"^RELEASE := (\S+)", read("Makefile")).split(".")[:2]
    wanted = f"SYNTAX_{major}_{minor}"
    released_commands = {command for command, _ in released}
    for (command, spelling), since in present.items():
        if (command, spelling) in released or command not in released_commands:
            continue
        is_new = f'{spelling} of "{command}" is new'
        if wanted in released.values():
            yield f"{is_new}, but {wanted} is released: raise RELEASE in the Makefile"
        elif since != wanted:
            yield f"{is_new}, and needs an option with .since = {wanted}, not {since}"
        elif since != newest:
            yield f"{is_new}, so {since} must be the last value of enum syntax_release"
        # A full spelling wins over an abbreviation, regardless of `.since`.
        for old_command, old_spelling in released:
            if old_command == command and old_spelling.startswith(spelling):
                yield f"{is_new}, but abbreviates the released {old_spelling}: choose another name"


def main() -> int:
    versions = re.findall(r"\w+", find_one(r"enum syntax_release \{([^}]*)\}", read_code(HEADER)))
    present = load_present_flags(default_since=versions[0])
    if sys.argv[1:] == ["--print"]:
        print_flags(present)
        return 0

    commit = find_one(r"^RELEASED := .* (\w+)$", read("tests/tests.mk"))
    path = f"tests/release/released/{commit}/flags.txt"
    if not Path(path).exists():
        print(f"{path} is missing: run `{sys.argv[0]} --print` in that release", file=sys.stderr)
        return 1
    released = load_released_flags(path)
    complaints = [
        *check_released_flags(present, released),
        *check_new_flags(present, released, newest=versions[-1]),
    ]
    for complaint in complaints:
        print(f"{TABLE}: {complaint}", file=sys.stderr)
    return 1 if complaints else 0


if __name__ == "__main__":
    sys.exit(main())
