"""Collects saved traces as pytest items that replay them."""

from __future__ import annotations

import json
import os
import subprocess
import tempfile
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
from happysim.front.plugin.cache.replays import replay_with_cache
from happysim.front.plugin.cache.switch import entries_of, note_why_searched
from happysim.front.plugin.coverage_tools import has_coverage_by_test, python_for_test
from happysim.front.plugin.every_order.traces import (
    home_of_test,
    id_of,
    needed_options,
    replay_options,
)
from happysim.front.plugin.keys import CACHED, FAILURE, UPDATED
from happysim.front.plugin.property_host import check_options, project_of
from happysim.front.plugin.shared_searches import searches_of
from happysim.front.plugin.terminal import reporter_of, terminal_width
from happysim.front.reporting.counterexamples import show
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.reporting.replay_group import ReplayGroups, replay_order
from happysim.front.reporting.replay_text import (
    cause_lines,
    doubts_of_replay,
    evidence_of,
    other_failure_of,
    summary_of,
    verdict_of,
)
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.rows import headline_of
from happysim.front.reporting.trace_commands import Origin, is_long
from happysim.sandbox.intercept import log_clocks
from happysim.search.verdict_run import run_of
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.bug_search import Effort
from happysim.trace.file.format import Trace
from happysim.trace.file.hosted import TRIAL, is_hosted
from happysim.trace.file.resolve import resolve
from happysim.trace.file.safe_import import allow_folders
from happysim.trace.file.storage import read
from happysim.trace.pass_doubts import reject_if_hidden_by_hash_seed
from happysim.trace.render.diagram import diagram
from happysim.trace.replay import replay
from happysim.trace.replayed import Replayed
from happysim.trace.shared_search import SharedSearch
from happysim.trace.update import record_violation, require_saved_failure, update_passing

_SHARED = pytest.StashKey[SharedSearch]()
_GROUPS = pytest.StashKey[ReplayGroups]()


class PartialReplayWarning(UserWarning):
    """Fails the test of a trace whose replay has found no violation, but has a doubt."""


class TraceFailure(AssertionError):
    """A replay had the wrong result. The message is the text for the user."""


class TraceFile(pytest.File):
    """A saved trace."""

    def collect(self) -> Iterable[pytest.Item]:
        """Yield the one item that replays the trace."""
        yield TraceItem.from_parent(self, name="replay")


class TraceItem(pytest.Item):
    """The replay of a trace."""

    _origin = Origin()

    @property
    def file(self) -> Path:
        """The trace."""
        return self.path

    def runtest(self) -> None:
        """Replay the trace, and compare the result with the expected one."""
        self.stash[FAILURE] = None
        trace, root = self._read(), self.config.rootpath
        self._origin = self._origin_of(trace)
        if is_hosted(trace) and trace.bound is None:
            self._replay_in_host(has_json=trace.scenario != TRIAL)
            return
        log_clocks()  # The property's module may read one before it imports `program`.
        allow_folders(self.config.getini("pythonpath"))
        prop = resolve(trace, root)
        is_expected = prop.must_break or prop.sort is Sort.REACHABLE
        width = terminal_width(self.config)
        with OutputTap() as tap:
            replayed = replay(trace, root) if is_expected else self._replay_and_search(trace)
            verdict = verdict_of(replayed) if replayed.broken else None
            run = run_of(verdict) if verdict is not None and tap.was_used else replayed.run
            below = notes_on(run, replayed.prop, tap).lines()
            if verdict is not None and not is_expected:
                assert isinstance(verdict, Broken)
                plain = replace(verdict, shortest=False, minimal=False)
                draw = partial(show, plain, below=below, width=width)
                raise self._violation(replayed, verdict, draw)
            # A diagram of programs can cost more than the replay.
            if below and (is_expected or replayed.is_doubtful or self._shows_passes):
                self.add_report_section("call", "steps", diagram(run, below=below, width=width))
        if is_expected:
            self._must_happen(replayed)
            return
        check_options(trace, needed_options(self.config))
        self.user_properties.append(("evidence", evidence_of(replayed)))
        self.add_report_section("call", "drift", replayed.drift)
        self.add_report_section("call", "evidence", evidence_of(replayed))
        if self._updates and replayed.may_hide_bug and not replayed.doubts:
            reject_if_hidden_by_hash_seed(replayed, root)
            self._note_update(update_passing(self.file, replayed).text)
        elif replayed.is_doubtful:
            raise PartialReplayWarning("\n".join([*doubts_of_replay(replayed), self._replay_line]))

    def _replay_and_search(self, trace: Trace) -> Replayed:
        config = self.config
        root = config.rootpath
        shared = SharedSearch(root) if has_coverage_by_test(config) else self._shared_search()
        replayed, why = replay_with_cache(entries_of(config), trace, root, Effort.FULL, shared)
        if replayed.is_cached:
            self.user_properties.append((CACHED, "true"))
        elif not replayed.broken:
            note_why_searched(config, self.stash, f"near {trace.source}", why)
        return replayed

    @property
    def _shows_passes(self) -> bool:
        """Whether pytest prints the output of a test that passes, as with `-rP`."""
        return not {"P", "A"}.isdisjoint(self.config.getoption("reportchars", ""))

    @property
    def _updates(self) -> bool:
        return bool(self.config.getoption("happysim_update"))

    def _note_update(self, text: str) -> None:
        """Report that the trace's file has been changed, as `text` says."""
        self.user_properties.append((UPDATED, f"{self._origin.shown(self.file)}: {text}"))

    def _read(self) -> Trace:
        return read(Path(short_path(self.file)))

    def _origin_of(self, trace: Trace) -> Origin:
        """Return what a command needs to open `trace` as this session does."""
        here, root = self.config.invocation_params.dir, self.config.rootpath
        if not is_hosted(trace):
            return Origin(here, root)
        is_near = not trace.test or project_of(trace.test, self.file, here)
        return Origin(here, here if is_near else root, replay_options(self.config))

    def _violation(
        self, replayed: Replayed, verdict: Broken, draw: Callable[[], str]
    ) -> TraceFailure:
        """Return the failure for `verdict`: its diagram, or a line if other traces have those."""
        groups = ReplayGroups()
        if not reporter_of(self.config).is_full:
            groups = self.session.stash.setdefault(_GROUPS, groups)
        text, is_drawn = groups.text(self.file, replayed.trace, verdict, draw)
        if not is_drawn:
            text = f"{verdict.of.name}: {headline_of(verdict)} {text}"
            return self._failure(text, replayed, is_brief=True)
        found = "" if replayed.searched.found is None else f"{summary_of(replayed)}\n"
        return self._failure("\n".join([found + text, *cause_lines(verdict)]), replayed)

    def _shared_search(self) -> SharedSearch:
        if _SHARED not in self.session.stash:
            paths = [each.file for each in self.session.items if isinstance(each, TraceItem)]
            checked = searches_of(self.session).reports_under
            self.session.stash[_SHARED] = SharedSearch(self.config.rootpath, paths, checked)
        return self.session.stash[_SHARED]

    def _replay_in_host(self, has_json: bool) -> None:
        """Replay the trace of a test or of `happysim try` in a subprocess, which sets it up."""
        done = self._run_command("replay", "--json") if has_json else self._run_command("replay")
        text = done.stderr if has_json else done.stdout
        results = json.loads(done.stdout)["results"] if has_json and done.stdout else []
        if done.returncode == ResultStatus.UNDECIDED.value and has_json and not results:
            pytest.skip(text.strip().partition("\n")[0])
        details = results[0]["details"] if results else {}
        if self._updates and _needs_update(details, done.returncode):
            self._update_in_host()
            return
        if details.get("must_break"):
            if done.returncode != ResultStatus.FAILED.value or not details["as_recorded"]:
                raise TraceFailure(f"{text}it must be violated as recorded\n{self._replay_line}")
        elif details.get("warning"):
            raise PartialReplayWarning(f"{text}{self._replay_line}")
        elif done.returncode:
            raise TraceFailure(f"{text}{self._replay_line}")
        self.add_report_section("call", "evidence", text)

    def _update_in_host(self) -> None:
        before = self.file.read_bytes()
        done = self._run_command("shrink", "--update")
        if done.returncode or (self.file.exists() and self.file.read_bytes() == before):
            raise TraceFailure(f"the trace was not updated:\n{done.stdout}")
        self._note_update("updated in the setup of its test")

    def _run_command(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run `happysim WORDS` on the trace. Only with `--json` is its stderr kept apart."""
        origin = self._origin
        file = origin._replace(here=origin.folder).shown(self.file)
        with (
            python_for_test(self.config) as python,
            tempfile.TemporaryFile("w+", encoding="utf-8", errors="replace") as document,
            subprocess.Popen(
                [*python, "-m", "happysim", *words, *origin.words, file],
                cwd=origin.folder,
                stdin=subprocess.DEVNULL,
                stdout=document if "--json" in words else subprocess.PIPE,
                stderr=subprocess.PIPE if "--json" in words else subprocess.STDOUT,
                encoding="utf-8",
                errors="replace",
                env=os.environ | {"PYTHONIOENCODING": "utf-8"},
            ) as process,
        ):
            try:
                said = "".join(process.stderr or process.stdout or ())
                code = process.wait()
            finally:
                process.kill()  # It is still running after Ctrl-C or a timeout.
            document.seek(0)
            if "--json" in words:
                return subprocess.CompletedProcess(words, code, document.read(), said)
        return subprocess.CompletedProcess(words, code, said)

    @property
    def _replay_line(self) -> str:
        return self._origin.replay_line(self.file)

    def _must_happen(self, replayed: Replayed) -> None:
        name, witness = replayed.prop.name, replayed.prop.sort is Sort.REACHABLE
        if not replayed.broken:
            verb = "reached" if witness else "violated"
            raise self._failure(f"{name} must be {verb} on this schedule, but is not", replayed)
        if self._updates and not replayed.as_recorded:
            require_saved_failure(replayed)
            self._note_update(
                record_violation(self.file, replayed.trace, verdict_of(replayed)).text
            )
        elif not replayed.as_recorded and not witness:
            update = self._origin.command(self.file, "shrink", "--update")
            said = f"{name} is violated, but not as recorded; to record it again: {update}"
            raise self._failure(said, replayed)

    def _failure(self, what: str, replayed: Replayed, is_brief: bool = False) -> TraceFailure:
        self.stash[FAILURE] = verdict_of(replayed)
        differences = [] if is_brief else [replayed.drift, replayed.stale]
        page = self._origin.page_line(self.file) if is_long(what) else ""
        said = [what, other_failure_of(replayed), *differences, page, self._replay_line]
        return TraceFailure("\n".join(each for each in said if each))

    def repr_failure(self, excinfo: pytest.ExceptionInfo[BaseException], style: Any = None) -> Any:
        """Format a failure as its message, and an error with the user's lines that led to it."""
        if isinstance(excinfo.value, TraceFailure | PartialReplayWarning):
            return str(excinfo.value)
        if isinstance(excinfo.value, Exception):
            return error_as_text(excinfo.value)
        return super().repr_failure(excinfo, style)

    def reportinfo(self) -> tuple[Path, int | None, str]:
        """Return the file and the name of this item."""
        return self.file, 0, f"replay of {self.file.name}"


class TraceInTest(TraceItem, pytest.Function):
    """The replay of `trace` with the fixtures of its `test`, which saves starting a process."""

    def __init__(self, *, trace: TraceItem, test: Any, **rest: Any) -> None:
        super().__init__(
            name=test.name,
            callspec=getattr(test, "callspec", None),
            callobj=test.obj,
            fixtureinfo=test._fixtureinfo,
            originalname=test.originalname,
            **rest,
        )
        self._trace, self._test = trace, test
        # A `Function` takes no id, and the name of the attribute depends on pytest's version.
        name = "_id" if hasattr(trace, "_id") else "_nodeid"
        setattr(self, name, getattr(trace, name))
        self.fixturenames = [*test.fixturenames]
        self.own_markers = [each for each in test.own_markers if each.name != "xfail"]

    @property
    def file(self) -> Path:
        """The trace. `path` is the file of its test."""
        return self._trace.path

    def _read(self) -> Trace:
        return replace(super()._read(), bound=self._test.with_fixtures(self.funcargs))

    def _shared_search(self) -> SharedSearch:
        if self._test.scenario_fixtures:  # The values that its test had may be torn down.
            return SharedSearch(self.config.rootpath)
        checked = partial(searches_of(self.session).reports_under, self._test.variant)
        return SharedSearch(self.config.rootpath, (), checked)


def _needs_update(details: Mapping[str, Any], exit_code: int) -> bool:
    """Return whether a replay with these JSON `details` has a doubt, or must not diverge."""
    if details.get("must_break"):
        return exit_code == ResultStatus.FAILED.value and not details["as_recorded"]
    return bool(details.get("warning"))


def sort_suites(items: list[pytest.Item]) -> None:
    """Put the traces of each suite among `items` in the order of their length.

    A trace whose test is among `items` gets the fixtures of that test.
    """
    traces = {at: each for at, each in enumerate(items) if isinstance(each, TraceItem)}
    tests = {id_of(each): each for each in items if traces and hasattr(each, "prop")}
    found = [_in_test(each, tests) for each in traces.values()]
    for at, index in zip(traces, replay_order([each.file for each in found]), strict=True):
        items[at] = found[index]


def _in_test(item: TraceItem, tests: Mapping[str, pytest.Item]) -> TraceItem:
    """Return `item`, or a `TraceInTest` if its trace names one of `tests`."""
    with suppress(HappysimError):  # Its replay reports the error.
        name = read(item.file).test if tests else ""
        test, here = tests.get(name), item.config.invocation_params.dir
        if test and test.parent and project_of(name, item.file, here) == home_of_test(test):
            return TraceInTest.from_parent(test.parent, trace=item, test=test)
    return item


def search_numbers(items: Sequence[pytest.Item], of_tests: Mapping[str, int]) -> dict[str, int]:
    """Map the id of each trace among `items` to a number that those of one scenario share.

    It is that of a property of the scenario, if `of_tests` has one.
    """
    tests = [each for each in items if each.nodeid in of_tests]
    numbers = {each.prop.scenario.name: of_tests[each.nodeid] for each in tests}  # type: ignore[attr-defined]
    found = {}
    for item in (each for each in items if isinstance(each, TraceItem)):
        with suppress(HappysimError):  # Its test reports the error.
            if not is_hosted(trace := read(item.file)):
                found[item.nodeid] = numbers.setdefault(trace.scenario, -1 - len(numbers))
    return found
