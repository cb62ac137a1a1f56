"""Searches the schedules of one `every_order` test, after replaying its saved traces."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any, NoReturn

import pytest

from happysim.errors import HappysimError
from happysim.front.plugin.every_order import order_options, real_servers
from happysim.front.plugin.every_order.async_fixtures import repeats_fixtures
from happysim.front.plugin.every_order.failures import Failure
from happysim.front.plugin.every_order.inside_runs import ENDED, REJECTED, RETURNED, finds_no_server
from happysim.front.plugin.every_order.last_run import LastRun, watching
from happysim.front.plugin.every_order.lost_effects import LeftBehind
from happysim.front.plugin.every_order.schedules import always_fails, has_one_schedule
from happysim.front.plugin.every_order.stock_asyncio import passes_on_stock
from happysim.front.plugin.every_order.summary import Extent, Result, record
from happysim.front.plugin.every_order.traces import Traces
from happysim.front.plugin.keys import FAILURE, MARK
from happysim.front.plugin.settings import search_settings
from happysim.front.plugin.terminal import exit_if_interrupted, has_terminal, reporter_of
from happysim.front.reporting.rows import doubt_lines, headline_of
from happysim.front.reporting.trace_commands import replay_note
from happysim.model.note import NoteKind
from happysim.model.program_control import WrongMerge
from happysim.programs.errors import ProgramError
from happysim.programs.program import program
from happysim.programs.schedulers.runs.single_run import run_muted
from happysim.programs.server import ENGINES
from happysim.programs.servers.relay import relay_of
from happysim.programs.states.isolation import Isolation
from happysim.runner.samples import overrun_text
from happysim.sandbox.intercept import patched
from happysim.sandbox.watchdog import OutOfBudget, Watchdog, interruptible
from happysim.search.programs.until_raised import until_raised
from happysim.search.schedule import initial_world
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.bounded import bounded
from happysim.spec.budget import SECONDS, Awaited, Budget, Overrun
from happysim.spec.property import no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import scenario_of
from happysim.spec.verdict import Broken, Holds, Unknown, Verdict
from happysim.worlds.world import World

# A test counts as needing an external server if this many random runs find none.
_RUNS = 30
_NO_TIME = 1e-9
_LIMITS = ("max_depth", "max_worlds", "seconds")
_BOUNDS = ("by", "max_depth", "max_worlds", "seconds", "memory_mib", "within", "assuming")


class DiffersFromStock(ProgramError):
    """Raised if a test fails on all emulated schedules, but passes on the real event loop."""

    def __init__(self, failure: Failure, reason: str, schedules: str) -> None:
        super().__init__(
            f"a difference in emulation: the test passes on stock asyncio, but fails on "
            f"{schedules} here, where {reason}"
        )
        self.failure = failure


class FailsBesideRealFixtures(HappysimError):
    """Raised if no run passes while fixtures have real values, which may be the cause."""


@dataclass
class CheckedTest:
    """A test with its options. All its searches and random runs share the limit `seconds`."""

    item: pytest.Function
    options: dict[str, Any]
    is_marked: bool
    # Whether its runs repeat the setup of fixtures whose real values earlier tests have used.
    has_real_fixtures: bool = False
    _began: float = field(default_factory=time.perf_counter)

    @cached_property
    def left_behind(self) -> LeftBehind:
        return LeftBehind(self.item, self.options.get("allows") or ())

    @property
    def seconds_left(self) -> Any:
        seconds = self.options.get("seconds")
        if type(seconds) not in (int, float) or not seconds or seconds < 0:
            return seconds  # `explore` rejects a wrong one.
        return max(_NO_TIME, seconds - (time.perf_counter() - self._began))

    @property
    def is_out_of_time(self) -> bool:
        return bool(self.seconds_left == _NO_TIME)

    @contextmanager
    def until_deadline(self) -> Iterator[None]:
        """Abandon the block, without an error, if the time runs out."""
        with suppress(OutOfBudget), Watchdog(self.seconds_left, None), interruptible():
            yield

    def restart_clock(self) -> None:
        self._began = time.perf_counter()


class Search:
    """The search over all schedules of `main`, the function that runs a test and its fixtures.

    `example` has the arguments from Hypothesis. Closing `ends` discards the paused runs, which has
    to happen while the test's fixtures exist.
    """

    def __init__(
        self, test: CheckedTest, main: Callable[[], Any], example: dict[str, Any], ends: ExitStack
    ) -> None:
        item = self.item = test.item
        self.test, self.main = test, main
        self.tmp_path: Any = item.funcargs.get("tmp_path")
        options = self.options = {"folder": self.tmp_path, "real_clocks": True, **test.options}
        own = {name: options.pop(name) for name in order_options.OF_PROGRAM if name in options}
        world = {name: options.pop(name) for name in order_options.OF_WORLD if name in options}
        # Built once, so that every run and the counterexample start at the same clock time.
        made = program(item.originalname, main, **own)
        line = order_options.allows_line(test.is_marked)
        on_end = test.left_behind.add if test.is_marked else None
        config = replace(made.happysim_config, allows_line=line, is_test=True, on_end=on_end)
        vars(made)["happysim_config"] = config
        programs = self.programs = made, *real_servers.servers_of(options)
        self.has_faults = bool(world.get("faults") or own.get("cancels") or own.get("cuts"))

        # A replay searches within the same bounds.
        @bounded(**{name: options[name] for name in _BOUNDS if name in options})
        def scenario() -> World:
            first = World.of(*programs, **world)
            assert first.tables.programs is not None
            ends.callback(first.tables.programs.close)
            return first

        self.prop = replace(no_handler_raises(scenario_of(scenario)), name=item.name)
        flag = None if test.is_marked else order_options.changed_lines(test.options)
        self.traces, self._ended = Traces(item, flag, example), ENDED.runs

    @property
    def _has_ended(self) -> bool:
        """Whether some run has reached the end of the test."""
        return bool(ENDED.runs > self._ended)

    def result(self, keeps_effects: bool = False) -> Result:
        """Check the test, and return how thoroughly. If a schedule fails, raise its exception.

        With `keeps_effects`, a test that passes leaves the effects of one run if possible.
        """
        found = None
        # The search recovers from a wrong merge.
        with self._timed(), self.test.until_deadline(), suppress(WrongMerge):
            found = self.traces.still_broken(self.prop)
        if found:
            self._fail(*found)
        names = self.test.left_behind.fixtures_to_compare() if keeps_effects else []
        # Patching again would double the cost of the last run.
        with patched(), watching(names, lambda: self._isolation):
            verdict, report = self._explore()
            if not isinstance(verdict, Broken):
                try:
                    result = self._result_of(verdict, report)
                except (pytest.skip.Exception, pytest.xfail.Exception):
                    self._run_last(None)
                    raise
                if result.extent is not Extent.UNKNOWN:
                    self._run_last(result.extent if keeps_effects else None)
        if isinstance(verdict, Broken):
            self._fail(replace(verdict, notes=()), None)
        return result

    def _result_of(self, verdict: Verdict, report: Report) -> Result:
        """Return the result of a search without a failure. Or skip, fail or stop, if it has to."""
        if report.stopped == "interrupt":
            pytest.exit(f"{self.item.name}: {verdict}", pytest.ExitCode.INTERRUPTED)
        for note in verdict.notes:
            if note.kind is NoteKind.PYTEST_OUTCOME and note not in (REJECTED, RETURNED):
                function, reason = note.detail
                getattr(pytest, function)(reason)
        if REJECTED in verdict.notes and not self._has_ended:
            from hypothesis import reject  # noqa: PLC0415 - it is slow to import

            reject()
        if isinstance(verdict, Holds):
            is_single = not verdict.bounds and has_one_schedule(initial_world(report.scenario, ""))
            extent = Extent.ONE_SCHEDULE if is_single else Extent.EXHAUSTIVE
            within = f" within {verdict.bounds}" if verdict.bounds else ""
            covers = f", for {verdict.covers}" if verdict.covers and not is_single else ""
            return Result(extent, "", verdict.notes, f"{extent.value}{within}{covers}")
        assert isinstance(verdict, Unknown)
        if verdict.doubts:
            line = order_options.allows_line(self.test.is_marked)
            lines = (text for doubt in verdict.doubts for text in doubt_lines(doubt, line))
            return Result(Extent.UNKNOWN, "\n".join(lines))
        is_sample = verdict.is_sampled or (report.stopped == "budget" and not self._wants_proof)
        if self.test.is_marked and not (is_sample and self._has_ended):
            record(self.item, Result(Extent.UNKNOWN, verdict.reason))
            pytest.fail(f"{self.item.name}: {verdict}", pytrace=False)
        if not self._has_ended:
            raise ProgramError(f"no run of {self.item.name} reached its end: {verdict.reason}")
        return Result(Extent.SAMPLED, verdict.reason, verdict.notes)

    def _run_last(self, passed: Extent | None) -> None:
        """Run a marked test once more, to keep its effects or to see if it may have a real run.

        `passed` is the extent of its pass, or None if no effects can be kept.
        """
        if not self.test.is_marked:
            return
        left = self.test.left_behind
        if len(self.programs) > 1:
            left.obstacle = "it uses a private server"
            return
        if self.programs[0].happysim_config.latency[0]:
            left.obstacle = "it has a least `latency`"
        # The last run ignores these bounds.
        is_bounded = any(self.options.get(name) for name in ("within", "assuming", "max_depth"))
        may_keep = passed is not None and not is_bounded
        last = LastRun(self.item, self._isolation, left, self.test.seconds_left)
        with suppress(OutOfBudget):
            if may_keep and not repeats_fixtures(self.item):
                last.keep()
            elif may_keep:
                last.check()
            else:
                last.rehearse()
            if left.leaves_threads and not left.is_kept:
                last.linger()
            # The comparison sees one schedule, so a real run is better if there are more.
            is_best = passed is Extent.ONE_SCHEDULE or left.obstacle
            if may_keep and is_best and left.fixtures_to_compare():
                last.compare_fixtures()

    @property
    def _isolation(self) -> Isolation:
        search: Any = initial_world(self.prop.scenario, "").tables.programs
        isolation: Isolation = next(iter(search.caches.values())).isolation
        return isolation

    @property
    def _wants_proof(self) -> bool:
        return "within" in self.options or self.item.config.getoption("happysim_strict")

    @property
    def _budget_size(self) -> float | None:
        """The size of the default budget, or None if that is lifted."""
        chosen, _ = search_settings(self.item.config)
        size = self.options.get("budget", chosen.budget or SECONDS)
        if type(size) not in (int, float) or size <= 0:
            pytest.fail(f"{MARK}(budget={size!r}): give a number above 0", pytrace=False)
        return None if size == math.inf else float(size)

    @property
    def _has_budget(self) -> bool:
        """Whether the default budget applies, because the test has no strategy or limit."""
        mark = self.item.get_closest_marker(MARK)
        if mark is not None and mark.kwargs.get("by") is not None:
            return False
        # A seed or a number of workers gives the default strategy its own value.
        policy = self.options.get("by")
        is_default = policy is None or type(policy) is Portfolio
        return is_default and all(self.options.get(name) is None for name in _LIMITS)

    def _budget(self) -> Budget | None:
        size = self._budget_size
        if size is None or not self._has_budget:
            return None
        return Budget(size, self._wants_proof, on_overrun=self._say_overrun)

    def _timed(self) -> AbstractContextManager[None]:
        """Return a context for a search, whose account limits the shrinking of what it finds."""
        shares = reporter_of(self.item.config).limits.shares
        return shares.searching(self.prop.scenario, self._budget_size, self._has_budget)

    def _say_overrun(self, overrun: Overrun) -> None:
        text = overrun_text(overrun, has_within=False)
        if overrun.awaited is Awaited.PROOF:
            text = f"its budget is used up, and it waits for a proof; {MARK}(seconds=...) limits it"
        if overrun.awaited is not Awaited.RUN and has_terminal(self.item.config):
            reporter = reporter_of(self.item.config)
            reporter.write(reporter.screen.wrapped(f"{self.item.name}: {text}"))

    def _explore(self) -> tuple[Verdict, Report]:
        budget = self._budget()
        options = self.options | {"seconds": self.test.seconds_left, "budget": budget}
        reporter = reporter_of(self.item.config)
        with self._timed(), reporter.screen.progress(self.item.name):
            return until_raised(self.prop.scenario, **options)

    def _fail(self, found: Broken, path: Path | None) -> NoReturn:
        """Shrink a counterexample, and raise its exception. `path` is the trace that led to it."""
        is_expected = self.item.get_closest_marker("xfail") is not None
        if self.test.has_real_fixtures and not (self._has_ended or is_expected):
            raise FailsBesideRealFixtures
        config, found = self.item.config, replace(found, of=replace(found.of, name=self.item.name))
        if path is not None:
            found = replace(found, notes=(*found.notes, replay_note(path)))
        with self.traces.keeping(found):
            is_first = self.item.stash[FAILURE] is None  # Hypothesis tries many examples.
            announces = is_first and not is_expected
            seconds = self.test.options.get("seconds")
            verdict = reporter_of(config).shrunk(found, seconds, announces=announces)
            is_same = len(verdict.schedule) == len(found.schedule)
            failure = Failure.of(verdict, self.traces, path if is_same else None)
        if reporter_of(config).limits.is_interrupted:
            exit_if_interrupted(config, f"{failure.diagram}\n{self.traces.save(failure.trace)}")
        # Of the examples that Hypothesis tries while it shrinks, only the first is compared.
        if not self._has_ended and not self.has_faults and self.item.stash[FAILURE] is None:
            if finds_no_server(failure.error):
                self._reject_outside_server()
            else:
                self._compare_with_stock(verdict, failure)
        self.item.stash[FAILURE] = verdict
        record(self.item, Result(Extent.FAILED, headline=headline_of(verdict)))
        if is_expected:  # The session may be green.
            with patched():
                self._run_last(None)
        failure.attach_to(failure.error)
        raise failure.error

    def _reject_outside_server(self) -> None:
        """Raise `ProgramError` if the test needs a server that it does not start.

        That is assumed if it fails to connect in each of a few random runs. A test with the
        `every_order` mark is exempt.
        """
        if self.test.is_marked:
            return
        with self.test.until_deadline():
            if all(finds_no_server(self._error_of(seed)) for seed in range(_RUNS)):
                raise ProgramError(
                    f"{self.item.originalname} connects to a server that it does not start, and a "
                    "run has no real network; start the server in a fixture, or set the option "
                    "redis=True or postgres=True"
                )

    def _error_of(self, seed: int) -> Exception | None:
        try:
            run_muted(*self.programs, seed=seed)
        except HappysimError:
            raise
        except Exception as error:
            return error
        return None

    def _compare_with_stock(self, verdict: Broken, failure: Failure) -> None:
        """Raise `DiffersFromStock` if all schedules fail, but real asyncio passes the test."""
        start, is_different = self.programs[0].happysim_config, False
        # A real run would write to redirected servers, and lack any delay that the test asks for.
        if any(map(relay_of, ENGINES.values())) or start.latency[0] or verdict.of.scenario.loose:
            return
        first = initial_world(verdict.of.scenario, "")
        # An error on another schedule must not hide the failure.
        with self.test.until_deadline(), suppress(HappysimError):
            is_different = always_fails(first, 2 * len(verdict.schedule) + 64)
        if is_different and passes_on_stock(self.main, self.tmp_path):
            schedules = "its only schedule" if has_one_schedule(first) else "every schedule"
            raise DiffersFromStock(failure, verdict.reason, schedules)
