"""Saves a trace, and writes the commands that open it."""

from __future__ import annotations

import shlex
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from happysim.front.reporting.errors_as_text import short_path
from happysim.model.choice import Choice
from happysim.model.note import Note, info
from happysim.spec.verdict import Broken, Holds
from happysim.trace.file.format import TraceError
from happysim.trace.file.record import trace_of
from happysim.trace.file.resolve import folder_to_replay
from happysim.trace.file.storage import save

# About the height of a large terminal.
_SCREEN_LINES = 50


class Origin(NamedTuple):
    """What a command needs to set up the property of a trace.

    Attributes:
        here: The folder of the user's shell, if a fixture may have changed the current one.
        folder: The folder in which the command must run, if that may be another one.
        words: The command's options.
        test: The header `test` of the trace.
        options: Its header `options`.
    """

    here: Path | None = None
    folder: Path | None = None
    words: Sequence[str] = ()
    test: str = ""
    options: Sequence[str] = ()

    def shown(self, path: Path) -> str:
        """Return `path` as the user would write it."""
        return short_path(path, self.here)

    def command(self, path: Path, *verb: str) -> str:
        """Return the shell command `happysim VERB` for the trace at `path`."""
        if self.folder in (None, self.here or Path.cwd()):
            name = self.shown(path)
            name = f"./{name}" if name.startswith("-") else name
            return quoted(["happysim", *verb, *self.words, name])
        there = quoted(["happysim", *verb, *self.words, str(path.absolute())])
        return f"{quoted(['cd', str(self.folder)])} && {there}"

    def replay_line(self, path: Path) -> str:
        """Return the line with the command that replays the trace at `path`."""
        return f"replay: {self.command(path, 'replay')}"

    def page_line(self, path: Path) -> str:
        """Return the line with the command that writes the HTML page of the trace at `path`."""
        return f"as a page: {self.command(path, 'show', '--html', 'run.html')}"


def is_long(diagram: str) -> bool:
    """Return whether `diagram` is easier to read as an HTML page."""
    return diagram.count("\n") >= _SCREEN_LINES


class Saved(NamedTuple):
    """The `path` of a saved trace or None, and the `text` to print.

    `shrink` is the command that shrinks it, and `page` the line that says how to get its HTML page.
    """

    path: Path | None = None
    text: str = ""
    shrink: str = ""
    page: str = ""


class ReplayedRun(NamedTuple):
    """The `detail` of a note on `Broken`: the trace at `path` has this run of `prop` already."""

    path: Path
    prop: str
    schedule: tuple[Choice, ...]


def replay_note(path: Path, run: ReplayedRun | None = None) -> Note:
    """Return the note on a failure that the trace at `path` has led to."""
    return info(f"found by replaying {short_path(path)}, without a new search", detail=run)


def replayed_trace(verdict: Broken | Holds, folder: Path) -> Path | None:
    """Return the trace in `folder` whose replay has given the run of `verdict`, if any."""
    for note in verdict.notes:
        run = note.detail
        if isinstance(run, ReplayedRun) and (run.prop, run.schedule) == (
            verdict.of.name,
            verdict.schedule,
        ):
            return run.path if run.path.resolve().is_relative_to(folder.resolve()) else None
    return None


def saved_trace(verdict: Broken | Holds, folder: Path, origin: Origin, found: str = "") -> Saved:
    """Save the trace of `verdict` in `folder`, unless it is there or no command could replay it.

    `found` replaces the header of that name.
    """
    if verdict.schedule is None:
        return Saved()
    try:
        trace = trace_of(verdict, origin.test, origin.options)
        if not origin.test:
            home = folder_to_replay(trace, verdict.of, origin.here or Path.cwd())
            origin = origin._replace(folder=home)
        # The states of one run may differ in each process, and with them the name of its trace.
        path = replayed_trace(verdict, folder)
        if path is None:
            path = save(replace(trace, found=found or trace.found), folder)
    except TraceError as error:
        return Saved(None, f"not saved: {error}")
    text = f"saved: {origin.shown(path)}\n{origin.replay_line(path)}"
    return Saved(path, text, origin.command(path, "shrink"), origin.page_line(path))


def quoted(words: Sequence[str]) -> str:
    """Return the shell command with these `words`."""
    return subprocess.list2cmdline(words) if sys.platform == "win32" else shlex.join(words)
