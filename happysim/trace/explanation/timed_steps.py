"""Takes and checks the steps of changed runs under a `Timing`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from happysim.model.choice import OF_NETWORK, Choice, Kind
from happysim.search.timing import plans
from happysim.search.timing.plans import Follower, Point
from happysim.search.timing.steps import Flight as TimedFlight
from happysim.search.timing.steps import Moment
from happysim.spec.property import Sort
from happysim.spec.verdict import Broken
from happysim.trace.explanation.pending import Flight
from happysim.trace.explanation.states import Refuted, State, Stepper
from happysim.worlds.tables.rows import DROP, DUPLICATE
from happysim.worlds.timed_world import just_before
from happysim.worlds.world import World

# A timed step whose handler call is cached, in cached steps without times.
_STEP_COST = 3
# To scan so many messages in flight costs one more.
_MESSAGES_PER_STEP = 16


class Window(NamedTuple):
    """The `cause` of a step, which the timing allows from the time `first` to `last`."""

    cause: Any
    first: int
    last: float

    def nearest(self, time: float, now: int) -> int:
        """Return the allowed time that is nearest to `time`, if it is `now`."""
        return int(max(min(time, self.last), self.first, now))


class TimedSteps(Stepper):
    """Takes timed steps. A liveness property brings its own `follower`."""

    def __init__(self, verdict: Broken, world: World, follower: Follower | None = None) -> None:
        super().__init__(verdict, world)
        checked = replace(self.prop, sort=Sort.NO_RAISE) if self.is_of_the_end else self.prop
        self.follower = follower or Follower(world, checked, self.rules)
        self.steps = self.follower.steps

    def first(self, schedule: Sequence[Choice]) -> State[Point]:
        """Return the initial state, with the clocks that `schedule` starts."""
        clocks, _ = self.follower.plan_for([step for step in schedule if step.kind is Kind.CLOCK])
        point = self.follower.first(clocks)._replace(wrong=None)
        sent = [self.flight(flight.number) for flight in point.moment.flights]
        return self._state(point, None, sent)

    def coming(self, moment: Moment) -> dict[tuple[int, int], TimedFlight]:
        """Return the messages that can arrive next, by their number and their time of sending."""
        flights = sorted(self.steps.coming(moment), key=lambda flight: not flight.has_come)
        return {(flight.number, flight.sent): flight for flight in flights}

    def window(self, moment: Moment, choice: Choice, flight: Flight | None) -> Window | None:
        """Return when `choice`, which is not a delivery, is possible. It may concern `flight`."""
        if flight is not None:
            key = flight.envelope, flight.sent
            found = next((one for one in moment.flights if (one.number, one.sent) == key), None)
            return found and Window(found, 0, found.last)
        if choice.kind is Kind.WAIT:
            return Window(None, 0, choice.at or 0)
        slot = self.tables.slot_of.get(choice.node, -1)
        if choice.kind is Kind.FIRE:
            times = moment.timers[slot].get(choice.what)
            is_free = self.steps.is_free(moment, slot)
            return Window(choice.what, *times) if times and is_free else None
        match = self.follower.match(moment, slot, plans.Step(choice, 0), 0, plans.Manner())
        return match and Window(*match)

    def is_violated_by(self, state: State[Point], time: int) -> bool:
        """Return whether waiting in `state` until `time` violates the property."""
        return self.follower.waited(state.at, time) is not None

    def take(self, state: State[Point], choice: Choice, cause: Any, at: int) -> State[Point] | None:
        """Take `choice` for its `cause` at the time `at`. Return None if that is impossible."""
        point, steps = state.at, self.steps
        if choice.kind is Kind.WAIT:
            is_wrong = self.is_violated_by(state, at)
            return replace(state, choice=choice, sent=(), is_wrong=is_wrong)
        calls = steps.calls
        after = self._moment_after(point.moment, choice, cause, at)
        self.work += _STEP_COST + self.check_cost - 1 + self.call_cost * (steps.calls - calls)
        self.work += len(point.moment.flights) // _MESSAGES_PER_STEP
        checked = None if after is None else self.follower.checked(point, after)
        if after is None or checked is None:
            return None
        assert after.path is not None
        made = after.path.choice
        if after.raised is not None:
            return State(checked, None, (), made, is_wrong=True)
        sent = [] if made.kind is Kind.DUPLICATE else self._sent(point.moment, after, cause)
        found = self._state(checked, made, sent)
        found.is_wrong |= self.is_violated_by(state, just_before(at))
        return found

    def _moment_after(self, moment: Moment, choice: Choice, cause: Any, at: int) -> Moment | None:
        steps = self.steps
        if choice.kind in (Kind.DROP, Kind.DUPLICATE):
            cost = DROP if choice.kind is Kind.DROP else DUPLICATE
            return steps.drop_or_duplicate(moment, cause.number, cost, at)
        if choice.kind in OF_NETWORK:
            return steps.change_network(moment, cause, at)
        if choice.node not in self.tables.slot_of:
            raise Refuted
        slot = self.tables.slot_of[choice.node]
        if choice.kind is Kind.PAUSE:
            return steps.pause(moment, slot, at)
        return self.follower.take(moment, slot, cause, at, choice)

    def _sent(self, before: Moment, after: Moment, cause: Any) -> list[Flight]:
        """Return the messages that the step from `before` to `after` has sent."""
        now = after.now
        old = (flight for flight in before.flights if flight.sent == now and flight is not cause)
        copies = Counter(flight.number for flight in old if not flight.has_come)
        sent = []
        for flight in after.flights:
            if flight.sent == now and not flight.has_come:
                copies[flight.number] -= 1
                if copies[flight.number] < 0:
                    sent.append(self.flight(flight.number, now))
        return sent

    def _state(self, point: Point, choice: Choice | None, sent: list[Flight]) -> State[Point]:
        moment = point.moment
        times = moment.timers, moment.flights, moment.clocks, moment.now
        key = moment.states, moment.fault_state, moment.history, times, point.memory
        offers = self.offers(moment.states)
        return State(point, key, offers, choice, sent, point.wrong is not None)
