"""Time slicing of several scenarios, so that none waits behind a search that never ends.

A *turn* is one call of a search's `advance`. A search that outlasts its turn starts over in the
next one, which is four times as long, so all earlier turns take at most a third of the last. It is
not resumed, because a paused search would keep its memory, its watchdog and its child processes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import fields, is_dataclass, replace
from functools import partial
from math import inf
from typing import Any, Protocol, TypeVar

from happysim.runner.worker_searches import Search
from happysim.search.explore import explore
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.partial_samples import with_partial_samples
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario, Turn

FIRST_SECONDS = 1.0
_GROWTH = 4


class Pausable(Protocol):
    """A search that can run for a limited time, so that it can alternate with others."""

    def advance(self, seconds: float | None) -> Report | None:
        """Search for `seconds`, or to the end if that is None.

        Return a report whose `stopped` is "turn" if the search needs another turn, or None if it
        has failed with an error.
        """


_Search = TypeVar("_Search", bound=Pausable)


def interleave(searches: Sequence[_Search], until: float = inf) -> Iterator[tuple[_Search, Report]]:
    """Advance `searches` round-robin, and yield each with its report when it ends.

    The last one left has no limit. After Ctrl-C the others are yielded with the report of their
    last turn, if they had one. None gets a second turn after `until`, a `time.perf_counter()`.
    """
    waiting, seconds = [*searches], FIRST_SECONDS
    last: dict[int, Report] = {}
    while waiting:
        unfinished: list[_Search] = []
        for at, search in enumerate(waiting):
            others = [*unfinished, *waiting[at + 1 :]]
            if (left := until - time.perf_counter()) <= 0 and id(search) in last:
                yield search, last[id(search)].stopped_by("seconds")
                continue
            turn = max(FIRST_SECONDS, min(left, seconds if others else inf))
            report = search.advance(None if turn == inf else turn)
            if report is None:
                continue
            if report.stopped == "turn":
                unfinished.append(search)
                last[id(search)] = report
                continue
            yield search, report
            if report.stopped == "interrupt":
                started = [other for other in others if id(other) in last]
                yield from ((other, last[id(other)].stopped_by("interrupt")) for other in started)
                return
        waiting, seconds = unfinished, _GROWTH * seconds


def explore_for(
    turn: float | None,
    scenario: Scenario,
    properties: list[Property],
    *,
    by: Policy | None,
    seconds: float | None,
    left: float = inf,
    **options: Any,
) -> Report:
    """Call `explore` for at most `turn` seconds; `seconds` is the search's own time limit.

    The report's `stopped` is "turn" if the search ran out of time and its own limits allow more. A
    policy that does not declare `can_pause`, such as a solver, ignores `turn`. So do the
    samples that a suite declares, because they are short and would only be started again. Any
    search ends once the seconds that are `left` of a long check have passed.
    """
    can = capabilities(Portfolio() if by is None else by)
    is_budgeted = scenario.bounds.unknown_passes and scenario.bounds.max_worlds is not None
    is_sample = can.is_sampling or can.is_simulated or is_budgeted
    is_of_suite = all(each.is_in_suite for each in properties)
    if is_sample and is_of_suite and _is_as_long(by, scenario.bounds.by):
        turn = None
    policy = scenario.bounds.by if by is None else by
    by = policy.for_each_property() if hasattr(policy, "for_each_property") else by
    limit = min((each for each in (seconds, can.seconds_max) if each is not None), default=None)
    # The last turn gets the whole time limit, so the earlier ones add at most a third to it.
    if turn is None or not can.can_pause or (limit is not None and limit < _GROWTH * turn):
        if left < (limit or inf):
            seconds, limit = left if limit else Turn(left), round(left, 1)
        report = explore(scenario, *properties, by=by, seconds=seconds, **options)
    else:
        seconds = turn if limit else Turn(turn)
        report = explore(scenario, *properties, by=by, seconds=seconds, **options)
        if report.stopped == "seconds":
            return replace(report, stopped="turn")
    return with_partial_samples(report, policy or Portfolio(), limit or scenario.bounds.seconds)


def turn_as_job(search: Search, turn: float | None, left: float) -> Callable[[], Report]:
    """Return the job by which a worker gives `search` a turn; see `explore_for`."""
    return partial(_explore_copy, search.alone(), turn, left)


def _explore_copy(search: Search, turn: float | None, left: float) -> Report:
    copy, options = replace(search.scenario, errors={}), {**search.options, "left": left}
    return explore_for(turn, copy, search.properties, by=search.policy, **options)


def _is_as_long(given: Policy | None, declared: Policy | None) -> bool:
    """Return whether the `given` policy is the `declared` one, but for its seed and workers."""
    first, second = (Portfolio() if each is None else each for each in (given, declared))
    if type(first) is not type(second) or not is_dataclass(first):
        return first is second
    names = {each.name for each in fields(first)} - {"seed", "workers", "executor", "is_sample"}
    return all(getattr(first, name) == getattr(second, name) for name in names)
