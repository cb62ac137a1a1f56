"""One search within a share of a mutant's budget, which ends at the first violation."""

from __future__ import annotations

import signal
import time
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import NamedTuple

from happysim.front.commands.mutate.loading import CodePath, take_path
from happysim.runner.samples import as_sample
from happysim.runner.worker_searches import Search
from happysim.search.check import preflight
from happysim.search.explore import explore
from happysim.search.stages.checkpoints import without_checkpoint
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.budget import SECONDS, Budget
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Verdict
from happysim.step.process import NodeProcess
from happysim.worlds.state_texts import state_texts

# The local states of each node that `Behaviour.local_states` covers.
_LOCAL_STATES = 300
# An interrupt is repeated after so many CPU seconds, in case the code under test has caught it.
_REPEAT_SECONDS = 1.0


class Limits(NamedTuple):
    """The limits of one search.

    Attributes:
        budget: Its counted work, in the nominal seconds of the default budget.
        seconds: Its CPU time. This also ends a strategy that does not count its work.
        memory_mib: Its memory.
    """

    budget: float
    seconds: float
    memory_mib: float


@dataclass(frozen=True)
class Behaviour:
    """What a search has seen of the code, for a comparison of a mutant with the original.

    Attributes:
        states: The number of states.
        steps: The number of steps.
        runs: The number of random runs.
        local_states: Checksums of the first local states of each node.
        path: The statements that ran.
        is_complete: Whether every state was visited.
        is_cut: Whether `Limits.seconds` ended it, so that its counts depend on the machine.
        seconds: Its CPU time.
    """

    states: int
    steps: int
    runs: int
    local_states: frozenset[int]
    path: CodePath
    is_complete: bool
    is_cut: bool
    seconds: float

    def is_same_as(self, other: Behaviour) -> bool:
        """Return whether nothing tells this search from the `other` one."""
        if self.is_cut or other.is_cut:
            fewer, more = sorted((self.local_states, other.local_states), key=len)
            return fewer <= more and self.path.begins_like(other.path)
        has_same_counts = self.states == other.states and self.steps == other.steps
        return has_same_counts and (self.runs, self.local_states) == (
            other.runs,
            other.local_states,
        )


@dataclass(frozen=True)
class Searched:
    """A search without an early violation.

    `reached` has, for each `reachable` property, the part of the limits after which it was reached.
    """

    report: Report
    behaviour: Behaviour
    reached: dict[Property, float]


class Violated(BaseException):
    """Ends a search at the first violation, whose `verdict` it has. No user code can swallow it."""

    def __init__(self, verdict: Verdict) -> None:
        self.verdict = verdict


@dataclass
class _Listener:
    """The `progress` of a search. `used` returns the part of its limits that it has used."""

    used: Callable[[], float]
    reached: dict[Property, float] = field(default_factory=dict)

    def __call__(self, explored: object) -> None:
        """Ignore the counts."""

    def found(self, prop: Property, verdict_of: Callable[[], Verdict]) -> None:
        """Note that `prop` is reached, or raise `Violated`."""
        if prop.sort is Sort.REACHABLE:
            self.reached.setdefault(prop, self.used())
        elif (verdict := verdict_of()).broken:
            raise Violated(verdict)


def counts_work(scenario: Scenario) -> bool:
    """Return whether the strategy of `scenario` obeys `Limits.budget`."""
    return type(scenario.bounds.by or Portfolio()) is Portfolio


def has_default_budget(scenario: Scenario) -> bool:
    """Return whether `scenario` has neither a strategy nor limits of its own."""
    return Search(scenario, [], None, {}, budget=SECONDS).has_budget


def search(scenario: Scenario, properties: Sequence[Property], limits: Limits) -> Searched:
    """Check `properties` over `scenario` in this process. Raises `Violated` at a violation."""
    policy = without_checkpoint(scenario.bounds.by or Portfolio())
    if in_one_process := capabilities(policy).in_one_process:
        policy = in_one_process()
    # With `must_yield`, a search never goes on after its budget.
    budget = Budget(limits.budget, must_yield=True) if counts_work(scenario) else None
    began = time.process_time()

    def used() -> float:
        return budget.used if budget else (time.process_time() - began) / limits.seconds

    listener = _Listener(used)
    with cpu_limit(limits.seconds) as timer:
        report = preflight(scenario, properties, {"memory_mib": limits.memory_mib})
        if report is None:
            report = explore(
                scenario,
                *properties,
                by=policy,
                memory_mib=limits.memory_mib,
                progress=listener,
                past_exceptions=False,
                budget=budget,
                beyond_bound=False,
                needs_finer_steps=True,
            )
    if timer.has_escaped:
        report = Report.empty(scenario, properties, "interrupt")
    if budget is not None and (has_default_budget(scenario) or report.stopped == "budget"):
        report = as_sample(report, budget)
    for prop in properties:
        # A search does not announce the finding with which it ends.
        if prop.sort is Sort.REACHABLE and report[prop].holds:
            listener.reached.setdefault(prop, used())
    behaviour = Behaviour(
        report.worlds,
        report.steps,
        report.runs,
        frozenset(_local_states(report.scenario)),
        take_path(),
        report.complete,
        timer.has_fired or (budget is not None and budget.is_capped),
        time.process_time() - began,
    )
    return Searched(report, behaviour, listener.reached)


@dataclass
class CpuTimer:
    """Whether a `cpu_limit` has fired, and whether its interrupt has ended the whole block."""

    has_fired: bool = False
    has_escaped: bool = False


@contextmanager
def cpu_limit(seconds: float) -> Iterator[CpuTimer]:
    """Interrupt the block as Ctrl-C does after `seconds` of CPU time.

    A search then returns its results so far. Its own `seconds` would be wall-clock time, which says
    little while other mutants share the machine.
    """
    timer = CpuTimer()

    def interrupt(*_: object) -> None:
        timer.has_fired = True
        raise KeyboardInterrupt

    outer = signal.signal(signal.SIGPROF, interrupt)
    try:
        try:
            signal.setitimer(signal.ITIMER_PROF, seconds, _REPEAT_SECONDS)
            yield timer
        finally:
            signal.setitimer(signal.ITIMER_PROF, 0)
    except KeyboardInterrupt:
        if not timer.has_fired:
            raise
        timer.has_escaped = True
    finally:
        signal.signal(signal.SIGPROF, outer)


def _local_states(scenario: Scenario) -> Iterator[int]:
    """Yield checksums of the first local states of the nodes. A program's depend on its code."""
    if "worlds" not in vars(scenario) or scenario.tables.has_programs:
        return
    tables = scenario.tables
    for process, states in zip(tables.processes, tables.states, strict=True):
        if isinstance(process, NodeProcess):
            for state in states.values[:_LOCAL_STATES]:
                yield zlib.crc32(repr((process.name, state_texts(process, state))).encode())
