"""Replays a counterexample, untimed or under a `Timing`, without one of its faults or delays."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Iterable
from copy import copy
from dataclasses import replace

from happysim.model.choice import Choice, Kind
from happysim.model.message_class import message_class
from happysim.search.schedule import Run
from happysim.trace.explanation.candidates import delivery_of
from happysim.trace.explanation.changed_runs import ChangedRun, TimedRun, UntimedRun
from happysim.trace.explanation.endings import LivenessEnding, SafetyEnding
from happysim.trace.needs import Delay, Fault, Message, Schedule
from happysim.trace.render.timed_facts import facts_of
from happysim.worlds.world import World

# The most deliveries that follow from one change, because nodes may answer each other for ever.
_ADDED_MAX = 30


class SearchedReplays:
    """The `Replays` of `run`, a counterexample from `world`.

    `ending` decides whether a changed run passes.
    """

    def __init__(self, run: Run, world: World, ending: SafetyEnding | LivenessEnding) -> None:
        self._schedule = run.schedule
        self._world = world
        self._ending = ending
        facts = facts_of(run)
        self._ages = facts.ages if facts else {}
        self._steps_taken = 0
        # By the number of a step: the unchanged run up to it.
        self._prefixes: list[ChangedRun] = []

    @property
    def work(self) -> float:
        """See `Replays`."""
        return self._steps_taken + self._prefixes[0].work + self._ending.work

    def fails_unchanged(self) -> bool:
        """See `Replays`. Call it before the other methods."""
        run = self._first(self._schedule)
        self._prefixes = [copy(run)]
        for number in self._numbers(1):
            self._follow(run, number)
            self._prefixes.append(copy(run))
        return self._ending.fails(run)

    def passing_run(self, cause: Fault | Delay) -> Schedule | None:
        """See `Replays`."""
        run = self._without_fault(cause) if isinstance(cause, Fault) else self._without_delay(cause)
        if run is None:
            return None
        if isinstance(run, TimedRun):
            run.follow(Choice(Kind.WAIT, at=self._schedule[-1].at))
        # The change may only have put other messages in place of those that led to the failure.
        self._deliver_new(run, self._prefixes[-1])
        return None if run.has_failed else self._ending.passing_run(run)

    def _first(self, schedule: Schedule) -> ChangedRun:
        follower = self._ending.follower
        return UntimedRun(self._world) if follower is None else TimedRun(follower, schedule)

    def _numbers(self, first: int, without: Collection[int | None] = ()) -> Iterable[int]:
        return (n for n in range(first, len(self._schedule) + 1) if n not in without)

    def _follow(self, run: ChangedRun, number: int) -> None:
        self._steps_taken += 1
        choice = self._schedule[number - 1]
        if isinstance(run, TimedRun):
            run.follow(choice, self._ages.get(number))
        else:
            run.follow(choice)

    def _without_fault(self, fault: Fault) -> ChangedRun:
        first = fault.steps[0]
        choice = self._schedule[first - 1]
        run = copy(self._prefixes[first - 1])
        if choice.kind is Kind.CLOCK:
            run = self._first(self._schedule[: first - 1] + self._schedule[first:])
        elif choice.kind is Kind.DROP:
            run.deliver(delivery_of(choice))
        elif choice.crashing:
            run.follow(replace(choice, crashing=""))
        for number in self._numbers(first, without=fault.steps):
            self._follow(run, number)
        return run

    def _without_delay(self, delay: Delay) -> ChangedRun | None:
        moved = [*delay.ahead, delay.message]
        arrivals = [message.arrives for message in moved]
        if delay.before in arrivals[:-1]:  # It cannot overtake on an ordered link.
            return None
        start = self._start(delay)
        run = copy(self._prefixes[start])
        self._steps_taken += len(moved)
        # A crash may have lost a message ahead of it, so only its own delivery must succeed.
        *_, has_arrived = [run.deliver(self._delivery(message)) for message in moved]
        if not has_arrived:
            return None
        if delay.of_reply:
            sender = delay.message.delivery.source
            if not self._deliver_new(run, self._prefixes[start], until=sender):
                return None
        if isinstance(run, TimedRun) and not self._is_in_time(run, delay):
            return None
        for number in self._numbers(start + 1, without=arrivals):
            # To wait for a timer that the message has reset would lose further messages.
            if not (isinstance(run, TimedRun) and run.is_postponed(self._schedule[number - 1])):
                self._follow(run, number)
        return run

    def _delivery(self, message: Message) -> Choice:
        return self._schedule[message.arrives - 1] if message.arrives else message.delivery

    def _start(self, delay: Delay) -> int:
        """Return the step after which the message of `delay` is to arrive instead.

        With times, that is as early as it can be without passing another step of its receiver.
        """
        start = delay.before - 1
        if self._ending.follower is not None:
            receiver = delay.message.delivery.node
            while start > delay.message.sent and self._schedule[start - 1].node != receiver:
                start -= 1
        return start

    def _is_in_time(self, run: TimedRun, delay: Delay) -> bool:
        """Return whether the last step of `run` comes early enough to avoid `delay`."""
        rival = self._schedule[delay.before - 1]
        if delay.before == delay.message.arrives:
            return run.is_well_before(rival)
        return run.point.moment.now <= (rival.at or 0)

    def _deliver_new(self, run: ChangedRun, original: ChangedRun, until: str = "") -> bool:
        """Deliver the messages of `run` that `original` has nothing like in flight.

        Stop and return True once one has reached the process `until`.
        """
        old = Counter(original.deliveries())
        kinds = Counter(map(_kind_of, old.elements()))
        tried = set(old)
        for _ in range(_ADDED_MAX):
            self._steps_taken += 1
            waiting = run.deliveries()
            extra = Counter(map(_kind_of, waiting)) - kinds
            new = (one for one in waiting if one not in tried and _kind_of(one) in extra)
            delivery = next(filter(run.deliver, new), None)
            if delivery is None:
                break
            if delivery.node == until:
                return True
            tried.add(delivery)
        return False


def _kind_of(delivery: Choice) -> Hashable:
    return delivery.source, delivery.node, message_class(delivery.what)
