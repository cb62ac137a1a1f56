"""Fair-cycle detection by strongly connected components, on a state graph of integers.

A state is *hot* if the goal does not hold in it. A run *waits* from a hot state that is marked
`ASKED`, for as long as its states stay hot. Each step has a label, and a label is *owed* if
fairness applies to it. A cycle *starves* an owed label if it never takes it although it could in
some state, and the label is strongly fair or is offered in every state of the cycle. A
counterexample waits forever: it ends in a state where nothing is owed, or repeats a cycle that
starves no label. A step that resets timers has a *variant* of its label, and taking it counts as
taking those timers too.

If a tour of a whole strongly connected component starves a label, so does each cycle in it through
a state where that label can be taken. So these states are removed, and the rest is split into
components again.

`graph.rs` in the native library is the same algorithm, and finds the same paths.
"""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial

from happysim.content.strong_components import components

# Marks of a world.
HOT, ASKED = 1, 2
# Flags of a label.
OWED, STRONG, FAULT, PATIENT = 1, 2, 4, 8
# Special targets. A step `BEYOND` the bounds is enabled, so it is owed, but no counterexample takes
# it. A `HELD` step is a patient timer: it is offered, but cannot be taken yet.
BEYOND, HELD = 2**32 - 1, 2**32 - 2

# Each step is a state and the index of the step among those of that state.
Path = list[tuple[int, int]]


class FairnessObligations:
    """Tracks the fairness obligations of a cycle, as its states and steps are added."""

    def __init__(self, flags: Sequence[int]) -> None:
        self.flags = flags
        self.taken: set[int] = set()
        self._possible: set[int] = set()
        self._constant: set[int] | None = None

    def visit(self, steps: Sequence[tuple[int, int]]) -> None:
        """Add a state, given as the target and the label of each of its `steps`."""
        offered = {label for _, label in steps}
        self._constant = offered if self._constant is None else self._constant & offered
        self._possible.update([label for to, label in steps if to != HELD])

    def starved(self) -> set[int]:
        flags, constant = self.flags, self._constant or ()
        owed = (label for label in self._possible - self.taken if flags[label] & OWED)
        return {label for label in owed if flags[label] & STRONG or label in constant}


class Graph:
    """A state graph with fairness labels on its edges, and the search for a fair cycle in it.

    States and labels are numbers. Only the first `expanded` states have their edges yet.
    """

    def __init__(self) -> None:
        self._marks, self._flags = bytearray(), bytearray()
        self._first, self._to, self._labels = array("Q", [0]), array("I"), array("I")
        # For each label: its base (or itself), then the labels of the timers that it resets.
        self._paid: list[tuple[int, ...]] = []
        # The number of steps whose target is a state.
        self.steps = 0

    @property
    def worlds(self) -> int:
        return len(self._marks)

    @property
    def expanded(self) -> int:
        return len(self._first) - 1

    def add_label(self, flags: int) -> int:
        self._paid.append((len(self._flags),))
        self._flags.append(flags)
        return len(self._flags) - 1

    def add_variant(self, base: int, resets: Sequence[int]) -> int:
        """Add and return a fairness label for the steps labelled `base` that also reset timers.

        Taking such a step counts as taking `base` and the timers whose labels are in `resets`.
        """
        variant = self.add_label(self._flags[base])
        self._paid[variant] = base, *resets
        return variant

    def add_world(self, marks: int) -> int:
        self._marks.append(marks)
        return len(self._marks) - 1

    def add_steps(self, steps: Sequence[tuple[int, int]]) -> None:
        """Expand the next state, given the target and the label of each of its `steps`."""
        for to, label in steps:
            self._to.append(to)
            self._labels.append(label)
            self.steps += to < HELD
        self._first.append(len(self._to))

    def count(self, mark: int) -> int:
        """Return how many states have the flag `mark`: `HOT` (goal unmet) or `ASKED` (required)."""
        return sum(bool(marks & mark) for marks in self._marks)

    def path(self, starts: int, world: int) -> tuple[int, Path] | None:
        """Return an initial state and a shortest path from it to the state `world`, or None.

        The states numbered below `starts` are the initial ones.
        """
        found = self._nearest(starts, False, lambda here, _: here == world)
        return None if found is None else found[:2]

    def lasso(self, starts: int, asks_at_start: bool) -> tuple[int, Path, Path] | None:
        """Find a fair run that never reaches the goal, with a shortest stem.

        Return (initial state, stem, cycle), or None. The first `starts` states are initial. The
        cycle is empty if the run can stop. With `asks_at_start`, the goal is also required from the
        initial state and after each fault.
        """
        fair = self._fair_components()
        found = self._nearest(
            starts,
            asks_at_start,
            lambda world, waits: waits and (world in fair or self._is_end(world)),
        )
        if found is None:
            return None
        start, stem, entry = found
        return start, stem, [] if self._is_end(entry) else self._cycle(entry, fair[entry])

    def _of(self, world: int) -> list[tuple[int, int]]:
        if world >= self.expanded:
            return []
        span = slice(self._first[world], self._first[world + 1])
        return list(zip(self._to[span], self._labels[span], strict=True))

    def _offered(self, world: int) -> list[tuple[int, int]]:
        """Return the steps of `world` as (target, fairness label), ignoring any timer resets."""
        return [(to, self._paid[label][0]) for to, label in self._of(world)]

    def _due(self, world: int) -> list[int]:
        steps = self._offered(world)
        return [label for to, label in steps if to != HELD and self._flags[label] & OWED]

    def _is_end(self, world: int) -> bool:
        return world < self.expanded and not self._due(world)

    def _fair_components(self) -> dict[int, set[int]]:
        """Map each state on a fair cycle that never meets the goal to its component."""
        fair: dict[int, set[int]] = {}
        waiting = [[world for world in range(self.expanded) if self._marks[world] & HOT]]
        while waiting:
            for component in self._split(waiting.pop()):
                obligations = FairnessObligations(self._flags)
                for world in component:
                    obligations.visit(self._offered(world))
                    inner = [label for to, label in self._of(world) if to in component]
                    obligations.taken.update(*[self._paid[label] for label in inner])
                if starved := obligations.starved():
                    waiting.append([at for at in component if starved.isdisjoint(self._due(at))])
                else:
                    fair.update(dict.fromkeys(component, component))
        return fair

    def _split(self, worlds: list[int]) -> Iterable[set[int]]:
        """Return the strongly connected components of `worlds` that contain a cycle."""
        places = {world: at for at, world in enumerate(worlds)}
        after = [[places[to] for to, _ in self._of(world) if to in places] for world in worlds]
        numbers = components(after)
        found: dict[int, set[int]] = {}
        for world, number, targets in zip(worlds, numbers, after, strict=True):
            if any(numbers[to] == number for to in targets):
                found.setdefault(number, set()).add(world)
        return found.values()

    def _nearest(
        self, starts: int, asks_at_start: bool, is_goal: Callable[[int, bool], bool]
    ) -> tuple[int, Path, int] | None:
        """Search breadth first for a state for which `is_goal(state, waits)` is true.

        `waits` says whether the run there is waiting for the property's goal; see `lasso` for the
        other arguments. Return the initial state, the path and that state, or None.
        """

        def state(world: int, asked: object) -> tuple[int, bool]:
            marks = self._marks[world]
            return world, bool(marks & HOT and (asked or marks & ASKED))

        queue = deque(state(world, asks_at_start) for world in range(starts))
        before: dict[tuple[int, bool], tuple[tuple[int, bool], int] | None] = dict.fromkeys(queue)
        while queue:
            world, waits = here = queue.popleft()
            if is_goal(world, waits):
                path = []
                while (step := before[here]) is not None:
                    here, place = step
                    path.append((here[0], place))
                return here[0], path[::-1], world
            for place, (to, label) in enumerate(self._of(world)):
                if to < HELD:
                    after = state(to, waits or (asks_at_start and self._flags[label] & FAULT))
                    if after not in before:
                        before[after] = here, place
                        queue.append(after)
        return None

    def _cycle(self, entry: int, component: set[int]) -> Path:
        """Return a fair cycle through the state `entry`, within its strongly connected `component`.

        Go to the nearest step that fairness still requires until none is left, then return to
        `entry`.
        """
        path, here, obligations = Path(), entry, FairnessObligations(self._flags)
        obligations.visit(self._offered(entry))
        while (starved := obligations.starved()) or here != entry:
            is_wanted = partial(self._pays, starved) if starved else lambda to, _: to == entry
            for world, place in self._way(here, component, is_wanted):
                here, label = self._of(world)[place]
                obligations.taken.update(self._paid[label])
                obligations.visit(self._offered(here))
                path.append((world, place))
        return path

    def _pays(self, starved: Collection[int], to: int, label: int) -> bool:
        offered = {each for _, each in self._offered(to)}
        weak = (each for each in starved if not self._flags[each] & STRONG)
        return any(each in starved for each in self._paid[label]) or not offered.issuperset(weak)

    def _way(self, start: int, component: set[int], is_wanted: Callable[[int, int], bool]) -> Path:
        """Return a shortest path from `start` within `component` that ends in a wanted step."""
        before, queue = {start: (start, 0)}, deque([start])
        while True:
            here = queue.popleft()
            for place, (to, label) in enumerate(self._of(here)):
                if to not in component:
                    continue
                if is_wanted(to, label):
                    path = [(here, place)]
                    while path[-1][0] != start:
                        path.append(before[path[-1][0]])
                    return path[::-1]
                if to not in before:
                    before[to] = here, place
                    queue.append(to)
