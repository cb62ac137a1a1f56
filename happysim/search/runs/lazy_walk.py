"""Random runs that compute only the step they take, for programs and external nodes.

`PlainWalks` computes every enabled step and then picks one. Here the picker sees the events, which
are known without running a handler. Only the picked one is run, and one of its outcomes is drawn.
If it has none, as for a message that is ignored, another is picked. Every step of the world can be
drawn, and no other, but the same seed gives other runs than with `PlainWalks`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from happysim.content.prng import Random
from happysim.model.choice import Choice, Kind
from happysim.model.network import Inbox
from happysim.model.note import Note
from happysim.model.program_node import is_searched_program
from happysim.search.runs.held_in_run import doubts_on_held_tasks
from happysim.search.runs.walk import Enabled, Picker, PlainWalks, RandomStrategy
from happysim.step.local_step import Event
from happysim.worlds.tables.joint_tables import JointTables
from happysim.worlds.tables.rows import CRASH, FREE, NOWHERE, Effect, Move, is_ignored
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# The most attempts to draw a step of programs that stays within the bounds and the fault budget.
_DRAWS_MAX = 8
# Each run of programs draws the probability of a fault from 1/2, 1/4, ..., 1 / 2 ** this.
_FAULT_RARITIES = 5
# An ignored message stays in flight. It is retried in one step out of this many, and if nothing
# else can happen, because each attempt in a new local state costs a handler call.
_RETRY_RARITY = 16


class _LazyMove(Move):
    """A placeholder for a step whose handler has not run yet. `compute` runs it.

    Only its sender and whether it is a fault are known beforehand.
    """

    compute: Callable[[], list[Move]]
    # Whether `compute` returns one random outcome, as it does for programs, instead of all.
    is_drawn = False


class LazyWalks(PlainWalks):
    """Random runs that call only the chosen step's handler, for programs and external nodes."""

    warnings: tuple[Note, ...] = ()

    def run(self, number: int, policy: RandomStrategy) -> None:
        """See `PlainWalks.run`."""
        worlds = [*self._states_of_run(number, policy)]
        self.warnings = tuple(dict.fromkeys((*self.warnings, *doubts_on_held_tasks(worlds))))

    def _states_of_run(self, number: int, policy: RandomStrategy) -> Iterator[World]:
        """Make the run `number` of `policy`, and yield its states."""
        self._random = Random(self.seed, f"run {number}")
        self.start = self.start_indexes[self._random.below(len(self.start_indexes))]
        picker = policy.picker(self._random, policy.steps)
        self._fault_rarity = 2 << self._random.below(_FAULT_RARITIES)
        self._uses_up, self.schedule, self.visited = number % 2 == 1, [], []
        self._ignored: set[Choice] = set()
        world: World | None = self.starts[self.start]
        if world is None or not self.arrive(world):
            return
        for taken in range(policy.steps + 1):
            yield world
            self.depth = max(self.depth, taken + 1)
            steps = self._steps(world, picker)
            step = next(steps, None) if taken < policy.steps else None
            is_moving = step is not None and _is_free(step[1][2])
            if self.checker.judges_quiescence and not is_moving and _is_quiescent(world):
                self.conclude(self.checker.quiescent(0, world.numbers))
            after = None
            while step is not None and after is None and not self.stopped:
                picked, taking = step
                after = self.take(world, taking, partial(picker.took, picked))
                if getattr(taking[2], "raised", None) is not None:
                    return
                step = None if after is not None else next(steps, None)
            if (world := after) is None:
                return

    def _steps(self, world: World, picker: Picker) -> Iterator[tuple[Enabled, Enabled]]:
        """Yield (event, outcome) for the enabled events of `world`, in the order `picker` picks.

        A handler runs only once the iteration gets to its event.
        """
        first: list[Enabled] = []
        last: list[Enabled] = []
        for each in events_in(world):
            if self._uses_up or not is_ignored(each[2]):
                waits = each[0] in self._ignored and self._random.below(_RETRY_RARITY)
                (last if waits else first).append(each)
        for some in first, last:
            while some:
                picked = some.pop(picker.pick(some))
                yield from ((picked, each) for each in self._taking(world, picked))

    def _taking(self, world: World, event: Enabled) -> Iterator[Enabled]:
        """Run the handler of `event` if necessary, and yield its outcomes that `world` allows."""
        choice, slot, lazy = event
        if type(lazy) is not _LazyMove:
            yield event
            return
        for move in self._outcomes(world.tables, lazy):
            is_wanted = self._uses_up or not move.is_ignored
            if is_wanted and world.tables.can_take(world.ledger, move, slot):
                yield move.choice, slot, move
        if choice.kind is Kind.DELIVER:
            self._ignored.add(choice)

    def _outcomes(self, tables: Tables, lazy: _LazyMove) -> Iterator[Move]:
        """Run the step `lazy`, and yield its outcomes in random order."""
        for _ in range(_DRAWS_MAX if lazy.is_drawn else 1):
            if lazy.is_drawn and tables.programs is not None:
                with tables.programs.drawing(self._random.below, self._fault_rarity):
                    moves = lazy.compute()
            else:
                moves = lazy.compute()
            while moves:
                yield moves.pop(self._random.below(len(moves)))

    def calls_at(self, inbox: Inbox) -> int:
        return 1


def moves_of(event: Enabled) -> list[Move]:
    """Return the outcomes of `event`, an item of `events_in`. Run its handler if necessary."""
    move = event[2]
    assert isinstance(move, Move)
    return move.compute() if type(move) is _LazyMove else [move]


def _is_free(move: Move | int) -> bool:
    return isinstance(move, Move) and not move.cost


def _is_quiescent(world: World) -> bool:
    """Return whether only faults are enabled. Stop at the first step that shows otherwise."""
    free = (each for each in events_in(world) if _is_free(each[2]))
    return not any(_is_free(move) for each in free for move in moves_of(each))


def events_in(world: World) -> Iterator[Enabled]:
    """Like `World.enabled`, but yield placeholders for the steps of programs and external nodes."""
    tables = world.tables
    for slot, cell in enumerate(world.cells):
        if slot in tables.costly_slots:
            moves = [*_lazy_moves(tables, slot, *tables.cells[slot].values[cell])]
        else:
            moves = [each for some in tables.moves(slot, cell) for each in some]
        for move in moves:
            # The cost of a program's fault is only known afterwards.
            is_open = slot in tables.joint and type(move) is _LazyMove and move.source == NOWHERE
            if is_open or tables.can_take(world.ledger, move, slot):
                yield move.choice, slot, move
    for fault_state, choice in tables.fault_budgets.network_faults(world.ledger):
        yield choice, -1, fault_state


def _lazy_moves(tables: Tables, slot: int, state: int, inbox: Inbox) -> Iterator[Move]:
    """Yield the steps of process `slot` in `state`, with a `_LazyMove` for each costly one.

    That placeholder runs its handler only if the step is picked.
    """
    name, value = tables.names[slot], tables.states[slot].values[state]

    def own(choice: Choice, cost: int, effects: Callable[[], list[Effect]]) -> _LazyMove:
        made = _LazyMove(-1, (), 0, cost, NOWHERE, choice)
        made.compute = lambda: [tables.move(slot, inbox, each) for each in effects()]
        made.is_drawn = is_program and choice.kind in (Kind.FIRE, Kind.RESTART)
        return made

    def uncached(event: Event, choice: Choice, cost: int) -> _LazyMove:
        return own(choice, cost, partial(tables.effects_of, slot, state, event, choice, cost))

    is_program = is_searched_program(tables.fixed_kinds[slot])
    if tables.receives(slot, state):
        for number in tables.network.heads(inbox):
            envelope = tables.envelopes.values[number]
            choice = Choice(Kind.DELIVER, name, tables.names[envelope.source], envelope.text)
            made = _LazyMove(-1, (), 0, FREE, envelope.source, choice)
            made.compute = partial(delivery_moves, tables, slot, state, inbox, number)
            yield made
    yield from tables.faults_of(slot, state, inbox, [])
    if isinstance(tables, JointTables) and slot in tables.joint:
        for choice, effects in tables.uncomputed_effects(slot, state):
            yield own(choice, FREE if choice.kind is Kind.FIRE else CRASH, effects)
        return
    for event in tables.events(slot, state):
        what = str(event.what) if event.kind in ("fire", "act") else ""
        choice = Choice(Kind(event.kind), name, "", what)
        if is_program:
            yield uncached(event, choice, FREE)
        else:
            yield own(choice, FREE, partial(tables.event_effects, slot, state, event))
    yield from (tables.move(slot, inbox, each) for each in tables.crash_effects(slot, state))
    for way in tables.other_faults(slot, value):
        yield uncached(*way)


def delivery_moves(tables: Tables, slot: int, state: int, inbox: Inbox, number: int) -> list[Move]:
    """Return the outcomes of delivering the message `number` of `inbox`, even if ignored."""
    source, network = tables.envelopes.values[number].source, tables.network
    effects = tables.delivery_effects(slot, state, number)
    found = [tables.move(slot, network.take(inbox, number, source), e, source) for e in effects]
    ignored = tables.ignored_effects(slot, state, number)
    return found + [
        tables.move(slot, network.drop(inbox, number, source), each, source) for each in ignored
    ]
