"""Predicts whether a breadth-first search will end, from its frontier and from its messages."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from happysim.content.strong_components import components
from happysim.model.choice import Choice
from happysim.spec.budget import Outlook
from happysim.spec.scenario import Scenario
from happysim.worlds.tables.rows import NOWHERE
from happysim.worlds.world import World
from happysim.worlds.world_parts import HistoryNotKept, IgnoredNotUsedUp

# A point is compared with the one that had this many times fewer expanded states.
_SPAN = 4
# The search nears its end if the waiting states for each expanded one have fallen to this share
# over a span. Measured shares were 0.66 to 0.81 in finite models, and about 1 in endless ones.
_FALL = 0.85
# The early fall from more than so many, which any search has, does not count.
_RATIO_MAX = 2
# Unbounded counters give a deep search, whose frontier grows by a constant power of its states. In
# a finite model that power falls by more than this from span to span.
_DEEP, _POWER_FALL = 48, 0.03
# A frontier is near or past its peak if that power has fallen below the first by the second. With
# fewer states than the third, it only wavers.
_PEAK_POWER, _PEAK_FALL, _WAITING_MIN = 0.4, 0.1, 16
# One counter gives levels of a constant size. A search is taken to approach that if its depth and
# its handler calls have both grown by this factor in a span. Near a peak, few calls are new.
_PLATEAU_GROWTH = 2
# Levels shrink, and do not just waver, if their mean size falls below this part of what it was.
_PLATEAU_SIZE = 0.95
# The growth between two recorded points.
_RESOLUTION = 1.05


class _Point(NamedTuple):
    expanded: int
    waiting: int
    depth: int
    calls: int


class Frontier:
    """The history of the waiting states of one breadth-first search."""

    def __init__(self) -> None:
        self._points: list[_Point] = []

    def record(self, expanded: int, waiting: int, depth: int, calls: int) -> None:
        """Add the current counts of the search. `calls` are its distinct handler calls."""
        if not (expanded and waiting):
            return
        points = self._points
        if len(points) >= 2 and points[-1].expanded < _RESOLUTION * points[-2].expanded:
            points.pop()
        points.append(_Point(expanded, waiting, depth, calls))

    @property
    def outlook(self) -> Outlook:
        """Whether the search is on course to end, after a few times its states so far."""
        if self.is_past_peak:
            return Outlook.ENDING
        if not self._points:
            return Outlook.UNCLEAR
        if self.only_counts:
            return Outlook.UNCLEAR
        now = self._points[-1]
        before = self._span_before(now)
        ratio, ratio_before = now.waiting / now.expanded, before.waiting / before.expanded
        if ratio < min(_RATIO_MAX, _FALL * ratio_before):
            return Outlook.ENDING
        return Outlook.UNCLEAR

    @property
    def is_slowing(self) -> bool:
        """Whether the frontier grew by a lower power in its last span than in the one before."""
        power, power_before = self._powers()
        return power < power_before

    @property
    def is_past_peak(self) -> bool:
        """Whether the frontier has nearly stopped growing, or shrinks. That is a surer sign."""
        if not self._points or self._span_before(self._points[-1]).waiting < _WAITING_MIN:
            return False
        if self._is_plateau:
            return False
        power, power_before = self._powers()
        return power < min(_PEAK_POWER, power_before - _PEAK_FALL)

    @property
    def is_deep(self) -> bool:
        """Whether the search has many levels, which it can afford only if they grow slowly."""
        return bool(self._points) and self._points[-1].depth >= _DEEP

    @property
    def only_counts(self) -> bool:
        """Whether the states grow steadily and polynomially, as unbounded counters do."""
        if not self.is_deep:
            return False
        now = self._points[-1]
        before = self._span_before(now)
        if now.calls == before.calls:
            return False
        if self._is_plateau:
            return True
        power, power_before = self._powers()
        return before.waiting < _WAITING_MIN or power > power_before - _POWER_FALL

    @property
    def _is_plateau(self) -> bool:
        """Whether the frontier levels off, while each level still brings new local states."""
        if not self.is_deep:
            return False
        now = self._points[-1]
        before = self._span_before(now)
        growth = min(now.depth / max(before.depth, 1), now.calls / max(before.calls, 1))
        if growth < _PLATEAU_GROWTH:
            return False
        # Single levels vary too much, so compare the last two quarters of the search.
        half = self._last_up_to(now.expanded / 2)
        third_quarter = self._last_up_to(now.expanded * 3 / 4)
        return _level_size(third_quarter, now) >= _PLATEAU_SIZE * _level_size(half, third_quarter)

    def _powers(self) -> tuple[float, float]:
        """Return the `_power` of the last span, and that of the span before it."""
        if not self._points:
            return 1.0, 1.0
        before = self._span_before(self._points[-1])
        return _power(before, self._points[-1]), _power(self._span_before(before), before)

    def _span_before(self, point: _Point) -> _Point:
        return self._last_up_to(point.expanded / _SPAN)

    def _last_up_to(self, expanded: float) -> _Point:
        earlier = (point for point in self._points if point.expanded <= expanded)
        return max(earlier, default=self._points[0])


def _level_size(first: _Point, second: _Point) -> float:
    """Return the mean number of states in the levels between two points."""
    return (second.expanded - first.expanded) / max(second.depth - first.depth, 1)


def _power(first: _Point, second: _Point) -> float:
    """Return the power of the expanded states by which the waiting ones grew between two points."""
    if first.expanded == second.expanded:
        return 1.0
    return math.log(second.waiting / first.waiting) / math.log(second.expanded / first.expanded)


def outlook_of(
    frontier: Frontier, scenario: Scenario, within: Callable[[World], bool] | None
) -> Outlook:
    """Return the outlook of a search of nodes with this `frontier`, in which any timer may fire."""
    # A constraint or a goal may limit the messages in a way that `unbounded_sends` does not see.
    if frontier.is_past_peak:
        return Outlook.ENDING
    if next(unbounded_sends(scenario, within), None):
        return Outlook.ENDLESS
    return frontier.outlook


def unbounded_sends(
    scenario: Scenario, within: Callable[[World], bool] | None
) -> Iterator[tuple[Choice, str]]:
    """Yield each cached step of `scenario` that can send a message forever, with its text.

    Those are the steps on a cycle of a node's local states in which it receives nothing. A
    constraint `within` is taken to bound the messages if it reads the receiver's, or a history.
    """
    for resend in _resends(scenario, within):
        yield resend.choice, scenario.tables.envelopes.values[resend.envelope].text


def messages_pile_up(
    scenario: Scenario, within: Callable[[World], bool] | None, reached: Sequence[Iterable[int]]
) -> bool:
    """Return whether a message that has an effect can be sent forever.

    Only the local states that a search has `reached` count, because the prover caches others too.
    """
    tables = scenario.tables
    states = [set(numbers) for numbers in reached]
    resends = _resends(scenario, within)
    piling = {resend.envelope for resend in resends if resend.state in states[resend.slot]}
    if not piling or tables.network.kind == "ordered":  # There even a dead message counts.
        return bool(piling)
    return any(
        taken in piling and (effect.state != before or effect.sends)
        for slot in range(len(states))
        for before, taken, effect in tables.free_effects(slot)
    )


class _Resend(NamedTuple):
    slot: int
    state: int
    choice: Choice
    envelope: int


def _resends(scenario: Scenario, within: Callable[[World], bool] | None) -> Iterator[_Resend]:
    tables = scenario.tables
    reads: list[tuple[Any, ...]] = []
    try:
        if within is not None:
            within(next(iter(scenario.worlds.values())).watched(reads))
    except (HistoryNotKept, IgnoredNotUsedUp):
        return
    if tables.network.kind == "duplicating" or {"all", "history", "past"} & {e[0] for e in reads}:
        return
    for slot, numbering in enumerate(tables.states):
        own = [
            (before, effect)
            for before, taken, effect in tables.free_effects(slot)
            if taken == NOWHERE and effect.state >= 0
        ]
        after: list[list[int]] = [[] for _ in numbering.values]
        for before, effect in own:
            after[before].append(effect.state)
        place = components(after)
        for before, effect in own:
            if place[before] != place[effect.state]:
                continue
            batches = [(to, tables.batches.values[each]) for to, each in effect.sends]
            for to, batch in (slot, effect.own), *batches:
                if ("inbox", to) not in reads:
                    for sent in batch:
                        yield _Resend(slot, before, effect.choice, sent)
