"""The reference implementation of random walks.

The native library makes exactly the same runs for the strategies that it implements.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, Protocol

from happysim.content.overriding import overriding
from happysim.content.prng import Random
from happysim.kernel.contract import DONE, LOCAL, OUTSIDE
from happysim.model.choice import Choice
from happysim.model.network import Inbox
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.meter import Meter, MeteredTables
from happysim.search.vacuity.observed_runs import ObservedRuns
from happysim.spec.evidence import Seen
from happysim.spec.property import Property
from happysim.worlds.start_crashes import weighted_starts
from happysim.worlds.tables.rows import Move, is_ignored
from happysim.worlds.world import World

_WORD = (1 << 64) - 1
# One in so many states of a run is checked for `converges`, which costs about as many steps.
_CONTINUED_EVERY = 16

# An enabled choice, the slot of its process (or -1), and its move or next fault state.
Enabled = tuple[Choice, int, Move | int]

# For each property that a run violated or reached: the initial state's name, and the schedule.
Schedules = dict[Property, tuple[str, tuple[Choice, ...]]]


class Picker:
    """Picks the choices of one run.

    It may set `has_ended` with a pick. The faults of a run for a liveness property then stop after
    that step. Other runs go on.
    """

    has_ended = False
    # Set with a pick after which a run for safety properties is not worth going on.
    is_over = False

    def pick(self, enabled: Sequence[Enabled]) -> int:
        """Return the index of the next choice in `enabled`."""
        raise NotImplementedError

    def took(self, step: Enabled, steps: int) -> None:
        """Notify the picker that the run took `step` as its step number `steps`.

        A picked choice is not taken if it leaves the bounds.
        """


class RandomStrategy(Protocol):
    """The part of a random strategy that its runs need; see `RandomRuns`."""

    @property
    def seed(self) -> int: ...
    @property
    def runs(self) -> int: ...
    @property
    def steps(self) -> int: ...

    def picker(self, random: Random, steps: int) -> Picker: ...
    def walks(self, search: CheckedSearch, schedules: Schedules) -> Walks: ...


class Walks(Protocol):
    """Makes random runs, and counts their states and steps.

    `calls` estimates the handler calls that they would need if nothing were cached: one for each
    local state visited, and one for each message that was deliverable at its first visit.
    """

    @property
    def worlds(self) -> int: ...
    @property
    def steps(self) -> int: ...
    @property
    def depth(self) -> int: ...
    @property
    def calls(self) -> int: ...
    @property
    def stopped(self) -> str | None: ...

    def run(self, number: int, policy: RandomStrategy) -> None:
        """Make run `number` with the picker of `policy`."""


class PlainWalks:
    """Makes random runs in Python, and checks their states. It implements `Walks`.

    A result that depends only on local states and the history is cached.
    """

    def __init__(
        self,
        search: CheckedSearch,
        note: Callable[[int, list[Choice]], None],
        seed: int,
    ) -> None:
        self.checker = search.checker
        self.starts = [self.checker.world_of(each.numbers) for each in search.starts.values()]
        self.start_indexes = weighted_starts(search.starts.values())
        self.max_worlds = search.bounds.max_worlds
        self._within = search.bounds.within
        self.note, self.seed = note, seed
        self.local_states: set[tuple[int, int]] = set()
        self.passed: set[tuple[int, ...]] = set()
        self.worlds = self.steps = self.depth = self.calls = self.start = 0
        self.stopped: str | None = None
        self.schedule: list[Choice] = []
        # The states of the last run, after its initial one.
        self.visited: list[World] = []
        self._observed = ObservedRuns.of(search)
        # It adds the surcharges on handler calls, as for the native runs.
        self._metered = MeteredTables(search.tables, Meter(len(search.tables.names)))

    @property
    def seen(self) -> Seen | None:
        """What happened in the last run, if that is observed."""
        worlds = [self.starts[self.start], *self.visited]
        return self._observed.along(worlds, self.schedule) if self._observed else None

    def conclude(self, bits: int) -> None:
        """Record the schedule of any new finding, and stop if the checker's flags have `DONE`."""
        self.note(self.start, self.schedule)
        if bits & DONE:
            self.stopped = "done"

    def arrive(self, world: World) -> bool:
        """Check the properties in `world`, and count it as visited.

        Return False instead if the state constraint or the limit on states excludes it.
        """
        if self.worlds == self.max_worlds:
            self.stopped = self.stopped or "worlds"
            return False
        tables = world.tables
        local = (*map(tables.state, range(len(world.cells)), world.cells), world.history_number)
        if local in self.passed:
            self.worlds += 1
            return True
        bits = self.checker.world(0, world.numbers)
        if bits & OUTSIDE:
            return False
        self.worlds += 1
        for slot, cell in enumerate(world.cells):
            state, inbox = tables.cells[slot].values[cell]
            if (slot, state) not in self.local_states:
                self.local_states.add((slot, state))
                self.calls += self.calls_at(inbox)
        if bits & LOCAL:
            self.passed.add(local)
        self.conclude(bits)
        return True

    def calls_at(self, inbox: Inbox) -> int:
        """Estimate the handler calls needed to expand a new local state that has this `inbox`."""
        return 1 + len([*self.checker.tables.network.heads(inbox)])

    def run(self, number: int, policy: RandomStrategy) -> None:
        """See `Walks.run`. Each run has its own random stream, so runs are independent.

        In every second run, ignored messages stay in flight. If they could always be consumed, few
        would remain until they have an effect.
        """
        with overriding(self.checker, "continues_each_state", False):
            self._walk(number, policy)
        if self.checker.converging:
            self._check_convergence(number)

    def _check_convergence(self, number: int) -> None:
        """Continue the last state of run `number`, and some others."""
        checker = self.checker
        first = self.starts[self.start]
        if not self.visited and self._within is not None and not self._within(first):
            return
        worlds = [first, *self.visited]
        last = len(self.visited)
        for length in (last, *range(number % _CONTINUED_EVERY, last, _CONTINUED_EVERY)):
            failures = checker.divergences(worlds[length], checker.answers, is_sample=True)
            if checker.add_findings(0, failures) & DONE:
                self.stopped = "done"
            self.note(self.start, self.schedule[:length])

    def _walk(self, number: int, policy: RandomStrategy) -> None:
        random = Random(self.seed, f"run {number}")
        self.start = self.start_indexes[random.below(len(self.start_indexes))]
        picker = policy.picker(random, policy.steps)
        self.schedule, self.visited = [], []
        world = self.starts[self.start]
        if not self.arrive(world):
            return
        for taken in range(policy.steps + 1):
            self.depth = max(self.depth, taken + 1)
            enabled = [
                each for each in world.enabled() if number % 2 == 1 or not is_ignored(each[2])
            ]
            self._metered.count_steps_of(world)
            moving = any(isinstance(move, Move) and not move.cost for _, _, move in enabled)
            if not moving and self.checker.judges_quiescence:
                self.conclude(self.checker.quiescent(0, world.numbers))
            if self.stopped or taken == policy.steps or getattr(picker, "is_over", False):
                return
            after = self.advance(world, enabled, picker)
            if after is None:
                return
            world = after

    def advance(self, world: World, enabled: list[Enabled], picker: Picker) -> World | None:
        """Take a step that `picker` picks from `enabled`, and return the next world.

        If a step leaves the bounds, another is picked. Return None if the step raises, none is
        left, or the search has stopped.
        """
        while enabled and not self.stopped:
            picked = enabled.pop(picker.pick(enabled))
            after = self.take(world, picked, partial(picker.took, picked))
            if after is not None or getattr(picked[2], "raised", None) is not None:
                return after
        return None

    def take(self, world: World, step: Enabled, took: Callable[[int], None]) -> World | None:
        """Return the world after `step`, or None if it raises or leads out of the bounds.

        If it is taken, call `took` with the new length of the run.
        """
        choice, slot, move = step
        self.schedule.append(choice)
        if isinstance(move, Move) and move.raised is not None:
            self.steps += 1
            self.conclude(self.checker.raised(0, slot, move))
            return None
        after = world.take(choice, slot, move)
        if not self.arrive(after):
            self.schedule.pop()
            return None
        self.steps += 1
        self.visited.append(after)
        took(len(self.schedule))
        if self.checker.judges_steps and not is_ignored(move):
            self.conclude(self.checker.step(0, world.numbers, after.numbers))
        return after


def choices_at(world: World, places: Sequence[int]) -> list[Choice]:
    """Return the choices of a run from `world`, given their indexes among the enabled ones."""
    found = []
    for place in places:
        enabled: list[Any] = list(world.enabled())
        choice, slot, move = enabled[place]
        found.append(choice)
        if not isinstance(move, Move) or move.raised is None:
            world = world.take(choice, slot, move)
    return found


def seed_words(seed: int) -> list[int]:
    """Split `seed` into 64-bit words, least significant first, as `Random` does."""
    words, rest = [seed & _WORD], seed >> 64
    while rest not in (0, -1):
        words.append(rest & _WORD)
        rest >>= 64
    return words
