"""One turn of a search: a call of `explore` within the limits that the runner has set.

A search that outlasts its turn starts over in the next one. It is not resumed, because a paused
search would keep its memory, its watchdog and its child processes. Only the simulated runs of
programs are not repeated; see `spec/run_log.py`.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field, fields, is_dataclass, replace
from math import inf
from typing import NamedTuple

from happysim.kernel.contract import Exploration
from happysim.runner.bound_trial import reserve_for_trial, with_tried_bound
from happysim.runner.finished_turns import collect_if_grown
from happysim.runner.samples import as_sample
from happysim.runner.stack_room import with_stack_room
from happysim.runner.worker_searches import Search
from happysim.sandbox.outside_reads import ReadObserver
from happysim.search.checked_search import Progress
from happysim.search.explore import explore
from happysim.search.interleaved.unknown import has_run
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.vacuity.witnesses import has_checkpoint
from happysim.spec.budget import Budget, Overrun
from happysim.spec.partial_samples import NO_TIME, with_partial_samples
from happysim.spec.policy import Policy, announcer_of, capabilities
from happysim.spec.report import Report
from happysim.spec.run_log import Pause, RunLog
from happysim.spec.scenario import Turn

# A search with a time limit is started twice only if that limit is this many times its turn.
_RESTART_FACTOR = 4
# With fewer seconds left of a long check, a search ends at its first look at the clock.
_SECONDS_MIN = 0.01


class TurnLimits(NamedTuple):
    """The limits of a turn.

    Attributes:
        seconds: Its length, for a search that can be started again.
        seconds_left: The part of a long check after which any search ends.
        must_yield: Whether the turn also ends with the default budget, because others are waiting.
        log: The rules for its runs of programs, and the runs that need no repeat.
        replay_seconds: See `Budget`.
    """

    seconds: float = inf
    seconds_left: float = inf
    must_yield: bool = False
    log: RunLog | None = None
    replay_seconds: float = 0.0


@dataclass(frozen=True, repr=False)
class Paused(Report):
    """The empty report of a turn that was paused. Its `log` lets the next attempt go on."""

    log: RunLog = field(default_factory=RunLog, kw_only=True)


@dataclass(frozen=True, eq=False)
class TurnJob:
    """A turn of `search` within `limits`, as a job of a `JobPool`. It ends after `seconds`.

    `reads` observes it, which needs a forked worker.
    """

    search: Search
    limits: TurnLimits
    seconds: float
    reads: ReadObserver | None = None

    @classmethod
    def of(cls, search: Search, limits: TurnLimits, reads: ReadObserver | None = None) -> TurnJob:
        """Return the job that makes `search` in one process."""
        own_limit = (search.limit("seconds") or inf) * (1 if search.then is None else 2)
        return cls(search.alone(), limits, min(own_limit, limits.seconds_left), reads)

    def __call__(self) -> Report:
        """Take the turn."""
        collect_if_grown()  # A worker takes the turns of many searches.
        limits = self.limits._replace(seconds_left=self.seconds)
        if self.reads is None:
            return take_turn(self.search, limits)
        return self.reads.run(take_turn, self.search, limits)


class WatchedProgress:
    """The `progress` of a search that calls `on_pause` after the front end's `listener`."""

    def __init__(self, listener: Progress | None, on_pause: Callable[[], None]) -> None:
        self._listener, self._on_pause = listener, on_pause
        if announce := announcer_of(listener):
            self.found = announce

    def __call__(self, counts: Exploration) -> None:
        if self._listener is not None:
            self._listener(counts)
        self._on_pause()


def take_turn(
    search: Search,
    limits: TurnLimits,
    progress: Progress | None = None,
    on_overrun: Callable[[Overrun], None] | None = None,
    on_pause: Callable[[], None] | None = None,
) -> Report:
    """Make `search` within `limits`. The report has `stopped == "turn"` if it needs another turn.

    `on_overrun` is called if it goes on after the default budget. `on_pause` is called often
    between its steps. If `limits.log` asks for a pause, the report is `Paused`.
    """
    if on_pause is not None:
        progress = WatchedProgress(progress, on_pause)
    log = (limits.log or RunLog()).copy()
    began = time.perf_counter() - log.seconds
    try:
        with log.in_force():
            report = with_stack_room(_turn, search, limits, progress, on_overrun, on_pause)
    except Pause:
        return Paused(search.scenario, {}, 0, 0, 0, 0.0, complete=False, stopped="turn", log=log)
    # The time of a verdict includes the checks and runs that follow its search.
    return replace(report, seconds=time.perf_counter() - began)


def _turn(
    search: Search,
    limits: TurnLimits,
    progress: Progress | None,
    on_overrun: Callable[[Overrun], None] | None,
    on_pause: Callable[[], None] | None,
) -> Report:
    if search.budget is not None and search.has_budget:
        wants_proof = search.is_strict or search.limit("within") is not None
        budget = Budget(search.budget, wants_proof, limits.must_yield, on_overrun, on_pause)
        budget.replay_seconds = limits.replay_seconds
        tries_bound = limits.seconds_left == inf  # A long check leaves its time to the jobs.
        if tries_bound:
            reserve_for_trial(search, budget)
        report = _explore(search, limits, progress, budget)
        if budget.has_yielded and report.stopped == "budget":
            report = replace(report, stopped="turn")
        if tries_bound:
            report = with_tried_bound(report, search, budget)
        return as_sample(report, budget)
    report = _explore(search, limits, progress)
    if search.then is None or report.stopped in ("turn", "interrupt"):
        return report
    rest = [p for p in search.properties if p.liveness.can_simulate and not has_run(report[p])]
    if not rest:
        return report
    more = _explore(replace(search, properties=rest, policy=search.then), limits, progress)
    found = {prop: each for prop, each in more.verdicts.items() if has_run(each)}
    stopped = more.stopped if more.stopped in ("turn", "interrupt") else report.stopped
    return replace(report, verdicts={**report.verdicts, **found}, stopped=stopped)


def _explore(
    search: Search, limits: TurnLimits, progress: Progress | None, budget: Budget | None = None
) -> Report:
    by, policy = search.policy, search.policy or search.scenario.bounds.by or Portfolio()
    if search.checks_each and hasattr(policy, "for_each_property"):
        by = policy.for_each_property()
    seconds = search.limit("seconds")
    own_limit = min(seconds or inf, capabilities(policy).seconds_max or inf)
    is_sliced = _can_restart(search, policy) and _RESTART_FACTOR * limits.seconds <= own_limit
    is_sliced &= limits.seconds < limits.seconds_left
    allowed = limits.seconds if is_sliced else limits.seconds_left
    if allowed < own_limit:
        seconds = Turn(allowed) if own_limit == inf else allowed
    elif seconds and limits.log is not None:
        seconds = max(_SECONDS_MIN, seconds - limits.log.seconds)
    options = {**search.options, "seconds": seconds, "progress": progress, "budget": budget}
    began = time.perf_counter()
    report = explore(search.scenario, *search.properties, by=by, **options)
    # A time limit also ends the sample beyond the bound, which the report does not show.
    may_lack_sample = own_limit < inf and search.limit("within") is not None
    is_late = may_lack_sample and report.complete and time.perf_counter() - began >= allowed
    if is_sliced and (report.stopped == "seconds" or is_late):
        return replace(report, stopped="turn")
    if report.stopped == "seconds" and limits.seconds_left < _SECONDS_MIN:
        report = report.with_warnings([NO_TIME])
    limit = own_limit if own_limit <= allowed else round(allowed, 1)
    return with_partial_samples(report, policy, None if limit == inf else limit)


def _can_restart(search: Search, policy: Policy) -> bool:
    """Return whether `search` may be stopped at the end of its turn.

    A solver cannot be. The samples that a suite declares are short, and would only start again. A
    second turn must not replace the checkpoint of the first.
    """
    can, declared = capabilities(policy), search.scenario.bounds
    is_budgeted = declared.unknown_passes and declared.max_worlds is not None
    is_sample = can.is_sampling or can.is_simulated or is_budgeted
    is_short = is_sample and search.is_of_suite and _is_as_long(policy, declared.by)
    return can.can_pause and not is_short and not has_checkpoint(policy)


def _is_as_long(given: Policy, declared: Policy | None) -> bool:
    """Return whether the `given` policy is the `declared` one, but for its seed and workers."""
    declared = Portfolio() if declared is None else declared
    if type(given) is not type(declared) or not is_dataclass(given):
        return given is declared
    names = {each.name for each in fields(given)} - {"seed", "workers", "executor", "is_sample"}
    return all(getattr(given, name) == getattr(declared, name) for name in names)
