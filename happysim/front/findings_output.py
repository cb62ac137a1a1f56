"""The findings of a long check as JSON, and as Markdown for the summary of a CI job."""

from __future__ import annotations

import html
from collections.abc import Iterator
from pathlib import Path

from happysim.front.findings import NO_MESSAGE, Entry, Findings
from happysim.front.reporting.json_output import Fields


def findings_fields(findings: Findings) -> Fields:
    """Return the fields that a long check adds to its JSON document."""
    return {
        "findings": [*map(_entry_fields, findings.in_order())],
        "gone": [path.as_posix() for path in findings.gone],
    }


def _entry_fields(entry: Entry) -> Fields:
    first = entry.findings[0]
    return {
        "name": entry.name,
        "scenario": entry.scenario,
        "outcome": first.outcome.value,
        "kind": first.kind,
        "text": first.text,
        "known": entry.is_known,
        "count": entry.count,
        "job": first.job or None,
        "command": entry.command or None,
        "trace": entry.trace and entry.trace.as_posix(),
        "steps": entry.steps,
        "lacks_message": entry.lacks_message,
    }


def markdown_lines(findings: Findings, totals: list[str]) -> Iterator[str]:
    """Yield a Markdown page on `findings`. `totals` has a line on the jobs of each scenario."""
    yield f"## happysim {findings.title}"
    if findings.entries:
        yield ""
        yield "| | Property | Failure | Times | Trace, or command |"
        yield "|---|---|---|---:|---|"
    for entry in findings.in_order():
        text = NO_MESSAGE if entry.lacks_message else _code(entry.text)
        status = "known" if entry.is_known else "**new**"
        cells = (
            status,
            _code(entry.name),
            text,
            f"{entry.count:,}",
            _code(entry.trace or entry.command),
        )
        yield f"| {' | '.join(cells)} |"
    for title, items in ("Traces that no longer fail", findings.gone), ("Jobs", totals):
        if items:
            yield from ("", f"### {title}", "")
            yield from (f"- {_code(item)}" for item in items)


def _code(text: str | Path) -> str:
    """Return `text` as code in a table, where none of its characters may mean anything."""
    escaped = html.escape(str(text), quote=False)
    entities = {ord(character): f"&#{ord(character)};" for character in "|*_`[]\\~$"}
    return f"<code>{escaped.translate(entities)}</code>" if escaped else ""
