"""Draws a `LongSummary`: for the terminal, as JSON, and as Markdown for the summary of a CI job."""

from __future__ import annotations

import html
import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from happysim.content.plain_text import count_of, excerpt, plain
from happysim.front.reporting.long_summary import ListedFinding, LongSummary, Why
from happysim.front.reporting.rows import first_line_of
from happysim.front.reporting.screen import Screen

# GitHub shows nothing of a step's summary that has more bytes than this.
MARKDOWN_BYTES_MAX = 1024 * 1024
# The bytes that are set aside for the headings, and for the lines that count omitted rows.
_FRAME_BYTES = 2000
# The most characters of the names in one row. JSON has all.
_NAMES_MAX = 20_000
_NO_MESSAGE = "it has no message; return a text instead of False to say what is wrong"
_UNCHECKED = "not checked, or only in part"
# What Markdown or GitHub could interpret: markup, an underscore unless it is inside a word, and the
# punctuation by which a link is recognized.
_MARKUP = re.compile(r"[|*`\[\]\\~$@]|(?<![^\W_])_|_(?![^\W_])|:(?=//)|(?<=www)\.")


def terminal_blocks(summary: LongSummary, screen: Screen) -> Iterator[list[str]]:
    """Yield the lines of each paragraph of `summary` on `screen`."""
    yield from ([diagram] for diagram in summary.diagrams.values())
    if not (summary.jobs or summary.unchecked):
        yield screen.wrapped("no further runs were made, because every property was decided")
    elif not summary.jobs:
        yield screen.wrapped(f"no further runs were made with the seed {summary.seed}")
    yield from _block(f"further runs, with the seed {summary.seed}", summary.jobs, screen)
    if summary.findings:
        lines = [screen.styled(summary.title, "bold")]
        for finding in summary.findings_in_order():
            lines += _finding_lines(finding, screen)
        yield lines
    yield from _block("other failures", summary.failures, screen)
    yield from _block("gone: these traces no longer fail as saved", summary.gone, screen)
    unchecked = [": ".join(filter(None, group)) for group in _unchecked_groups(summary)]
    yield from _block(_UNCHECKED, unchecked, screen)
    yield from _block("notes", summary.notes, screen)


def _block(title: str, texts: Sequence[str], screen: Screen) -> Iterator[list[str]]:
    if texts:
        lines = [line for text in texts for line in screen.wrapped(text, 2)]
        yield [screen.styled(title, "bold"), *lines]


def _finding_lines(finding: ListedFinding, screen: Screen) -> Iterator[str]:
    parts = finding.status, finding.name, excerpt(finding.headline)
    yield from screen.wrapped(": ".join(filter(None, parts)), 2)
    details = f"found {count_of(finding.count, 'time')}"
    if finding.trace is not None and finding.steps is not None:
        details += f"; {count_of(finding.steps, 'step')} in {finding.trace}"
    elif finding.command:
        details += f"; to repeat it: {finding.command}"
    yield screen.styled(f"    {details}")  # Not wrapped, so that it can be copied.
    if finding.lacks_message:
        yield from screen.wrapped(_NO_MESSAGE, 4)


def _unchecked_groups(summary: LongSummary) -> Iterator[tuple[Why, str, str]]:
    """Yield each reason once: its kind, the names that it concerns, and its first line."""
    groups: dict[tuple[Why, str], dict[str, list[str]]] = {}
    for why, file, name, text in summary.unchecked_in_order():
        files = groups.setdefault((why, first_line_of(text)), {})
        if name:
            files.setdefault(file, []).append(name)
    for (why, text), files in groups.items():
        listed = "; ".join(f"{file}::{', '.join(names)}" for file, names in files.items())
        yield why, listed, excerpt(text)


def json_fields(summary: LongSummary) -> dict[str, Any]:
    """Return the fields that a long check adds to its JSON document."""
    return {
        "findings": [_finding_fields(finding) for finding in summary.findings_in_order()],
        "gone": summary.gone,
        "other_failures": summary.failures,
        "unchecked": [
            {"why": why.value, "file": file or None, "name": name or None, "text": text}
            for why, file, name, text in summary.unchecked_in_order()
        ],
    }


def _finding_fields(finding: ListedFinding) -> dict[str, Any]:
    fields = {**vars(finding), "known": bool(finding.known)}
    del fields["key"]
    del fields["headline"]
    return fields


class _Section(NamedTuple):
    """The `rows` of a table or a list in Markdown, below the lines `head`."""

    head: Sequence[str]
    rows: Sequence[str]


def markdown(summary: LongSummary, room: int = MARKDOWN_BYTES_MAX) -> str:
    """Return `summary` as a page of at most `room` bytes. Rows that do not fit are counted."""
    title = f"## happysim {summary.title}"
    if summary.failures:
        title += f"; {count_of(len(summary.failures), 'other failure')}"
    if names := {(item.file, item.name or item.text) for item in summary.unchecked}:
        title += f"; {len(names):,} {_UNCHECKED}"
    sections = [section for section in _sections(summary) if section.rows]
    counts = _rows_that_fit(sections, room - _FRAME_BYTES)
    lines = [title]
    for (head, rows), count in zip(sections, counts, strict=True):
        lines += ["", *head, *rows[:count]]
        if count < len(rows):
            lines += ["", f"And {len(rows) - count:,} more, which the log and `--json` list."]
    pages = "\n".join(lines) + "\n\n", f"{title}\n\n"
    return next((page for page in pages if len(page.encode()) <= room), "")


def _sections(summary: LongSummary) -> Iterator[_Section]:
    yield _Section(
        ["| | Property | Failure | Times | Trace, or command |", "|---|---|---|---:|---|"],
        [_finding_row(finding) for finding in summary.findings_in_order()],
    )
    yield _list("Other failures", summary.failures)
    yield _Section(
        [f"### {_UNCHECKED.capitalize()}", "", "| Why | Name | Details |", "|---|---|---|"],
        [
            f"| {why} | {_code(excerpt(names, _NAMES_MAX))} | {_code(text)} |"
            for why, names, text in _unchecked_groups(summary)
        ],
    )
    yield _list("Notes", summary.notes)
    yield _list("Traces that no longer fail as saved", summary.gone)
    yield _list(f"Jobs, with the seed {summary.seed}", summary.jobs)


def _list(title: str, texts: Sequence[str]) -> _Section:
    rows = [f"- {_code(excerpt(first_line_of(text)))}" for text in texts]
    return _Section([f"### {title}", ""], rows)


def _finding_row(finding: ListedFinding) -> str:
    status = "known" if finding.known else "**new**"
    text = _NO_MESSAGE if finding.lacks_message else _code(excerpt(finding.headline))
    name = _code(excerpt(finding.name))
    source = _code(excerpt(finding.trace or finding.command or "", _NAMES_MAX))
    return f"| {status} | {name} | {text} | {finding.count:,} | {source} |"


def _rows_that_fit(sections: Sequence[_Section], room: int) -> list[int]:
    """Return how many rows of each section fit into `room` bytes.

    The sections take turns, so that a long one does not crowd out another.
    """
    counts = [0] * len(sections)
    for turn in range(max((len(section.rows) for section in sections), default=0)):
        for index, (_, rows) in enumerate(sections):
            if counts[index] == turn < len(rows):
                size = len(rows[turn].encode()) + 1
                if size <= room:
                    room -= size
                    counts[index] += 1
    return counts


def _code(text: str) -> str:
    """Return `text` as one line of code, in which no character means anything to Markdown."""
    escaped = html.escape(plain(text).replace("\n", r"\n"), quote=False)
    escaped = _MARKUP.sub(lambda match: f"&#{ord(match[0])};", escaped)
    return f"<code>{escaped}</code>" if escaped else ""
