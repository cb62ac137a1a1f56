"""Turns: a search that goes on is set aside for the others first.

It begins again later, with four times as long. So all of its turns before the last take at most a
third of what the last one takes, and none waits for a search without end.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import TypeVar

from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Turn

_T = TypeVar("_T")

FIRST_SECONDS = 1.0
_TIMES = 4


def in_turns(
    searches: Sequence[_T], search: Callable[[_T, float | None], Report | None]
) -> Iterator[tuple[_T, Report]]:
    """Each search with its report, in the order in which they end.

    `search` is given the seconds that it may take; None: as many as it wants. What it returns is
    None where there is no report. After Ctrl-C the rest has the report of its last turn, if any.
    """
    waiting, seconds = [*searches], FIRST_SECONDS
    last: dict[int, Report] = {}
    while waiting:
        aside: list[_T] = []
        for at, each in enumerate(waiting):
            is_alone = not aside and at == len(waiting) - 1
            report = search(each, None if is_alone else seconds)
            if report is None:
                continue
            if report.stopped == "interrupt":
                yield each, report
                for other in [*aside, *waiting[at + 1 :]]:
                    if id(other) in last:
                        yield other, last[id(other)].stopped_by("interrupt")
                return
            if report.stopped == "turn":
                aside.append(each)
                last[id(each)] = report
            else:
                yield each, report
        waiting, seconds = aside, _TIMES * seconds


def in_turn(
    search: Callable[[float | None], Report],
    policy: Policy | None,
    own: float | None,
    turn: float | None,
) -> Report:
    """Call `search` with the seconds it may take: those of the `turn`, at most its `own` budget.

    The report is stopped by "turn" if the budget leaves more time. A policy that does not report
    a timeout in `Report.stopped`, such as a solver, is never set aside.
    """
    can = capabilities(Portfolio() if policy is None else policy)
    whole = _least(own, can.seconds_max)
    if turn is None or not can.can_pause or (whole is not None and whole <= turn):
        return search(own)
    report = search(turn if whole else Turn(turn))
    return replace(report, stopped="turn") if report.stopped == "seconds" else report


def _least(*seconds: float | None) -> float | None:
    return min((each for each in seconds if each is not None), default=None)


def for_each_property(
    search: Callable[[list[Property]], Report], properties: list[Property]
) -> Report:
    """Call `search`, and again for the properties whose simulated runs another one cut short."""
    report = search(properties)
    decided = {prop: each for prop, each in report.verdicts.items() if not each.unknown}
    rest = [prop for prop in properties if prop not in decided]
    broken = [prop for prop, each in decided.items() if each.broken]
    raised = any(prop.sort is Sort.NO_RAISE for prop in broken)
    if not (report.is_simulated and report.stopped == "runs" and broken and rest) or raised:
        return report
    more = for_each_property(search, rest)
    coverage = report.coverage | more.coverage if report.coverage and more.coverage else None
    return replace(more, verdicts={**decided, **more.verdicts}, coverage=coverage)
