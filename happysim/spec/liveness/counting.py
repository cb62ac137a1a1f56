"""Decides whether a run that misses its goal is only counting towards a timeout.

The rule: a run is stuck only if none of its conditions is getting closer to another outcome
(`branch_distances.py`). While one is, the run goes on, and skips ahead if the limit is far
(`counters.py`). If it cannot get past all limits, nothing is decided.
"""

from __future__ import annotations

import enum
import math
from typing import Any, NamedTuple

from happysim.errors import HappysimError
from happysim.model.message_class import message_class
from happysim.model.timer import DataTimer, name_of
from happysim.sandbox.stacks import is_supported
from happysim.spec.liveness.branch_distances import Approach, Distances
from happysim.spec.liveness.continuation import Continuation, Ending, Start
from happysim.spec.liveness.counters import ROUNDS_MAX, blind_jumps, counters_of, moved_on
from happysim.step.local_step import Event
from happysim.worlds.local_world import MessagesRead

# A run is watched for at least this many rounds, and for longer until it has cost `_WORK_MIN`.
_ROUNDS_MIN, _WORK_MIN = 24, 3000
# The most handler calls and work of all its parts, and the most work of one round.
_CALLS_MAX, _WORK_MAX, _WORK_PER_ROUND = 6000, 600_000, 16_000
# Jumps end after this many have not had the expected effect. Each doubles the rounds to learn from.
_FAILURES_MAX = 3
# A jump covers this share of the way, because a condition may test for equality.
_SHARE = 7 / 8
# The rounds of a run after a blind jump. After the first few, they end once they have cost so much.
_BLIND_ROUNDS, _BLIND_JUMPS_MIN, _BLIND_WORK = 16, 4, 6000
# A delay that doubles in each round would overflow a float long before the work is done.
CENTURY = 3e9


class Outlook(enum.Enum):
    """What comes after a run."""

    STUCK = enum.auto()
    RECOVERS = enum.auto()
    UNDECIDED = enum.auto()


class Forecast(NamedTuple):
    """The `outlook` of a run, found with so many handler `calls`.

    `place` is the line of a condition that was still getting closer. `period` is the number of
    rounds in the longest count that keeps starting over. `is_random` says that a step had several
    outcomes.
    """

    outlook: Outlook
    calls: int
    place: str = ""
    period: float = 0.0
    is_random: bool = False


def forecast(run: Continuation) -> Forecast:
    """Return what follows `run`, which has missed its goal so far."""
    run.drain()
    if run.ending is not None:
        return Forecast(_OUTLOOKS.get(run.ending, Outlook.UNDECIDED), 0)
    follower = _Follower(run)
    try:
        return follower.forecast()
    except MessagesRead:
        run.steps.needs_inboxes = True
        return forecast(run)


_OUTLOOKS: dict[Ending | None, Outlook] = {
    Ending.RECOVERED: Outlook.RECOVERS,
    Ending.STOPPED: Outlook.STUCK,
}


class _Leg:
    """A watched run from `start`, which goes on from the run `before` at the time `began`."""

    def __init__(
        self, before: Continuation, start: Start, distances: Distances, began: int
    ) -> None:
        self.run, self.distances, self._began = _sequel(before, start), distances, began
        self._outcomes, self.run.steps.outcomes = self.run.steps.outcomes, self._noted  # type: ignore[assignment]

    @property
    def now(self) -> int:
        return self._began + self.run.rounds

    def advance(self, rounds: int) -> bool:
        """Run for `rounds` more rounds, and return whether that was possible."""
        run, end = self.run, self.run.rounds + rounds
        with self.distances.watching():
            run.advance(end, min(_WORK_MAX, run.work + _WORK_PER_ROUND * rounds))
        return run.ending is None and run.rounds >= end

    def _noted(self, slot: int, state: int, cause: int | Event, *readings: int) -> Any:
        if isinstance(cause, int):
            envelope = self.run.tables.envelopes.values[cause]
            kind: Any = envelope.source, message_class(envelope.text)
        else:
            # A timer for each peer is a kind of its own, but not one for each number.
            what: Any = cause.what or ""
            is_for_name = isinstance(what, DataTimer) and type(what.data) is str
            kind = what if is_for_name else name_of(what).partition("(")[0]
        self.distances.begin_step((slot, kind), self.now)
        steps, calls = self.run.steps, self.run.steps.calls
        outcomes = self._outcomes(slot, state, cause, *readings)
        # The handler has run once for each outcome.
        steps.calls += (steps.calls - calls) * max(0, len(outcomes) - 1)
        return outcomes


def _sequel(run: Continuation, start: Start) -> Continuation:
    steps = run.steps.over(start.world.tables)
    steps.spend = run.steps.spend
    steps.needs_inboxes, steps.readers = run.steps.needs_inboxes, {*run.steps.readers}
    return (start.kind or Continuation)(steps, start, run.demand, 0, run.rounds)


class _Follower:
    """Follows the run `first` beyond its end."""

    def __init__(self, first: Continuation) -> None:
        self._first, self._runs = first, list[Continuation]()
        self._leg = self._leg_after(first, moved_on(first, [], 0), Distances(), 0)
        self._failures = 0

    def forecast(self) -> Forecast:
        outlook = self._past_all_limits()
        if outlook is not Outlook.RECOVERS and self._recovers_blindly():
            outlook = Outlook.RECOVERS
        distances, calls = self._leg.distances, sum(each.steps.calls for each in self._runs)
        is_random = any(e.choice.choosing for run in (self._first, *self._runs) for e in run.taken)
        return Forecast(outlook, calls, distances.place, distances.period, is_random)

    def _past_all_limits(self) -> Outlook:
        if not is_supported() and counters_of(self._first, self._first.rounds // 2):
            return Outlook.UNDECIDED
        leg = self._leg
        is_on = leg.advance(_ROUNDS_MIN)
        while is_on and leg.run.work < _WORK_MIN and leg.run.seconds < CENTURY:
            if _cost(leg.run) > 1 / 4 or not leg.distances.is_quiet(leg.now):
                break
            is_on = leg.advance(_ROUNDS_MIN)
        while is_on and not leg.distances.is_quiet(leg.now):
            length = leg.run.rounds
            near = leg.distances.nearest(leg.now, length // 2)
            spent, can_jump = sum(map(_cost, self._runs)), self._failures < _FAILURES_MAX
            if near and not can_jump:
                spent += near.rounds * _cost(leg.run) / length
            if spent > 1:
                return Outlook.UNDECIDED
            is_steady = near is not None and near.since <= leg.now - length // 2
            if not (near and is_steady and can_jump and near.rounds > 4 * length):
                is_on = leg.advance(length // 4)
            elif after := self._jump(near):
                leg = self._leg = after
                is_on = leg.run.ending is None
            else:
                self._failures += 1
                is_on = leg.advance(length)
        ending = leg.run.ending
        if leg.distances.has_skipped and len(self._runs) > 1 and ending is not Ending.RECOVERED:
            return Outlook.UNDECIDED  # The real run may have hit that value.
        return Outlook.STUCK if is_on else _OUTLOOKS.get(ending, Outlook.UNDECIDED)

    def _jump(self, near: Approach) -> _Leg | None:
        """Return a run that skips most of the rounds until `near` changes, if that works."""
        leg, length = self._leg, self._leg.run.rounds
        again = min(length, max(_ROUNDS_MIN << self._failures, round(6 * near.spacing)))
        rounds = math.floor(_SHARE * near.rounds) - again
        leg.run.drain()
        if leg.run.ending is not None or rounds > ROUNDS_MAX:
            return None
        # A guessed state may be inconsistent, and the user's code need not cope with that.
        try:
            start = moved_on(leg.run, counters_of(leg.run, length // 2), rounds)
            after = self._leg_after(
                leg.run, start, leg.distances.after_jump(near, 10 * again), leg.now
            )
            is_on = after.advance(again)
        except (HappysimError, OverflowError):
            return None
        old, new = (each.distances.series[near.key] for each in (leg, after))
        has_moved = is_on and 0 < new.gap / old.gap < 1 / 2
        return after if has_moved or after.run.ending is Ending.RECOVERED else None

    def _leg_after(self, run: Continuation, start: Start, distances: Distances, now: int) -> _Leg:
        leg = _Leg(run, start, distances, now)
        self._runs.append(leg.run)
        return leg

    def _recovers_blindly(self) -> bool:
        """Return whether the first run recovers once its counters have been moved far."""
        before = len(self._runs)
        for count, start in enumerate(blind_jumps(self._first)):
            if count >= _BLIND_JUMPS_MIN and sum(e.work for e in self._runs[before:]) > _BLIND_WORK:
                break
            try:
                self._runs.append(run := _sequel(self._first, start))
                run.advance(_BLIND_ROUNDS + run.demand.lasting, _WORK_PER_ROUND * 2)
            except HappysimError:
                continue
            if run.ending is Ending.RECOVERED:
                return True
        return False


def _cost(run: Continuation) -> float:
    """Return the share of the budget that `run` has used."""
    return max(run.steps.calls / _CALLS_MAX, run.work / _WORK_MAX)
