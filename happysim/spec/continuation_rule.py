"""The one rule for *continuations*: the runs that go on from a state in order to judge it.

`converges`, `recovers`, liveness and the explanations of failures all make such runs. Their loops
differ, because they ask different questions. But whether its result passes a state or accuses it,
a continuation

- injects no fault and loses no message, and may end the faults that are in force;
- enters no state that `assuming` rules out. A step to such a state is not enabled;
- counts under a `Timing` only if a run in virtual time does the same (`timed_continuation.py`);
- for `converges`, passes only by steps that may repair (`convergence/repairs.py`).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property

from happysim.model.choice import REPAIRS, Choice, Kind
from happysim.sandbox.panics import exception_or_panic
from happysim.sandbox.rejecting_sandbox import without_randomness
from happysim.sandbox.type_calls import redirect_type_calls
from happysim.spec.constraint import Predicate
from happysim.spec.judging.errors import PropertyError
from happysim.spec.memoization.memoized_property import MemoizedProperty
from happysim.step.local_step import DOWN, FAILING, NodeState
from happysim.worlds.local_world import EmptyCells, LocalWorld, MessagesRead
from happysim.worlds.tables.rows import COSTS, FAIL, RESTART, Move
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World


class ContinuationRule:
    """Says which steps a continuation over `tables` may take, under the user's `assumption`."""

    def __init__(self, tables: Tables, assumption: Predicate | None) -> None:
        self.tables = tables
        self.assumption = assumption
        self._reads_messages = False

    @classmethod
    def of(cls, tables: Tables) -> ContinuationRule:
        """Return the rule of the scenario that has made `tables`."""
        return cls(tables, tables.assumption)

    def over(self, tables: Tables) -> ContinuationRule:
        """Return the same rule for other `tables` of the same processes."""
        return ContinuationRule(tables, self.assumption)

    @property
    def has_timing(self) -> bool:
        """True if time may rule out an order of steps."""
        return self.tables.declared.timing is not None

    def allows(self, world: World) -> bool:
        """Return whether a continuation may enter `world`."""
        return self.assumption is None or self._cached_assumption(world).wrong is None

    def allows_parts(
        self, states: Sequence[int], flight: Iterable[int], fault_state: int, history: int = -1
    ) -> bool:
        """Like `allows`, for the local `states` with the messages `flight`."""
        tables = self.tables
        if not self._reads_messages:
            cells = tuple(map(dict.__getitem__, self._empty_cells, states))
            try:
                return self.allows(LocalWorld(tables, cells, fault_state, history))
            except MessagesRead:
                self._reads_messages = True
        return self.allows(World(tables, tables.cells_of(states, flight), fault_state, history))

    @cached_property
    def _empty_cells(self) -> list[EmptyCells]:
        return [EmptyCells(cells.number) for cells in self.tables.cells]

    @cached_property
    def _cached_assumption(self) -> MemoizedProperty:
        assert self.assumption is not None
        is_possible = checked_predicate("assuming", self.assumption)
        return MemoizedProperty("assuming", lambda world: None if is_possible(world) else "")


def is_fault_free(choice: Choice, move: Move | int) -> bool:
    """Return whether the step `choice` injects no fault. It may end one."""
    # A node that has failed has to crash before it can restart.
    if not choice.is_fault or (isinstance(move, Move) and move.cost == FAIL):
        return True
    # A repair with a text, such as a restart from a backup, is a further fault.
    return choice.kind is Kind.MEND or (
        choice.kind in REPAIRS and not (choice.what or choice.crashing)
    )


def fault_free_steps(world: World) -> Iterator[tuple[Choice, int, Move | int]]:
    """Yield the steps of `world.enabled()` that inject no fault."""
    return (step for step in world.enabled() if is_fault_free(step[0], step[2]))


def ruled_out_text(steps: Iterable[Choice]) -> str:
    """Return a clause that names the first of the `steps` that `assuming` rules out, or ""."""
    return next((f"`assuming` rules out `{step}`" for step in steps), "")


def repairs(world: World) -> list[Choice]:
    """Return the enabled steps of `world` that end a fault without causing another.

    They include the crash of a node that has failed on its full disk, which a restart needs.
    """
    tables, found = world.tables, list[Choice]()
    for slot, states in enumerate(tables.states):
        number = world.state_number(slot)
        state = states.values[number]
        if isinstance(state, NodeState) and (state.full or state.status in (DOWN, FAILING)):
            found += (
                each.choice
                for each in tables.own_effects(slot, number)[1]
                if each.cost in (RESTART, FAIL, COSTS["frees"]) and not each.choice.crashing
                if tables.pay(world.ledger, each.cost) >= 0
            )
    network = tables.fault_budgets.network_faults(world.ledger)
    return found + [choice for _, choice in network if choice.kind in REPAIRS]


def checked_predicate(option: str, function: Predicate) -> Predicate:
    """Wrap the `function` of `option` so that it returns a bool or raises `PropertyError`."""
    redirect_type_calls([function])
    is_inside = without_randomness(function)

    def check(world: World) -> bool:
        try:
            inside = is_inside(world)
        except (exception_or_panic(), SystemExit) as error:
            raise PropertyError(f"{option} raised {type(error).__name__}: {error}") from error
        if not isinstance(inside, bool):
            raise PropertyError(
                f"{option} returned {inside!r:.60}; return True to explore a state, or False"
            )
        return inside

    return check
