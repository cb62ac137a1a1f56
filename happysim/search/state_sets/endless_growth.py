"""Guesses whether a scenario has infinitely many local states, by one greedy run.

Each process in turn takes a step that makes one of its fields larger than ever, or else the step to
its least visited local state. The scenario seems infinite if new states keep turning up. The
breadth-first search, the prover and the advice on a sample all use this one answer.

Before the breadth-first search is given up for such a field, a *long run* confirms the answer. It
goes far beyond the other, so it sees the end of a counter with a high limit. If the field still
grows, the search stops once a proof would take much memory. So a search with small levels goes on.
A search of many levels first gets an eighth of the budget, because it finds bugs at high counts,
which runs miss.
"""

from __future__ import annotations

import sys
from collections import Counter, defaultdict, deque
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from happysim.kernel.state_sets.contract import NONE
from happysim.model.faults import unlimited
from happysim.search.checked_search import CheckedSearch
from happysim.search.property_checker import bound
from happysim.search.runs.work import SECOND
from happysim.search.state_sets.declined import Declined
from happysim.search.state_sets.fair_run import FairRun
from happysim.search.state_sets.local_graph import LocalGraph, Transition
from happysim.search.state_sets.modes import declining_hangs
from happysim.search.state_sets.region import Region
from happysim.search.state_sets.sizes import RISES_MIN, Quantity, Sizes, is_of_calls
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.worlds.world import World

# The rounds of a run that seems endless, and those without a new state after which a run has ended.
_ROUNDS, _IDLE_ROUNDS = 400, 32
# It also seems endless after this much work, because steps may get costlier as fields grow.
_WORK_MAX = SECOND // 4
# The number of messages, the latest ones, that a process keeps.
_MESSAGES = 8


class RunGrowth(NamedTuple):
    """How the fields have grown in a greedy run.

    Attributes:
        longest: The most steps in which one field has grown.
        goes_on: False if the run has ended, and True if a field still grew in its second half.
            None if it showed neither, or could not be made.
        largest: The largest size of a field.
        local_states: The number of local states that it has visited.
        only_counts: Whether some integer keeps growing, and no container. Calls are left out.
    """

    longest: int = 0
    goes_on: bool | None = None
    largest: int = 0
    local_states: int = 0
    only_counts: bool = False

    @property
    def may_be_finite(self) -> bool:
        """Whether the run has run out of new local states."""
        return self.goes_on is False


class GreedyRun:
    """A run from `start` inside `region`. If `only` is given, no other quantity counts.

    If `long_work` is given, it is a long run, which only that much work limits. It also answers
    each message only once, so that on an unordered network it is a real run.

    It takes no step that makes a quantity exceed its size in `limits`.

    Attributes:
        sizes: What it has measured.
        record_sizes: The sizes with which each quantity has set a record in some process.
    """

    def __init__(
        self,
        region: Region,
        start: World,
        only: Quantity | None = None,
        long_work: int | None = None,
        limits: Mapping[Quantity, int] | None = None,
    ) -> None:
        self._only = only
        self._limits = limits or {}
        self._is_long = long_work is not None
        self._work_max = max(_WORK_MAX, long_work or 0)
        self._region = region
        self._graph = region.graph
        faults = self._graph.tables.faults
        self._takes_faults = faults.crashes == faults.restarts == unlimited
        self.sizes = Sizes(self._graph)
        self.record_sizes: defaultdict[Quantity, set[int]] = defaultdict(set)
        self._states = list(self._graph.states_of(start))
        self._seen = Counter(enumerate(self._states))
        self._inboxes = [deque[int](maxlen=_MESSAGES) for _ in self._states]
        # The largest size so far, by process and quantity.
        self._records: dict[tuple[int, Quantity], int] = {}
        self._rises: Counter[tuple[int, Quantity]] = Counter()
        self._seen_at_last_rise: dict[Quantity, int] = {}
        self._post(self._graph.messages_in(start))

    def _seems_endless(self) -> bool:
        """Make the run, and return whether it still reaches new local states after many rounds."""
        idle_rounds = 0
        work_max = self._graph.work + self._work_max
        for _ in range(sys.maxsize if self._is_long else _ROUNDS):
            if self._graph.work > work_max:
                break
            seen_before = len(self._seen)
            for slot in range(len(self._states)):
                self._take_turn(slot)
            idle_rounds = 0 if len(self._seen) > seen_before else idle_rounds + 1
            if idle_rounds == _IDLE_ROUNDS:
                return False
        return True

    def growth(self) -> RunGrowth:
        """Make the run, and return how its fields have grown."""
        goes_on = None
        if not self._seems_endless():
            goes_on = False
        elif self._late_risers():
            goes_on = True
        longest = max(self._rises.values(), default=0)
        largest = max(self._records.values(), default=0)
        growing = [quantity for quantity in self.growing() if not is_of_calls(quantity)]
        only_counts = bool(goes_on and growing) and not any(each.is_length for each in growing)
        return RunGrowth(longest, goes_on, largest, len(self._seen), only_counts)

    @property
    def visited(self) -> list[tuple[int, int]]:
        """The process and the number of each local state so far, in the order of first visits."""
        return [*self._seen]

    def growing(self) -> list[Quantity]:
        """Return the quantities that have grown often, and still in the second half of the run."""
        often = {quantity for (_, quantity), rises in self._rises.items() if rises >= RISES_MIN}
        return [quantity for quantity in self._late_risers() if quantity in often]

    def _late_risers(self) -> list[Quantity]:
        last_rises = self._seen_at_last_rise.items()
        return [quantity for quantity, seen in last_rises if 2 * seen > len(self._seen)]

    def _exceeds_limits(self, slot: int, state: int) -> bool:
        if not self._limits:
            return False
        sizes = self.sizes.of(slot, state)
        return any(size > self._limits.get(quantity, size) for quantity, size in sizes)

    def _take_turn(self, slot: int) -> None:
        state, sideways = self._states[slot], []
        for message in (NONE, *self._inboxes[slot]):
            for step in self._graph.transitions(slot, state, message):
                if step.is_fault and not self._takes_faults:
                    continue
                if step.after == NONE or self._region.exit_of(slot, step.after):
                    continue
                if self._exceeds_limits(slot, step.after):
                    continue
                if step.after == state:
                    if self._is_long and message != NONE and step.sends:
                        sideways.append((message, step))
                    else:
                        self._post(step.sends)
                elif self._new_records(slot, step.after):
                    self._take(slot, message, step)
                    return
                else:
                    sideways.append((message, step))
        if sideways:
            message, step = min(sideways, key=lambda option: self._seen[slot, option[1].after])
            self._take(slot, message, step)

    def _new_records(self, slot: int, state: int) -> dict[tuple[int, Quantity], int]:
        sizes = {
            (slot, quantity): size
            for quantity, size in self.sizes.of(slot, state)
            if self._only in (None, quantity)
        }
        return {key: size for key, size in sizes.items() if size > self._records.get(key, 0)}

    def _take(self, slot: int, message: int, step: Transition) -> None:
        if message in self._inboxes[slot]:
            self._inboxes[slot].remove(message)
        records = self._new_records(slot, step.after)
        self._records |= records
        self._rises.update(records.keys())
        self._states[slot] = step.after
        self._seen[slot, step.after] += 1
        for (_, quantity), size in records.items():
            self._seen_at_last_rise[quantity] = len(self._seen)
            self.record_sizes[quantity].add(size)
        self._post(step.sends)

    def _post(self, messages: Iterable[int]) -> None:
        for message in messages:
            inbox = self._inboxes[self._graph.target(message)]
            if message not in inbox:
                inbox.appendleft(message)


def growth_of(
    search: CheckedSearch, only: Quantity | None = None, long_work: int | None = None
) -> RunGrowth:
    """Return how the fields grow, or `only` one quantity, in a run of `search` that heads for that.

    It is a guess, for which any network is taken to be unordered. See `GreedyRun` for `long_work`.
    """
    try:
        with declining_hangs():
            return GreedyRun(*region_and_start(search), only, long_work).growth()
    except Declined:
        return RunGrowth()


def keeps_growing_above(size: int, quantity: Quantity, search: CheckedSearch) -> bool:
    """Return whether a greedy or a fair run of `search` takes `quantity` above `size`, and on."""
    greedy = growth_of(search, quantity)
    if greedy.goes_on and greedy.largest > size:
        return True
    try:
        with declining_hangs():
            run = FairRun(*region_and_start(search), lambda other: other == quantity)
            return run.growing().get(quantity, 0) > size
    except Declined:
        return False


def region_and_start(search: CheckedSearch) -> tuple[Region, World]:
    """Return the region and the initial state for greedy runs of `search`. Raises `Declined`."""
    tables = search.tables
    if tables.has_programs or tables.externals or search.bounds.coverage:
        raise Declined("a greedy run needs plain nodes, and no coverage")
    # Its steps may be impossible, so they must not count as coverage.
    search = CheckedSearch(search.scenario.with_new_tables(), [], search.bounds)
    start = next(iter(search.starts.values()))
    within = search.bounds.within
    constraint = within and MemoizedProperty("within", bound(within))
    return Region(LocalGraph(search, [start]), constraint, None), start
