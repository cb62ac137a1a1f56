"""Collects saved traces as pytest items that replay them."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from happysim.front.debugging.output_tap import OutputTap
from happysim.front.debugging.step_notes import notes_on
from happysim.front.plugin.every_order.traces import replay_options
from happysim.front.plugin.terminal import terminal_width
from happysim.front.pytest_plugin import FAILURE
from happysim.front.reporting.counterexamples import replay_command, show
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.reporting.replay_text import evidence_of, summary_of, verdict_of
from happysim.search.liveness.lassos import run_of
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.bug_search import Effort, SharedResults
from happysim.trace.file.hosted import is_hosted
from happysim.trace.file.resolve import resolve
from happysim.trace.file.storage import is_trace, read
from happysim.trace.render.diagram import diagram
from happysim.trace.replay import Replayed, replay

_SHARED = pytest.StashKey[SharedResults]()


def trace_file(path: Path, parent: pytest.Collector, given: bool) -> TraceFile | None:
    """Return a collector for the trace at `path`, or None if the file is not a trace.

    A file that was `given` on the command line always gets a collector.
    """
    made: TraceFile | None = None
    if given or is_trace(path):
        made = TraceFile.from_parent(parent, path=path)
    return made


class TraceFailure(AssertionError):
    """A replay had the wrong result. The message is the text for the user."""


class TraceFile(pytest.File):
    """A saved trace."""

    def collect(self) -> Iterable[pytest.Item]:
        """Yield the one item that replays the trace."""
        yield TraceItem.from_parent(self, name="replay")


class TraceItem(pytest.Item):
    """The replay of a trace."""

    def runtest(self) -> None:
        """Replay the trace, and compare the result with the expected one."""
        self.stash[FAILURE] = None
        trace, root = read(Path(short_path(self.path))), self.config.rootpath
        if is_hosted(trace):
            self._replay_in_host()
            return
        prop = resolve(trace, root)
        is_expected = prop.must_break or prop.sort is Sort.REACHABLE
        width = terminal_width(self.config)
        with OutputTap() as tap:
            effort = Effort.MATCH if is_expected else Effort.FULL
            shared = None if is_expected else self.config.stash.setdefault(_SHARED, {})
            replayed = replay(trace, root, effort, shared)
            verdict = verdict_of(replayed) if replayed.broken else None
            run = run_of(verdict) if verdict is not None and tap.was_used else replayed.run
            below = notes_on(run, replayed.prop, tap).lines()
            if verdict is not None and not is_expected:
                assert isinstance(verdict, Broken)
                found = "" if replayed.searched.found is None else f"{summary_of(replayed)}\n"
                shown = show(
                    replace(verdict, shortest=False, minimal=False), below=below, width=width
                )
                raise self._failure(found + shown, replayed)
            if below:
                self.add_report_section("call", "steps", diagram(run, below=below, width=width))
        if is_expected:
            self._must_happen(replayed)
            return
        self.user_properties.append(("evidence", evidence_of(replayed)))
        self.add_report_section("call", "drift", replayed.drift)
        self.add_report_section("call", "evidence", evidence_of(replayed))

    def _replay_in_host(self) -> None:
        """Replay the trace of a test or of `happysim try` in a subprocess, which sets it up."""
        command = [sys.executable, "-m", "happysim", "replay", *replay_options(self.config)]
        done = subprocess.run(
            [*command, short_path(self.path)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
            env=os.environ | {"PYTHONIOENCODING": "utf-8"},
            check=False,
        )
        if done.returncode:
            raise TraceFailure(f"{done.stdout}{replay_command(self.path)}")
        self.add_report_section("call", "evidence", done.stdout)

    def _must_happen(self, replayed: Replayed) -> None:
        name, witness = replayed.prop.name, replayed.prop.sort is Sort.REACHABLE
        if not replayed.broken:
            verb = "reached" if witness else "violated"
            raise self._failure(f"{name} must be {verb} on this schedule, but is not", replayed)
        if not replayed.as_recorded and not witness:
            raise self._failure(f"{name} is violated, but not as recorded", replayed)

    def _failure(self, what: str, replayed: Replayed) -> TraceFailure:
        self.stash[FAILURE] = verdict_of(replayed)
        said = [what, replayed.drift, replayed.stale, replay_command(self.path)]
        return TraceFailure("\n".join(each for each in said if each))

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        """Format a failure as its message, and an error with the user's lines that led to it."""
        if isinstance(excinfo.value, TraceFailure):
            return str(excinfo.value)
        if isinstance(excinfo.value, Exception):
            return error_as_text(excinfo.value)
        return super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, int | None, str]:
        """Return the file and the name of this item."""
        return self.path, None, f"replay of {self.path.name}"
