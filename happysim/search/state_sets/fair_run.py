"""Finds the fields that grow only if processes work together, as a replicated log does.

A greedy run (`endless_growth.py`) misses those, because a process that can always start another
election never waits for its votes. This run delivers all messages in order, and only then takes a
timer or an action. It injects no fault. Like the greedy run it is a guess, and only words advice.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable

from happysim.content.prng import Random
from happysim.kernel.state_sets.contract import NONE
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.local_graph import Transition
from happysim.search.state_sets.region import Region
from happysim.search.state_sets.sizes import RISES_MIN, Quantity, Sizes
from happysim.worlds.world import World

# The run ends after so many steps, or after so much work.
_STEPS_MAX = 2_000
_WORK_MAX = SECOND // 4
# Timers and actions wait for no more than this many deliveries in a row.
_DELIVERIES_MAX = 64


class FairRun:
    """A run from `start` inside `region`.

    Every other timer or action is one that makes a quantity larger than ever, if there is one that
    `is_wanted`. So a counter with a limit soon reaches it. The others are random.
    """

    def __init__(self, region: Region, start: World, is_wanted: Callable[[Quantity], bool]) -> None:
        self._region = region
        self._graph = region.graph
        self._is_wanted = is_wanted
        self._sizes = Sizes(self._graph)
        self._random = Random(0, "fair run")
        self._states = list(self._graph.states_of(start))
        self._in_flight = deque(self._graph.messages_in(start))
        self._steps = 0
        # By process and quantity: the largest size, the number of rises, and the step of the last.
        self._records: dict[tuple[int, Quantity], int] = {}
        self._rises: Counter[tuple[int, Quantity]] = Counter()
        self._last_rises: dict[tuple[int, Quantity], int] = {}

    def growing(self) -> dict[Quantity, int]:
        """Make the run, and return the largest size of each quantity that keeps growing."""
        work_max = self._graph.work + _WORK_MAX
        prefers_growth = False
        while self._steps < _STEPS_MAX and self._graph.work < work_max:
            self._deliver()
            prefers_growth = not prefers_growth
            if not (self._take_own_step(prefers_growth) or self._in_flight):
                return {}
        largest: dict[Quantity, int] = {}
        for key, size in self._records.items():
            if self._rises[key] >= RISES_MIN and 2 * self._last_rises[key] > self._steps:
                _, quantity = key
                largest[quantity] = max(size, largest.get(quantity, 0))
        return largest

    def _deliver(self) -> None:
        """Deliver messages until there are none, or until they go round in a cycle."""
        seen = set()
        for _ in range(_DELIVERIES_MAX):
            state = tuple(self._states), tuple(self._in_flight)
            if not self._in_flight or state in seen:
                return
            seen.add(state)
            message = self._in_flight.popleft()
            slot = self._graph.target(message)
            if steps := self._steps_of(slot, message):
                self._take(slot, self._random.choice(steps))

    def _take_own_step(self, prefers_growth: bool) -> bool:
        """Take a timer or an action, and return False if there is none."""
        slots = range(len(self._states))
        options = [(slot, step) for slot in slots for step in self._steps_of(slot, NONE)]
        if prefers_growth:
            options = [option for option in options if self._raises_wanted(*option)] or options
        if options:
            self._take(*self._random.choice(options))
        return bool(options)

    def _steps_of(self, slot: int, message: int) -> list[Transition]:
        steps = self._graph.transitions(slot, self._states[slot], message)
        ordinary = (step for step in steps if not step.is_fault and step.after != NONE)
        return [step for step in ordinary if not self._region.exit_of(slot, step.after)]

    def _raises_wanted(self, slot: int, step: Transition) -> bool:
        return any(map(self._is_wanted, self._new_records(slot, step.after)))

    def _new_records(self, slot: int, state: int) -> dict[Quantity, int]:
        sizes = self._sizes.of(slot, state)
        return {key: size for key, size in sizes if size > self._records.get((slot, key), 0)}

    def _take(self, slot: int, step: Transition) -> None:
        self._steps += 1
        self._states[slot] = step.after
        self._in_flight.extend(step.sends)
        for quantity, size in self._new_records(slot, step.after).items():
            self._records[slot, quantity] = size
            self._rises[slot, quantity] += 1
            self._last_rises[slot, quantity] = self._steps
