"""Collects saved traces as pytest items that replay them."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from happysim.errors import HappysimError
from happysim.front.debugging.output_tap import OutputTap
from happysim.front.debugging.step_notes import notes_on
from happysim.front.plugin.every_order.traces import replay_options
from happysim.front.plugin.shared_searches import searches_of
from happysim.front.plugin.terminal import reporter_of, terminal_width
from happysim.front.pytest_plugin import FAILURE
from happysim.front.reporting.counterexamples import replay_command, show
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.reporting.replay_group import ReplayGroups, replay_order
from happysim.front.reporting.replay_text import evidence_of, summary_of, verdict_of, warning_of
from happysim.front.reporting.rows import headline_of
from happysim.search.liveness.lassos import run_of
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.bug_search import Effort
from happysim.trace.file.hosted import TEST, is_hosted
from happysim.trace.file.resolve import resolve
from happysim.trace.file.storage import read
from happysim.trace.render.diagram import diagram
from happysim.trace.replay import Replayed, replay
from happysim.trace.shared_search import SharedSearch

_SHARED = pytest.StashKey[SharedSearch]()
_GROUPS = pytest.StashKey[ReplayGroups]()


class PartialReplayWarning(UserWarning):
    """A trace has passed although its recorded run could not be repeated in full."""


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
            self._replay_in_host(has_json=trace.scenario == TEST)
            return
        prop = resolve(trace, root)
        is_expected = prop.must_break or prop.sort is Sort.REACHABLE
        width = terminal_width(self.config)
        with OutputTap() as tap:
            effort = Effort.MATCH if is_expected else Effort.FULL
            shared = None if is_expected else self._shared_search()
            replayed = replay(trace, root, effort, shared)
            verdict = verdict_of(replayed) if replayed.broken else None
            run = run_of(verdict) if verdict is not None and tap.was_used else replayed.run
            below = notes_on(run, replayed.prop, tap).lines()
            if verdict is not None and not is_expected:
                assert isinstance(verdict, Broken)
                plain = replace(verdict, shortest=False, minimal=False)
                draw = partial(show, plain, below=below, width=width)
                raise self._violation(replayed, verdict, draw)
            if below:
                self.add_report_section("call", "steps", diagram(run, below=below, width=width))
        if is_expected:
            self._must_happen(replayed)
            return
        self.user_properties.append(("evidence", evidence_of(replayed)))
        self.add_report_section("call", "drift", replayed.drift)
        self.add_report_section("call", "evidence", evidence_of(replayed))
        self._warn(warning_of(replayed))

    def _violation(
        self, replayed: Replayed, verdict: Broken, draw: Callable[[], str]
    ) -> TraceFailure:
        """Return the failure for `verdict`: its diagram, or a line if other traces have those."""
        groups = ReplayGroups()
        if not reporter_of(self.config).is_full:
            groups = self.session.stash.setdefault(_GROUPS, groups)
        text, is_drawn = groups.text(self.path, replayed.trace, verdict, draw)
        if not is_drawn:
            text = f"{verdict.of.name}: {headline_of(verdict)} {text}"
            return self._failure(text, replace(replayed, drift="", stale=""))
        found = "" if replayed.searched.found is None else f"{summary_of(replayed)}\n"
        return self._failure(found + text, replayed)

    def _shared_search(self) -> SharedSearch:
        if _SHARED not in self.session.stash:
            paths = [each.path for each in self.session.items if isinstance(each, TraceItem)]
            checked = searches_of(self.session).unpatched_reports
            self.session.stash[_SHARED] = SharedSearch(self.config.rootpath, paths, checked)
        return self.session.stash[_SHARED]

    def _warn(self, text: str | None) -> None:
        """Add `text` to pytest's warnings, unless it is empty. In strict mode, fail with it."""
        if text and self.config.getoption("happysim_strict"):
            raise TraceFailure(f"rejected by strict mode: {text}\n{replay_command(self.path)}")
        if text:
            self.user_properties.append(("warning", text))
            with warnings.catch_warnings():
                # A filter must neither hide it, nor fail the trace of a fixed bug.
                warnings.simplefilter("always", PartialReplayWarning)
                warnings.warn_explicit(text, PartialReplayWarning, str(self.path), 1)

    def _replay_in_host(self, has_json: bool) -> None:
        """Replay the trace of a test or of `happysim try` in a subprocess, which sets it up."""
        command = [sys.executable, "-m", "happysim", "replay", *replay_options(self.config)]
        done = subprocess.run(
            [*command, *["--json"] * has_json, short_path(self.path)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE if has_json else subprocess.STDOUT,
            encoding="utf-8",
            errors="replace",
            env=os.environ | {"PYTHONIOENCODING": "utf-8"},
            check=False,
        )
        text = done.stderr if has_json else done.stdout
        if done.returncode:
            raise TraceFailure(f"{text}{replay_command(self.path)}")
        self.add_report_section("call", "evidence", text)
        for result in json.loads(done.stdout)["results"] if has_json else ():
            self._warn(result["details"]["warning"])

    def _must_happen(self, replayed: Replayed) -> None:
        name, witness = replayed.prop.name, replayed.prop.sort is Sort.REACHABLE
        if not replayed.broken:
            verb = "reached" if witness else "violated"
            raise self._failure(f"{name} must be {verb} on this schedule, but is not", replayed)
        if not replayed.as_recorded and not witness:
            update = f"happysim shrink --update {short_path(self.path)}"
            said = f"{name} is violated, but not as recorded; to record it again: {update}"
            raise self._failure(said, replayed)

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


def sort_suites(items: list[pytest.Item]) -> None:
    """Put the traces of each suite among `items` in the order of their length."""
    places = [at for at, each in enumerate(items) if isinstance(each, TraceItem)]
    traces = [items[at] for at in places]
    for at, index in zip(places, replay_order([each.path for each in traces]), strict=True):
        items[at] = traces[index]


def search_numbers(items: Sequence[pytest.Item], of_tests: Mapping[str, int]) -> dict[str, int]:
    """Map the id of each trace among `items` to a number that those of one scenario share.

    It is that of a property of the scenario, if `of_tests` has one.
    """
    tests = [each for each in items if each.nodeid in of_tests]
    numbers = {each.prop.scenario.name: of_tests[each.nodeid] for each in tests}  # type: ignore[attr-defined]
    found = {}
    for item in (each for each in items if isinstance(each, TraceItem)):
        with suppress(HappysimError):  # Its test reports the error.
            if not is_hosted(trace := read(item.path)):
                found[item.nodeid] = numbers.setdefault(trace.scenario, -1 - len(numbers))
    return found
