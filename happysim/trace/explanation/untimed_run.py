"""A nearest run without times. It takes the first step of its plan that is possible."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterable, Iterator
from functools import cache
from heapq import merge
from itertools import islice

from happysim.content.prng import Random
from happysim.model.choice import Choice
from happysim.spec.continuation_rule import fault_free_steps, repairs
from happysim.spec.property import Sort
from happysim.trace.explanation.changed_run import Baseline, ChangedRun, Sequel
from happysim.trace.explanation.changes import Change, is_ahead_of
from happysim.trace.explanation.manner import Manner
from happysim.trace.explanation.original import Original, Step, identity_of
from happysim.trace.explanation.pending import Wish
from happysim.trace.explanation.states import Refuted
from happysim.trace.explanation.untimed_steps import Place, UntimedSteps
from happysim.trace.needs import Schedule
from happysim.worlds.tables.rows import is_ignored
from happysim.worlds.world import World

# A random interleaving chooses among so many of the next planned steps.
_WINDOW = 16


def untimed_baseline(steps: UntimedSteps, original: Original) -> Baseline[Place]:
    """Repeat the run of `original`, and add its steps and messages to that. Raises `Refuted`."""
    state = steps.first()
    baseline = Baseline(original, state)
    for number, choice in enumerate(original.run.schedule, 1):
        original.add_step(number)
        after = steps.take(state, identity_of(choice), choice)
        if after is None:
            raise Refuted
        state = after
        baseline.add(state)
    return baseline


class UntimedRun(ChangedRun[Place]):
    """A `ChangedRun` whose processes keep the order of their other steps for as long as they can.

    Until its two steps have swapped places, they have to, or it would make a second change.
    """

    def __init__(
        self, steps: UntimedSteps, baseline: Baseline[Place], change: Change, manner: Manner
    ) -> None:
        super().__init__(steps, baseline, change, manner)
        self._untimed = steps
        self._choices = list(baseline.original.run.schedule[: change.start])
        self._random = Random(manner.seed) if manner.seed else None
        self._speed = cache(self._draw_speed)
        self._taken = set[int]()
        by_number = {step.number: step for step in self._steps}
        self._pair = [by_number[number] for number in change.swapped or ()]
        # By process, the numbers of the steps that keep their order.
        self._queues: dict[str, deque[int]] = defaultdict(deque)
        for number, step in sorted(by_number.items()):
            if not (step.is_missing or self._may_move(step)):
                self._queues[step.choice.node].append(number)

    @property
    def world(self) -> World:
        """See `ChangedRun`."""
        return self.state.at.world

    def schedule(self) -> Schedule:
        """See `ChangedRun`."""
        return tuple(self._choices)

    def _repairs(self) -> Iterable[Choice]:
        return repairs(self.world)

    def _step(self) -> bool:
        for wish in self._wishes():
            flight = wish.flight if wish.is_delivery else None
            if flight and not self._untimed.can_arrive(self.state, flight.envelope):
                continue
            variant = self._manner.seed + (self._sequel is Sequel.NEWEST_FIRST)
            state = self._untimed.take(self.state, wish.identity, wish.like, variant)
            if state is not None:
                assert state.choice is not None
                self._choices.append(state.choice)
                if wish.step is not None:
                    self._taken.add(wish.step.number)
                self._enter(wish, state)
                return True
        return False

    def _wishes(self) -> Iterator[Wish]:
        """Yield the steps that may come next, the preferred one first."""
        if not self._is_in_long_burst:
            yield from self._shuffled(self._new_messages())
        if self._sequel:
            yield from self._planned()
            yield from self._unplanned_offers()
        elif self._pending.count:
            yield from self._of_plan()
        if self._is_in_long_burst:
            yield from self._new_messages()
        if self._sequel and self._stepper.prop.sort is Sort.QUIESCENT:
            yield from self._repeated_deliveries()

    def _of_plan(self) -> Iterator[Wish]:
        offers = self._unplanned_offers()
        if self._random is not None:
            in_order = filter(self._is_in_order, islice(self._planned(), _WINDOW))
            yield from self._shuffled([*offers, *in_order])
        else:
            yield from offers
        yield from filter(self._is_in_order, self._planned()) if self._swapped else self._planned()

    def _planned(self) -> Iterator[Wish]:
        own = sorted(self._pending.own_steps(self.state.offers), key=_place)
        return merge(own, self._pending.planned, key=_place)

    def _repeated_deliveries(self) -> Iterator[Wish]:
        """Yield the copies that a duplicating network has to deliver before it comes to rest."""
        if self._stepper.tables.network.kind == "duplicating" and not self._stepper.is_of_the_end:
            for choice, _, move in fault_free_steps(self.world):
                if choice.source and not is_ignored(move):
                    yield Wish(identity_of(choice))

    def _may_move(self, step: Step) -> bool:
        """Return whether `step` may pass the steps of its process that lie between the pair."""
        if step not in self._pair:
            return False
        first, second = self._pair
        return step is second or first.choice.node == second.choice.node

    def _is_in_order(self, wish: Wish) -> bool:
        """Return whether the process of `wish` has taken all steps that have to precede it."""
        step = wish.step
        assert step is not None
        if self._is_first_too_soon(wish):
            return False
        queue = self._queues[step.choice.node]
        while queue and queue[0] in self._taken:
            queue.popleft()
        if not self._pair:
            return not queue or queue[0] >= step.number
        first, second = self._pair
        is_ordered = self._stepper.tables.declared.is_ordered
        if is_ordered and first.number not in self._taken and is_ahead_of(first, step):
            return False  # A notice of a reset could pass the message of `first`, and so lose it.
        if step.is_missing or self._may_move(step):
            return not queue or queue[0] > first.number
        follows_pair = step.number > second.number and step.choice.node == second.choice.node
        if follows_pair and first.number not in self._taken:
            return False
        return not queue or queue[0] >= step.number

    def _shuffled(self, wishes: Iterable[Wish]) -> Iterable[Wish]:
        random = self._random
        if random is None or self._sequel:
            return wishes
        return sorted(wishes, key=lambda wish: random.unit() / self._speed(self._mover(wish)))

    def _mover(self, wish: Wish) -> str | int:
        """Return the process of `wish`. Each step of the pair has a speed of its own."""
        return wish.step.number if wish.step and wish.step in self._pair else wish.identity[2]

    def _draw_speed(self, _: str | int) -> float:
        # Very different speeds let one process get far ahead of another.
        assert self._random is not None
        return float(4 ** self._random.below(3))


def _place(wish: Wish) -> float:
    return wish.place
