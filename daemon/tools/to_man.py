# SPDX-License-Identifier: MIT
# SPDX-FileCopyrightText: The rlockd authors
"""Generates manual pages from Markdown files.

    to_man.py VERSION DIRECTORY FILE...

Each file names its page in a comment:

    <!-- man: rlock(1) - run commands under distributed locks -->

lowdown does the conversion. This script first rewrites what works only in a browser: links become
references to manual pages, and tables become plain columns or, if they are too wide, lists.
It also replaces the comment METRICS_COMMENT by the list of all metrics.
"""

from __future__ import annotations

import itertools
import os
import re
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import list_metrics

TABLE_WIDTH_MAX = 67  # an 80-column terminal, less the margins
UNLABELLED_COLUMNS = {"Meaning", "Effect", "Explanation", "Action", "Purpose", "Functions"}

METRICS_COMMENT = "<!-- make man inserts the list of metrics here -->"
NAME_COMMENT = re.compile(r"^<!-- man: (\S+)\((\d)\) - (.+) -->$", re.MULTILINE)
LINK = re.compile(r"\[((?:[^][]|\[[^][]*\])+)\]\(([^)\s]+)\)")
CODE_BLOCK = re.compile(r"(^ *```.*?^ *```$)", re.MULTILINE | re.DOTALL)
CODE_FONT = re.compile(r"\\f(C|\(C[RBI]|\[C[RBI]*\])")  # differs between versions of lowdown
NEEDLESS_PARAGRAPH = re.compile(r"^(\.S[HS]\s.*\n)\.[LP]P\n", re.MULTILINE)


@dataclass
class Page:
    source: Path
    name: str
    section: str
    summary: str
    markdown: str


def read_page(source: Path) -> Page:
    markdown = source.read_text(encoding="utf-8")
    comment = NAME_COMMENT.search(markdown)
    if comment is None:
        sys.exit(f"to_man: {source} has no comment that names its manual page")
    if METRICS_COMMENT in markdown:
        markdown = markdown.replace(METRICS_COMMENT, list_metrics.as_markdown())
    return Page(source.resolve(), comment[1], comment[2], comment[3], markdown)


# --- links ----------------------------------------------------------------------------------------


def rewrite_link(link: re.Match[str], page: Page, pages: list[Page]) -> str:
    text, target = link[1], link[2]
    path, _, anchor = target.partition("#")
    if "://" in target:
        return link[0]
    if not path:
        return f'"{text}"'
    for other in pages:
        if other.source == (page.source.parent / path).resolve():
            reference = f"**{other.name}**({other.section})"
            is_title = text[0].isupper() or text == other.name
            if not anchor and is_title:
                return reference
            return f'"{text}" in {reference}' if is_title else f"{text} (see {reference})"
    return text  # a file that is only in the source


# --- tables ---------------------------------------------------------------------------------------


def cells_of(row: str) -> list[str]:
    cells = re.split(r"(?<!\\)\|", row.strip())[1:-1]
    return [cell.strip().replace("\\|", "|") for cell in cells]


def as_columns(rows: list[list[str]]) -> list[str]:
    """Plain text in aligned columns, with a rule below the header."""
    header, *body = [[cell.replace("`", "") for cell in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(header, *body)]
    rule = ["-" * width for width in widths]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in [header, rule, *body]]


def as_definition(header: list[str], row: list[str]) -> str:
    """The first cell is the term. Each other cell is a line, labelled if that is needed."""
    lines = []
    for title, cell in zip(header[1:], row[1:]):
        is_obvious = title.capitalize() in UNLABELLED_COLUMNS
        if cell:
            lines.append(cell if is_obvious else f"*{title}:* {cell}")
    body = "  \n    ".join(lines)
    return f"{row[0]}\n: {body}\n" if row[0] else f"    {body}\n"


def rewrite_table(lines: list[str]) -> list[str]:
    header, _alignment, *rows = [cells_of(line) for line in lines]
    columns = as_columns([header, *rows])
    if max(map(len, columns)) <= TABLE_WIDTH_MAX:
        return ["```", *columns, "```"]
    return [as_definition(header, row) for row in rows]


# --- pages ----------------------------------------------------------------------------------------


def rewrite_heading(line: str) -> str:
    """The title gives way to DESCRIPTION, and the other headings move up by one level."""
    if line.startswith("# "):
        return "# DESCRIPTION"
    if line.startswith("## "):
        return line[1:].upper()
    return line[1:] if line.startswith("###") else line


def rewrite_prose(prose: str, page: Page, pages: list[Page]) -> str:
    prose = re.sub(r"<!--.*?-->\n", "", prose)
    prose = LINK.sub(lambda link: rewrite_link(link, page, pages), prose)
    result: list[str] = []
    for is_table, lines in itertools.groupby(prose.split("\n"), lambda line: line[:1] == "|"):
        result += rewrite_table(list(lines)) if is_table else map(rewrite_heading, lines)
    return "\n".join(result)


def run_lowdown(markdown: str) -> str:
    options = ["-Tman", "--out-no-smarty", "--parse-no-metadata", "--parse-no-autolink"]
    roff = subprocess.run(
        ["lowdown", *options], input=markdown, encoding="utf-8", stdout=subprocess.PIPE, check=True
    ).stdout
    roff = CODE_FONT.sub(r"\\fB", roff)  # terminals have no font for code
    roff = NEEDLESS_PARAGRAPH.sub(r"\1", roff)
    roff = re.sub(r"^\.EX$", ".RS 4\n.EX", roff, flags=re.MULTILINE)
    return re.sub(r"^\.EE$", ".EE\n.RE", roff, flags=re.MULTILINE)


def convert(page: Page, pages: list[Page], version: str) -> str:
    parts = CODE_BLOCK.split(page.markdown)  # prose and code blocks in turns
    parts[::2] = [rewrite_prose(prose, page, pages) for prose in parts[::2]]
    built_at = time.gmtime(int(os.environ.get("SOURCE_DATE_EPOCH", time.time())))
    date = time.strftime("%Y-%m-%d", built_at)
    preamble = [
        '.\\" -*- coding: utf-8 -*-',
        f'.TH "{page.name.upper()}" {page.section} "{date}" "rlockd {version}" "rlockd manual"',
        ".nr HY 0",  # a hyphenated option or path cannot be copied or searched for
        ".nh",
        ".ad l",
        ".SH NAME",
        f"{page.name} \\- {page.summary}",
    ]
    return "\n".join([*preamble, run_lowdown("".join(parts))])


def main(version: str, directory: Path, sources: list[Path]) -> None:
    if shutil.which("lowdown") is None:
        sys.exit("to_man: the manual pages need lowdown: 'make deps' installs it")
    pages = [read_page(source) for source in sources]
    directory.mkdir(parents=True, exist_ok=True)
    for page in pages:
        target = directory / f"{page.name}.{page.section}"
        target.unlink(missing_ok=True)  # `sudo make install` might have written it
        target.write_text(convert(page, pages, version), encoding="utf-8")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]), [Path(source) for source in sys.argv[3:]])
