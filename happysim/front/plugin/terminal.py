"""The `Reporter` of a pytest session, and the part of pytest's summary that lists verdicts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import pytest

from happysim.front.plugin.session_progress import SessionProgress
from happysim.front.plugin.settings import search_settings
from happysim.front.plugin.terminal_output import TerminalOutput
from happysim.front.reporting.evidence_text import merged
from happysim.front.reporting.reporter import Reporter, not_checked, with_notes
from happysim.front.reporting.rows import Row
from happysim.front.reporting.screen import Screen, is_unicode
from happysim.front.reporting.totals import Outcome, passes_text, totals
from happysim.front.reporting.verdict_lines import omission_lines, verdict_lines

_PREFIX = "--happysim-"
_REPORTER = pytest.StashKey[Reporter]()


def reporter_of(config: pytest.Config) -> Reporter:
    """Return the session's reporter. Its diagrams fit the terminal, and have no colors."""
    if _REPORTER not in config.stash:
        output = TerminalOutput(config, terminal_width(config))
        is_verbose = config.getoption("verbose", 0) >= 1
        progress = SessionProgress(output, is_quiet=not is_verbose)
        screen = Screen(output.write, progress, output.width, _is_ascii(config))
        folder = config.rootpath / config.getoption("happysim_save")
        is_full = config.getoption("happysim_full")
        config.stash[_REPORTER] = Reporter(screen, folder, is_verbose, is_full)
    return config.stash[_REPORTER]


def has_terminal(config: pytest.Config) -> bool:
    """Return whether output reaches the user while a test runs. On an xdist worker it does not."""
    is_worker = hasattr(config, "workerinput")
    return not is_worker and config.pluginmanager.has_plugin("terminalreporter")


def terminal_width(config: pytest.Config) -> int | None:
    """Return the width of pytest's terminal. While a test runs, capturing hides it."""
    if hasattr(config, "workerinput"):
        return config.workerinput.get("happysim_width")  # type: ignore[no-any-return]
    terminal = config.pluginmanager.get_plugin("terminalreporter")
    return getattr(terminal, "_screen_width", None)


def _is_ascii(config: pytest.Config) -> bool:
    """Return whether diagrams must be in ASCII, because pytest's output is not in Unicode."""
    if hasattr(config, "workerinput"):
        return not is_unicode(config.workerinput.get("happysim_encoding"))
    terminal: Any = config.pluginmanager.get_plugin("terminalreporter")
    return not is_unicode(getattr(terminal and terminal._tw._file, "encoding", None))


def exit_if_interrupted(config: pytest.Config, text: str) -> None:
    """If Ctrl-C interrupted shrinking, print the counterexample `text` and stop pytest."""
    if reporter_of(config).limits.is_interrupted:
        reporter_of(config).screen.write(text)
        pytest.exit("interrupted while shrinking a counterexample", pytest.ExitCode.INTERRUPTED)


def summarize(terminal: Any, reports: Sequence[Any]) -> None:
    """Print the totals of `reports`. Before them, print all verdicts with -v, and else no pass."""
    reporter = reporter_of(terminal.config)
    screen = replace(reporter.screen, has_color=terminal.hasmarkup)
    rows = sorted(rows_of(reports), key=lambda row: row.home)
    if reporter.is_verbose:
        _print_verdicts(terminal, rows, screen)
    else:
        _print_caveats(terminal, [row for row in rows if not row.outcome.is_pass], screen)
    if any(row.missing_proof for row in rows):  # The budget has ended a search.
        chosen, _ = search_settings(terminal.config)
        if note := chosen.smaller_budget_note("--happysim-budget"):
            terminal.line(f"happysim: {note}")
    rest = [report for report in reports if not report.happysim_row]
    outcomes = [row.outcome for row in rows] + [Outcome.SKIPPED for each in rest if each.skipped]
    passes = passes_text(row.pass_kind for row in rows if row.outcome is Outcome.PASSED)
    noted = with_notes(rows, reporter.is_verbose)
    errors = not_checked(sum(report.failed for report in rest))
    terminal.line(f"happysim: {totals(outcomes, _cached(rows), noted, errors, passes=passes)}")


def _print_verdicts(terminal: Any, rows: Sequence[Row], screen: Screen) -> None:
    """Print each of `rows` with all its notes, and the evidence of their scenarios."""
    lines = [*verdict_lines(rows, screen, True, _PREFIX)]
    for (group, name), found in merged((row.sample for row in rows), True).items():
        if str(found):
            lines += screen.wrapped(f"evidence in {group}[{name}]: {found}")
    if lines:
        terminal.section("verdicts")
        terminal.line("\n".join(lines))


def _print_caveats(terminal: Any, rows: Sequence[Row], screen: Screen) -> None:
    """Print the notes of `rows` that say what was not checked."""
    doubtful = [_caveats_of(row) for row in rows if row.has_caveat and not row.search_without_time]
    if doubtful:
        terminal.section("happysim notes")
    for line in (*verdict_lines(doubtful, screen), *omission_lines(rows, screen, False)):
        terminal.line(line)


def rows_of(reports: Sequence[Any]) -> list[Row]:
    """Return the verdict of each of `reports` that has one."""
    with_verdict = (report for report in reports if report.happysim_row)
    return [_with_marks(Row.loads(report.happysim_row), report) for report in with_verdict]


def _cached(rows: Sequence[Row]) -> str:
    count = sum(row.is_cached for row in rows)
    return f"{count} cached" if count else ""


def _with_marks(row: Row, report: Any) -> Row:
    if hasattr(report, "wasxfail") and report.skipped:
        return replace(row, outcome=Outcome.XFAILED)
    is_strict_xpass = report.failed and row.outcome in (Outcome.PASSED, Outcome.SAMPLED)
    return replace(row, outcome=Outcome.XPASSED) if is_strict_xpass else row


def _caveats_of(row: Row) -> Row:
    own = tuple(note for note in row.own if note.is_caveat)
    shared = tuple(note for note in row.shared if note.is_caveat)
    return replace(row, own=own, shared=shared)
