#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Checks the Markdown files against each other and against the source. Run it at the top.

- Every link leads to a file and a heading that exist.
- The manual has an entry for each option, command, agent and C function, and for no others.
- The index of the manual links every page.
- Every code block of README.md, the tutorial and the pages with recipes has a name, by which a test
  runs it.
- No example of an installation sets lease.prefix.

metrics.sh checks the metrics and alerts.
"""

import os
import re
import sys
from pathlib import Path

DOCS = Path("daemon/docs")
CODE_BLOCK = re.compile(r"^ *```.*?^ *```$", re.MULTILINE | re.DOTALL)
LINK_TARGET = re.compile(r"\]\(([^)\s]+)\)")


def read(path):
    return Path(path).read_text("utf-8")


def find(pattern, path):
    return re.findall(pattern, read(path), re.MULTILINE)


def compare(what, in_source, in_page, page):
    if not in_source:
        yield f"cannot find the {what}s in the source"
    for name in sorted(set(in_source) - set(in_page)):
        yield f"{page} has no entry for the {what} {name}"
    for name in sorted(set(in_page) - set(in_source)):
        yield f"{page} describes the {what} {name}, which does not exist"


# --- links ----------------------------------------------------------------------------------------


def prose_of(page):
    return CODE_BLOCK.sub("", read(page))


def heading_anchors(text):
    """The anchors that code-hosting sites give to the headings."""
    headings = re.findall(r"^#+ (.+)$", CODE_BLOCK.sub("", text), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_links(page):
    prose = re.sub(r"`[^`\n]*`", "", prose_of(page))
    for target in LINK_TARGET.findall(prose):
        if "://" in target:
            continue
        name, _, anchor = target.partition("#")
        path = Path(os.path.normpath(page.parent / name)) if name else page
        if not path.exists():
            yield f"{page}: the link to {target} leads to no file"
        elif anchor and anchor not in heading_anchors(read(path)):
            yield f"{page}: the link to {target} leads to no heading"
    for bold in re.findall(r"\*\*(.+?)\*\*", prose, re.DOTALL):
        if ".md" in bold and page.parent == DOCS:
            yield f"{page}: a man page cannot show the link in the bold text {bold!r}"
    for label in re.findall(r"^(\[.+\]): ", prose, re.MULTILINE):
        if prose.count(label) < 2:
            yield f"{page}: nothing uses the link {label}"


def check_index():
    index = DOCS / "README.md"
    linked = {os.path.normpath(DOCS / target) for target in LINK_TARGET.findall(prose_of(index))}
    proto = Path("proto")
    for page in sorted([*DOCS.glob("*.md"), *proto.glob("*.md"), *proto.glob("*/README.md")]):
        if page != index and str(page) not in linked:
            yield f"{index} does not link {page}"


# --- entries --------------------------------------------------------------------------------------


def check_configuration():
    page = DOCS / "configuration.md"
    rows = find(r'^OPTION\((\w+), (\w+), .*?, "(.*?)", "', "daemon/config/options.def")
    defaults = {f"{section}.{key}": default for section, key, default in rows}
    described = {}
    for section, text in find(r"^### \[(\w+)\]\n((?:(?!#).*\n)*)", page):
        for key, default in re.findall(r"^\| `(\w+)` \| (.+?) \| .+ \|$", text, re.MULTILINE):
            described[f"{section}.{key}"] = default
    yield from compare("option", defaults, described, page)
    for name, default in defaults.items():
        if default and name in described and described[name] != f"`{default}`":
            yield f"{page}: the default of {name} is {default}"


def flags_in_tables(page):
    first_cells = " ".join(find(r"^\| (`-.*?) \|", page))
    return re.findall(r"`(--?[\w-]+)`", first_cells)


def check_rlock():
    page = DOCS / "rlock.md"
    table = "proto/cli/syntax/syntax.c"
    spellings = " ".join(find(r"^    \.(?:name|letter|aliases) = (.*)$", table))
    flags = re.findall(r'"(-[\w-]+)"', spellings)
    yield from compare("option", flags, flags_in_tables(page), page)
    commands = find(r'^static const struct syntax_command .*\n    \.name = "([\w-]+)"', table)
    yield from compare("command", commands, find(r"^### rlock ([\w-]+)", page), page)


def check_agents():
    page = DOCS / "rlock.md"
    programs = find(r'^    \{"([^ "]+).*, AGENT_\w+\},$', "proto/cli/process/agents.c")
    (section,) = find(r"^### Agents\n((?:(?!#).*\n)*)", page)
    last_cells = " ".join(re.findall(r"^\| .+ \| (`.+`) \|$", section, re.MULTILINE))
    described = [line.split()[0] for line in re.findall(r"`(.+?)`", last_cells)]
    yield from compare("agent", programs, described, page)


def check_rlockd():
    page = DOCS / "rlockd.md"
    long_flags = [f"--{name}" for name in find(r'\{"([\w-]+)", \w+_argument', "daemon/main.c")]
    described = [flag for flag in flags_in_tables(page) if flag.startswith("--")]
    yield from compare("option", long_flags, described, page)


def check_c_library():
    page = Path("proto/client/README.md")
    functions = find(r"^RLOCK_(?:API|MUST_CHECK) .*?\b(rlock_\w+)\(", "proto/rlock.h")
    yield from compare("function", functions, find(r"`(rlock_\w+)`", page), page)


# --- examples -------------------------------------------------------------------------------------


def check_examples(page, must_all_be_named):
    tested = []
    for test in Path("tests/release/packages").glob("*.sh"):
        tested += find(r"/examples/([\w-]+)\"", test)
    tested += find(r"/examples/([\w-]+)\"", Path("tests/system/status/test_prometheus.c"))
    for test in Path("tests/release/service").glob("*.sh"):
        tested += find(r"^[^#\n]*\bexample ([\w-]+)", test)
    for test in Path("tests").rglob("*.py"):
        tested += find(r'^[^#\n]*\b(?:load_|run_)?example\("([\w-]+)', test)
    for test in Path("tests/libraries/php").rglob("*.php"):
        tested += find(r"::example\('([\w-]+)", test)
    for name in find(r"^<!-- example: (\S+) -->$", page):
        if name not in tested:
            yield f"{page}: no test runs the example {name}"
    if not must_all_be_named:
        return
    for block in CODE_BLOCK.finditer(read(page)):
        lines_before = block.string[: block.start()].splitlines()
        is_drawing = block[0].startswith("```text")
        if not is_drawing and not lines_before[-1].startswith("<!-- example: "):
            line = len(lines_before) + 1
            yield f"{page}:{line}: this block has no name; see tests/release/manual/examples.py"


def check_no_prefix():
    """Hosts that are set up from different examples must exclude each other."""
    pages = [DOCS / f"{name}.md" for name in ["configuration", "deployment", "installing", "redis"]]
    setting = r"^ *prefix *= *\S|RLOCKD_LEASE_PREFIX[=:,]"
    for path in [Path("README.md"), *pages, *sorted(Path("conf").glob("*.yaml"))]:
        if find(setting, path):
            yield f"{path} sets lease.prefix, but the other examples do not"


def check_all():
    readme = Path("README.md")
    folders = [Path(name) for name in [".github", "daemon", "proto", "tests"]]
    pages = [readme] + [page for folder in folders for page in sorted(folder.rglob("*.md"))]
    task_pages = ["tutorial", "jobs", "recipes", "pools", "libraries", "applications"]
    fully_tested = [readme] + [DOCS / f"{name}.md" for name in task_pages]
    for page in pages:
        if "node_modules" not in page.parts:
            yield from check_links(page)
            yield from check_examples(page, page in fully_tested)
    yield from check_index()
    yield from check_no_prefix()
    yield from check_configuration()
    yield from check_rlock()
    yield from check_agents()
    yield from check_rlockd()
    yield from check_c_library()


if __name__ == "__main__":
    complaints = list(check_all())
    for complaint in complaints:
        print("manual:", complaint, file=sys.stderr)
    sys.exit(1 if complaints else 0)
