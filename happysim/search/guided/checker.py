"""Evaluates properties for a guided search, and learns which parts of a state they read."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any

from happysim.content.freeze import freeze
from happysim.content.overriding import overriding
from happysim.errors import FreezeError
from happysim.kernel.contract import DONE, FOUND, OUTSIDE, Numbers
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.search.convergence.sample import ConvergenceSample
from happysim.search.guided import values
from happysim.search.liveness.monitor_state import MonitorState
from happysim.search.property_checker import Finding, PropertyChecker
from happysim.search.vacuity.reached import Recorder
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.spec.property import Property, PropertyError, Sort
from happysim.worlds.local_world import EmptyCells, LocalWorld, MessagesRead
from happysim.worlds.tables.rows import Effect
from happysim.worlds.world import World

# An addition to the flags of `kernel/contract.py`: a property has read a new part of the state, so
# cached results are invalid.
LEARNED = 16

# The local states, the messages in flight in the order sent, the fault state and the history.
State = tuple[Sequence[int], Sequence[int], int, int]
Novelty = Callable[[World], Any]


class Reads:
    """The parts of a state that properties have read so far, such as fields or the history.

    `fields` has the indexes of the fields read, by process. A node's `pasts` history variables
    count as its first fields. `whole` says by process whether its timers or its whole local state
    were read.
    """

    def __init__(self, slots: int, pasts: int) -> None:
        self.pasts = pasts
        self.fields: list[list[int]] = [[] for _ in range(slots)]
        self.whole = [False] * slots
        self.history = self.fault_state = self.messages = False
        self._keys: set[tuple[Any, ...]] = set()

    def add(self, keys: Sequence[tuple[Any, ...]]) -> int:
        """Record `keys`, which name what a property read. Return `LEARNED` if any is new, or 0."""
        if self._keys.issuperset(keys):
            return 0
        self._keys.update(keys)
        for _, what, *where in keys:
            if what in ("field", "past"):
                index = self.pasts + where[1] if what == "field" else where[1]
                if index not in self.fields[where[0]]:
                    self.fields[where[0]].append(index)
            elif what in ("state", "timers"):
                self.whole[where[0]] = True
            elif what == "all":
                self.whole = [True] * len(self.whole)
            self.history |= what == "history"
            self.fault_state |= what in ("ledger", "all")
            self.messages |= what in ("inbox", "all")
        return LEARNED


class GuidedChecker:
    """Checks the states and steps of guided runs, and returns the flags of `kernel.contract`.

    `property_checker` must not be in use elsewhere. At most one of its properties is a monitor.
    `monitors` has its state in each initial world that is the middle of a run. `recorder` is shown
    each state that is checked.
    """

    def __init__(
        self,
        property_checker: PropertyChecker,
        novelty: Novelty | None,
        monitors: Mapping[Numbers, MonitorState],
        recorder: Recorder | None = None,
    ) -> None:
        self.recorder = recorder
        self.property_checker, self.tables = property_checker, property_checker.tables
        property_checker.world_class, updater = LocalWorld, self.tables.pasts
        self.reads = Reads(len(self.tables.names), len(updater.pasts) if updater else 0)
        self.monitor = next(
            (p for p in property_checker.properties if p.sort is Sort.MONITOR), None
        )
        self._empty_cells = [EmptyCells(each.number) for each in self.tables.cells]
        self._check_world = partial(property_checker.world, 0)
        self._check_step = partial(property_checker.step, 0)
        self._last_reads: list[tuple[tuple[Any, ...], ...]] = []
        self._first_memories = monitors
        self._memories: list[MonitorState] = []
        self._memory_numbers = values.Numbers()
        self._novelty = novelty and MemoizedProperty("novelty", _numbered(novelty))
        self.convergence = ConvergenceSample(property_checker)
        self._last_state: State | None = None
        if property_checker.converging:
            property_checker.continues_each_state = False
            states = [(0, "state", slot) for slot in range(len(self.tables.names))]
            self.reads.add([*states, (0, "inbox", 0)])

    def check_state(self, state: State) -> tuple[int, int]:
        """Check the properties in `state`, and return the checker's flags and a number.

        That numbers the result of the user's `novelty` function, or else the repair that
        `converges` needs. It is 0 if there is neither.
        """
        bits = self._retried(self._check_world, state) | self._note_reads()
        if self.recorder is not None and self.recorder.rivals and not bits & OUTSIDE:
            world = self.property_checker.world_of(self._without_messages(state))
            if self.recorder.finds_rival(world, self.property_checker.findings):
                bits |= FOUND
        novelty = 0
        if self.property_checker.converging and not bits & OUTSIDE:
            self._last_state = state
            if self.convergence.wants_new_state():
                bits |= self.property_checker.add_findings(0, self.last_divergences())
                novelty = self.convergence.novelty
        if self._novelty is None:
            return bits, novelty
        found: list[int] = []
        bits |= self._retried(lambda numbers: self._evaluate_novelty(numbers, found), state)
        return bits, found[0]

    def last_divergences(self) -> dict[Property, str]:
        """Check `converges` in the latest new state, if that is due. Return the failures."""
        state = self._last_state
        self._last_state = None
        if state is None or not self.convergence.wants_last_state():
            return {}
        *cells, fault_state, history = self._with_messages(state)
        if not self.property_checker.keeps_history:
            history = -1
        return self.convergence.failures(World(self.tables, tuple(cells), fault_state, history))

    def check_step(self, before: State, after: State) -> int:
        """Check the step properties from `before` to `after`, and return the checker's flags."""
        return self._retried(self._check_step, before, after) | self._note_reads()

    def check_end(self, state: State) -> int:
        """Check the properties of quiescent states, if only faults are enabled in `state`."""
        numbers, property_checker = self._with_messages(state), self.property_checker
        if any(self.tables.can_move(slot, cell) for slot, cell in enumerate(numbers[:-2])):
            return 0
        with overriding(property_checker, "world_class", World):
            return property_checker.quiescent(0, numbers) | self._note_reads()

    def check_raise(self, slot: int, effect: Effect) -> int:
        """Record that the handler of `slot` raised in `effect`. Return the checker's flags."""
        return self.property_checker.raised(0, slot, effect)

    def watch(self, memory: int, state: State, slot: int) -> tuple[int, int]:
        """Advance the monitor from its state numbered `memory`, after process `slot` has moved.

        `state` is the world after that step. Return the checker's flags and the number of the
        monitor's next state. A `slot` of -1 creates the monitor in the initial `state`.
        """
        prop, names, found = self.monitor, self.tables.names, list[MonitorState]()
        assert prop is not None

        def advance(numbers: Numbers) -> int:
            log: list[tuple[Any, ...]] = []
            world = self.property_checker.world_of(numbers).watched(log)
            before = MonitorState(prop, prop.function()) if slot < 0 else self._memories[memory]
            found.append(before.after(world, names if slot < 0 else [names[slot]]))
            return self.reads.add([(0, *key) for key in log])

        if slot < 0 and self._first_memories:
            bits, after = 0, self._first_memories[self._with_messages(state)]
        else:
            bits, after = self._retried(advance, state), found[0]
        if after.wrong is not None:
            self.property_checker.findings.setdefault(prop, Finding(0, after.wrong))
            bits |= FOUND | DONE
        number = self._memory_numbers[after.content]
        if number == len(self._memories):
            self._memories.append(after)
        return bits, number

    def _evaluate_novelty(self, numbers: Numbers, found: list[int]) -> int:
        assert self._novelty is not None
        number, _, keys = self._novelty(self.property_checker.world_of(numbers))
        found.append(int(number or 0))
        return self.reads.add(keys)

    def _note_reads(self) -> int:
        reads = self.property_checker.last_reads
        # These are often the same objects as last time, so comparing is faster than hashing.
        if reads == self._last_reads:
            return 0
        bits, self._last_reads = 0, [*reads]
        for keys in reads:
            bits |= self.reads.add(keys)
        return bits

    def _retried(self, check: Callable[..., int], *states: State) -> int:
        """Call `check` on `states`, with empty inboxes for speed, and return its flags.

        If a property reads messages, call it again with them, and include them from then on.
        """
        if self.property_checker.world_class is World:
            return check(*map(self._with_messages, states))
        found = len(self.property_checker.findings)
        try:
            return check(*map(self._without_messages, states))
        except MessagesRead:
            # An earlier property may have failed before this one was reached.
            self.property_checker.reopen(dict(list(self.property_checker.findings.items())[:found]))
        self.property_checker.world_class = World
        self.reads.add([(0, "inbox", 0)])
        return LEARNED | check(*map(self._with_messages, states))

    def _without_messages(self, state: State) -> Numbers:
        states, _, fault_state, history = state
        return (*map(dict.__getitem__, self._empty_cells, states), fault_state, history)

    def _with_messages(self, state: State) -> Numbers:
        states, flight, fault_state, history = state
        return *self.tables.cells_of(states, flight), fault_state, history


def _numbered(novelty: Novelty) -> Callable[[World], str]:
    """Wrap the user's `novelty` function to return a number for each distinct result.

    The number is a `str`, so that the function can be cached like a property.
    """
    evaluate, numbers = without_randomness(novelty), values.Numbers()

    def number(world: World) -> str:
        try:
            result = evaluate(world)
        except PropertyError:
            raise
        except (exception_or_panic(), SystemExit) as error:
            raise PropertyError(f"novelty raised {type(error).__name__}: {error}") from error
        try:
            return str(numbers[freeze(result, "the result of novelty")])
        except FreezeError as error:
            raise PropertyError(f"{error}; return a tuple of the values that matter") from None

    return number
