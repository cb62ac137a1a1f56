"""The texts for a failed assertion that a program has caught: its warning, and the run to it."""

from __future__ import annotations

from happysim.front.reporting.reporter import Reporter
from happysim.front.reporting.trace_commands import Origin
from happysim.model.note import Note
from happysim.spec.verdict import Broken

_INTRODUCTION = "warning: the run to that assertion; its trace treats it as if it were not caught"


def warning_lines(reporter: Reporter, where: str, warning: Note) -> list[str]:
    """Return the lines that announce the `warning` of the search that is called `where`."""
    return [*reporter.screen.wrapped(f"warning: {where}: {warning}", 0, "yellow")]


def run_text(
    reporter: Reporter, verdict: Broken, seconds: float | None, origin: Origin | None = None
) -> str:
    """Shrink the run of `verdict` for at most `seconds`, save it, and return its diagram."""
    reporter.keep(verdict, origin)
    shown = reporter.shown(reporter.shrunk(verdict, seconds), origin=origin)
    return "\n".join([*reporter.screen.wrapped(_INTRODUCTION, 0, "yellow"), shown.text])
