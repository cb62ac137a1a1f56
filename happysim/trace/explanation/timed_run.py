"""A nearest run under a `Timing`. Each message keeps its latency, and any other step its time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from math import inf
from typing import Any, NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.search.timing.plans import Point
from happysim.search.timing.steps import FAIL, RESUME, START, Moment
from happysim.search.timing.steps import Flight as TimedFlight
from happysim.spec.continuation_rule import repairs
from happysim.trace.explanation.changed_run import Baseline, ChangedRun, Sequel
from happysim.trace.explanation.changes import Change
from happysim.trace.explanation.manner import Manner
from happysim.trace.explanation.original import Original, identity_of
from happysim.trace.explanation.pending import Wish
from happysim.trace.explanation.states import Refuted, choice_for
from happysim.trace.explanation.timed_steps import TimedSteps, Window
from happysim.trace.needs import Schedule
from happysim.worlds.timed_world import TimedWorld
from happysim.worlds.world import World

# A planned step may come until the run is this many times as long as the original.
_PLAN_STRETCH = 1.5
# A continuation lasts until it is this many times as long, and until each timer has had a turn.
_CONTINUED_STRETCH = 2
# A message that takes at most this many short gaps more than it must is quick, as in shrinking.
_QUICK_GAPS = 8
_KIND_OF_DEADLINE = {START: Kind.START, FAIL: Kind.CRASH, RESUME: Kind.RESUME}


class _Option(NamedTuple):
    """The step `wish`, with the time `at` which it would come and its `cause`."""

    at: int
    wish: Wish
    cause: Any


def timed_baseline(steps: TimedSteps, original: Original) -> Baseline[Point]:
    """Repeat the run of `original`, and add its steps and messages to that. Raises `Refuted`."""
    state = steps.first(original.run.schedule)
    baseline = Baseline(original, state)
    for number, choice in enumerate(original.run.schedule, 1):
        step = original.add_step(number)
        if step is None:
            baseline.states.append(state)
            continue
        moment = state.at.moment
        flight = None if step.message is None else baseline.flights[step.message]
        if flight is not None and choice.kind is Kind.DELIVER:
            cause = steps.coming(moment).get((flight.envelope, flight.sent))
            window = cause and Window(cause, cause.first, cause.last)
        else:
            window = steps.window(moment, choice, flight)
        after = window and steps.take(state, choice, window.cause, choice.at or 0)
        if after is None:
            raise Refuted
        state = after
        baseline.add(state)
    margin = _QUICK_GAPS * steps.follower.short_gap
    for link in {message.link for message in original.messages}:
        least, most = steps.steps.declared.latency_ns(*link)
        original.quickest[link] = least + margin
        if not steps.steps.is_ordered:  # An ordered link holds its messages during a fault.
            original.slowest[link] = most
    return baseline


class TimedRun(ChangedRun[Point]):
    """A `ChangedRun` that takes its earliest step, or one that the timing forces before that."""

    def __init__(
        self, steps: TimedSteps, baseline: Baseline[Point], change: Change, manner: Manner
    ) -> None:
        super().__init__(steps, baseline, change, manner)
        self._timed = steps
        self._end = baseline.original.end
        self._until = int(_PLAN_STRETCH * self._end)
        if change.start == 0:  # The change may be to a clock.
            schedule = enumerate(baseline.original.run.schedule, 1)
            kept = [choice for number, choice in schedule if number not in change.edits]
            self.state = steps.first(kept)

    @property
    def moment(self) -> Moment:
        """The last state, with its times."""
        return self.state.at.moment

    @property
    def world(self) -> World:
        """See `ChangedRun`."""
        return TimedWorld(self._timed.steps.world_of(self.moment), self.moment.now)

    def schedule(self) -> Schedule:
        """See `ChangedRun`."""
        return self._timed.steps.schedule_of(self.moment)

    def go_on(self, sequel: Sequel, turns_max: int | None = None) -> None:
        """See `ChangedRun`."""
        moment = self.moment
        in_flight = {(flight.number, flight.sent) for flight in moment.flights}
        self._pending.forget_lost(in_flight)
        timers = self._timed.steps.timers(moment)
        deadlines = [first if last == inf else int(last) for _, _, first, last in timers]
        arrivals = [flight.first for flight in moment.flights]
        last = max([moment.now, *deadlines, *arrivals])
        self._until = max(_CONTINUED_STRETCH * self._end, last + self._end // 2)
        if turns_max == 0:
            self._until = max([moment.now, *arrivals])
        super().go_on(sequel, turns_max)

    def _repairs(self) -> Iterable[Choice]:
        moment, tables = self.moment, self._stepper.tables
        timers = zip(tables.names, moment.timers, strict=True)
        resumes = [Choice(Kind.RESUME, name) for name, own in timers if RESUME in own]
        world = World(tables, tables.cells_of(moment.states, ()), moment.fault_state, -1)
        return [*repairs(world), *resumes]

    def _step(self) -> bool:
        if self._swapped and self.moment.now > self._baseline.original.time_of(self._swapped[1]):
            return False
        limit, slot, due = self._timed.steps.deadline(self.moment)
        options = sorted(self._options(), key=lambda option: (option.at, option.wish.place))
        # The message that waits for the other step of the swap must not be lost meanwhile.
        expiry = inf
        for option in options:
            if option.at > min(limit, expiry):
                break
            if not self._is_first_too_soon(option.wish):
                if self._take(self._awaited(option)):
                    return True
            elif isinstance(option.cause, TimedFlight):
                expiry = option.cause.last
        # Time passes up to the end of the original, and beyond that if a step still waits.
        until = self._until if self._sequel else self._end
        until = max([until, *(option.at for option in options)])
        if limit > min(until, expiry):
            if not self._swapped and self._timed.is_violated_by(self.state, until):
                raise Refuted
            return False
        option = self._awaited(_Option(int(limit), self._wish_for(slot, due), due))
        if self._is_first_too_soon(option.wish):
            return False
        if not self._take(option):  # `assuming` rules out all that could follow.
            raise Refuted
        return True

    def _options(self) -> Iterator[_Option]:
        """Yield the steps that the run would take, each as near to its time as is allowed."""
        moment, pending = self.moment, self._pending
        coming = self._timed.coming(moment) if moment.flights else {}
        has_message = False
        for wish in [
            *self._new_messages(),
            *pending.planned,
            *pending.own_steps(self.state.offers),
        ]:
            window = self._window(wish, coming)
            if window is not None:
                time = wish.step.time if wish.step else 0
                at = window.nearest(time + (wish.flight.sent if wish.flight else 0), moment.now)
                has_message |= wish.step is None
                # A message always arrives, but a timer may be put off for ever.
                if wish.flight is not None or at <= self._until:
                    yield _Option(at, wish, window.cause)
        if has_message and not self._is_in_long_burst:
            return
        for wish in self._unplanned_offers():
            window = self._window(wish, coming)
            if window is None:
                continue
            is_left_to_deadline = window.last < inf and self._sequel is not Sequel.NEWEST_FIRST
            at = window.nearest(0, moment.now)
            if not is_left_to_deadline and at <= self._until:
                yield _Option(at, wish, window.cause)

    def _window(self, wish: Wish, coming: dict[tuple[int, int], TimedFlight]) -> Window | None:
        if wish.flight is not None and wish.is_delivery:
            flight = coming.get((wish.flight.envelope, wish.flight.sent))
            return flight and Window(flight, flight.first, flight.last)
        return self._timed.window(self.moment, self._choice(wish), wish.flight)

    def _awaited(self, option: _Option) -> _Option:
        """Return `option`, or the delivery for which that timer waits, if it is `patient`."""
        slot = self._stepper.tables.slot_of.get(option.wish.identity[2], -1)
        slot, cause = self._timed.steps.awaited(self.moment, slot, option.cause, option.at)
        if cause is option.cause:
            return option
        return _Option(option.at, self._wish_for(slot, cause), cause)

    def _wish_for(self, slot: int, cause: Any) -> Wish:
        """Return the step that `cause` forces on process `slot`."""
        if isinstance(cause, TimedFlight):
            wish = self._pending.wish_for(cause.number, cause.sent)
            return wish or Wish(self._stepper.flight(cause.number).identity)
        name = self._stepper.tables.names[slot]
        kind = _KIND_OF_DEADLINE.get(cause, Kind.FIRE)
        identity = identity_of(Choice(kind, name, "", cause if kind is Kind.FIRE else ""))
        planned = self._pending.own_steps([identity])
        return next((wish for wish in planned if wish.identity == identity), Wish(identity))

    def _take(self, option: _Option) -> bool:
        at, wish, cause = option
        state = self._timed.take(self.state, self._choice(wish), cause, at)
        if state is not None:
            self._enter(wish, state)
        return state is not None

    def _choice(self, wish: Wish) -> Choice:
        return choice_for(wish.identity, wish.like)
