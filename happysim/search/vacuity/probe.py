"""A few random runs of nodes that only collect `Facts`, to compare a bound with.

A search's cached steps are no evidence, because reductions and the prover also call handlers in
unreachable states. These runs have their own cache and seed, so they change no other search. They
check no property, and call only the handler of the step that they take.

Messages mostly arrive before timers fire, so that a protocol makes progress. One process at a time
is paused, so that another takes over from a leader or a holder.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple, TypeVar

from happysim.content.prng import Random
from happysim.errors import HappysimError
from happysim.model.choice import BUDGET_OF, Choice
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.sandbox.watchdog import AbandonedCall, abandoning_calls
from happysim.search.property_checker import bound
from happysim.search.runs import work as prices
from happysim.search.runs.lazy_walk import delivery_moves
from happysim.search.vacuity.facts import handler_of
from happysim.search.vacuity.witnesses import companion_of
from happysim.spec.constraint import Predicate
from happysim.spec.evidence_rule import Facts, Handler
from happysim.spec.property import Property, Sort
from happysim.spec.property_marks import PARTS
from happysim.spec.scenario import Scenario
from happysim.spec.witness import CONTEST, Contest, Witness, is_companion
from happysim.worlds.tables.rows import NOWHERE, Move
from happysim.worlds.world import World

_T = TypeVar("_T")

# The lengths of the runs. The long ones are for timeouts that are counted in ticks.
_LENGTHS = (40, 40, 80, 40, 160, 40, 80, 400)
# Runs may end early. Further ones are then made, up to so many in all.
_RUNS_MAX = 32
# So often in a run, another process is paused, or none.
_PHASES = 5
# One step in so many fires a timer or takes an action although a message could arrive.
_HASTE_RARITIES = (2, 8, 16)
# A run tries to inject about so many faults.
_FAULTS_PER_RUN = 2
# Beyond a bound, a call of the user's code may hang. It gets so many seconds.
_CALL_SECONDS = 2.0


class _Step(NamedTuple):
    """The arguments of `World.take`, and the message that is delivered, if any."""

    choice: Choice
    slot: int
    move: Move | int
    envelope: int = NOWHERE


class Probe:
    """Makes the runs in `scenario`, which has only nodes and scripts, inside `constraint`.

    It looks for the companions among `properties`, and for the contests of the others.

    Attributes:
        runs_to: For each handler and companion that was reached, the states of a run up to there.
        contested: A new companion for each `Contest` that has had a second winner.
        runs: The number of runs.
        whole_runs: The states of each run.
        error: The first error or hang of the user's code that has ended a run, or None.
    """

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        constraint: Predicate | None,
        seed: int = 0,
    ) -> None:
        self.runs_to: dict[Handler | Property, tuple[World, ...]] = {}
        self.contested: list[Property] = []
        self.runs = 0
        self.whole_runs: list[list[World]] = []
        self.error: Exception | None = None
        self._scenario = scenario.with_new_tables()
        self._tables = self._scenario.tables
        self._exclusion = constraint and bound(constraint)
        self._is_kept: Callable[[World], bool] = lambda _: True
        self._companions = [p for p in properties if is_companion(p) and p.sort is Sort.REACHABLE]
        self._winners = [
            _Winners(prop, contest)
            for prop in properties
            for part in PARTS.of(prop.function) or (prop,)
            if (contest := CONTEST.of(part.function))
        ]
        self._faults: set[str] = set()
        self._steps = 0
        self._random = Random(seed, "probe")
        # The messages that were delivered in this run, and that the network has kept.
        self._stale: set[int] = set()
        # How often each process has sent since the last change of the paused one.
        self._sends: Counter[int] = Counter()

    @property
    def facts(self) -> Facts:
        """What the runs have reached. A delivery counts only if it had an effect."""
        return Facts(
            handlers=frozenset(fact for fact in self.runs_to if isinstance(fact, Handler)),
            faults=frozenset(self._faults),
            witnesses=frozenset(fact for fact in self.runs_to if isinstance(fact, Property)),
        )

    @property
    def work(self) -> int:
        """The work of the runs; see `runs/work.py`."""
        return prices.PROBE_STEP * self._steps

    def keep_only(self, is_kept: Callable[[World], bool]) -> None:
        """Take no step to a state that fails `is_kept`, which is not the user's code."""
        self._is_kept = is_kept

    def run(self, is_enough: Callable[[Facts], bool] = lambda _: False) -> Facts:
        """Make the runs, or as many as it takes until `is_enough` of the facts. Return those."""
        try:
            with abandoning_calls(_CALL_SECONDS):
                while self._has_runs_left() and not is_enough(self.facts):
                    try:
                        self._make_run()
                    except HappysimError as error:
                        self.error = self.error or error
        except AbandonedCall as call:
            self.error = call
        return self.facts

    def _has_runs_left(self) -> bool:
        return self.runs < _RUNS_MAX and self._steps < sum(_LENGTHS)

    def _make_run(self) -> None:
        length = _LENGTHS[self.runs % len(_LENGTHS)]
        self.runs += 1
        self._stale.clear()
        self._sends.clear()
        starts = self._shuffled([*self._scenario.worlds.values()])
        start = next(filter(self._is_inside, starts), None)
        if start is None:
            return
        run = [start]
        self.whole_runs.append(run)
        self._look(run)
        for _ in range(_PHASES):
            paused = self._random.below(len(start.cells) + 1)
            if self._sends and self._random.below(2):
                paused = max(self._sends, key=self._sends.__getitem__)  # It is likely to lead.
            self._sends.clear()
            haste_rarity = self._random.choice(_HASTE_RARITIES)
            for _ in range(length // _PHASES):
                wants_fault = self._random.below(length) < _FAULTS_PER_RUN
                is_hasty = not self._random.below(haste_rarity)
                steps = self._steps_in(run[-1], paused, wants_fault, is_hasty)
                if not any(self._take(step, run) for step in steps):
                    return

    def _is_inside(self, world: World) -> bool:
        return self._exclusion is None or self._exclusion(world) is None

    def _take(self, step: _Step, run: list[World]) -> bool:
        """Extend `run` by `step`, and record its facts. Return False if that cannot be taken."""
        choice, slot, move, envelope = step
        before = run[-1]
        if isinstance(move, Move) and move.raised is not None:
            return False
        if isinstance(move, Move) and not self._tables.can_take(before.ledger, move, slot):
            return False
        after = before.take(choice, slot, move)
        if not (self._is_kept(after) and self._is_inside(after)):
            return False
        run.append(after)
        self._steps += 1
        if choice.kind in BUDGET_OF:
            self._faults.add(BUDGET_OF[choice.kind])
        if isinstance(move, Move):
            self._sends[slot] += len(move.sends)
            state = before.state_number(slot)
            has_changed = after.state_number(slot) != state or move.record
            if has_changed or move.sends:
                handler = handler_of(self._tables, slot, state, envelope, choice)
                if handler is not None and handler not in self.runs_to:
                    self.runs_to[handler] = tuple(run)
            if has_changed:
                self._look(run)
        return True

    def _look(self, run: list[World]) -> None:
        """Record the witnesses in the last state of `run`."""
        for companion in self._companions:
            if companion not in self.runs_to and companion.judge(run[-1]) is not None:
                self.runs_to[companion] = tuple(run)
        for winners in [*self._winners]:
            if contested := winners.add(run[-1]):
                self._winners.remove(winners)
                self.contested.append(contested)
                self.runs_to[contested] = tuple(run)

    # -- the steps of a state, in the order in which they are tried ------------------------------

    def _steps_in(
        self, world: World, paused: int, wants_fault: bool, is_hasty: bool
    ) -> Iterator[_Step]:
        everyone = range(len(world.cells))
        running = [slot for slot in everyone if slot != paused]
        if wants_fault:
            yield from self._faults_in(world)
        if is_hasty:
            yield from self._own_steps(world, running)
        for slots in running, everyone:
            yield from self._deliveries(world, slots)
            yield from self._own_steps(world, slots)
            self._stale.clear()
        yield from self._faults_in(world)

    def _deliveries(self, world: World, slots: Sequence[int]) -> Iterator[_Step]:
        tables = self._tables
        for slot in self._shuffled(slots):
            state, inbox = tables.cells[slot].values[world.cells[slot]]
            if not tables.receives(slot, state):
                continue
            fresh = [each for each in tables.network.heads(inbox) if each not in self._stale]
            for envelope in self._shuffled(fresh):
                if tables.network.kind == "duplicating":
                    self._stale.add(envelope)
                for move in self._shuffled(delivery_moves(tables, slot, state, inbox, envelope)):
                    if not move.choice.crashing:
                        yield _Step(move.choice, slot, move, envelope)

    def _own_steps(self, world: World, slots: Sequence[int]) -> Iterator[_Step]:
        tables = self._tables
        for slot in self._shuffled(slots):
            state, inbox = tables.cells[slot].values[world.cells[slot]]
            for event in self._shuffled(tables.events(slot, state)):
                for effect in self._shuffled(tables.event_effects(slot, state, event)):
                    if not effect.choice.crashing:
                        yield _Step(effect.choice, slot, tables.move(slot, inbox, effect))

    def _faults_in(self, world: World) -> Iterator[_Step]:
        tables = self._tables
        of_network = tables.fault_budgets.network_faults(world.ledger)
        steps = [_Step(choice, NOWHERE, ledger) for ledger, choice in of_network]
        for slot, cell in enumerate(world.cells):
            state, inbox = tables.cells[slot].values[cell]
            moves = tables.faults_of(slot, state, inbox, tables.fault_effects(slot, state))
            steps += (_Step(move.choice, slot, move) for move in moves)
        return self._shuffled(steps)

    def _shuffled(self, items: Sequence[_T]) -> Iterator[_T]:
        left = [*items]
        while len(left) > 1:
            yield left.pop(self._random.below(len(left)))
        yield from left


class _Winners:
    """The first winner of each prize of the `contest` of `prop`, over all runs."""

    def __init__(self, prop: Property, contest: Contest) -> None:
        self._prop = prop
        self._contest = contest
        self._first: dict[Any, Any] = {}

    def add(self, world: World) -> Property | None:
        """Record the winners in `world`. If a prize has a second one, return its companion."""
        winners = without_randomness(self._contest.winners)(world)
        if self._contest.is_in_one_run:
            self._first.clear()
        if all(self._first.setdefault(prize, winner) == winner for prize, winner in winners):
            return None
        return companion_of(self._prop, Witness(self._has_rival, self._contest.lack))

    def _has_rival(self, world: World) -> bool:
        winners = self._contest.winners(world)
        if self._contest.is_in_one_run:
            return len(set(winners)) > len(dict(winners))
        return any(self._first.get(prize, winner) != winner for prize, winner in winners)
