"""Dead-message elimination: removes messages that can never have an effect from states.

A message is *dead* in a local state of its receiver if its delivery does nothing there, nor in any
local state that is reachable from there. On an unordered network it stays in flight forever, so
every state exists once with it and once without. `ReducedModel` gives a kernel the tables without
such messages. Two states with the same live messages take the same steps to states with the same
live messages, so no property of only local states and the history can distinguish them. Source:
Bozga, Fernandez and Ghirvu, "State space reduction based on live variables analysis", Science of
Computer Programming 47, 2003, which finds dead values in queues by static analysis.

Why it is sound. Let w be a state of the protocol, and q a state of the reduced search with the same
local states, history, crashed nodes and partition, and at least w's remaining drops and duplicates.
Every message that is in flight in w but not in q is dead, and delivering it is not a step. Any
other step in w depends on a local state and a message that both have, so q has the same step: it
leads to the same local state and sends the same messages, and dead messages stay dead. Dropping or
duplicating a dead message leads to a state that still corresponds to q. Conversely, q is a state
of the protocol in which the omitted messages are delayed forever. So both searches reach the same
local states and histories in the same number of steps, and agree on which states are quiescent.

This does not cover ordered networks, properties and constraints that read messages in flight or
the remaining fault budget, or step properties if messages may be dropped or duplicated. These are
rejected.

We use no static analysis. A message that does nothing in the current local state is assumed to be
dead. The search records each local step that it sees. At its end, `learn` follows those steps for
each omitted message. If one would have had an effect, the search is repeated with that knowledge,
until no assumption is refuted. On an unordered or duplicating network, an omitted message is just a
delayed one, so every state that any of these searches visits is real.

Other reductions were tried on top of this one, on 15 models of the protocols:

- Subsumption (skipping a state if another has the same local states and more messages in flight)
  does not preserve quiescent states. The search in `state_sets/`, which needs none, uses it.
- Persistent sets (Godefroid 1996) do not pay: 1.0 to 1.4 times fewer states, and finding the sets
  takes longer than the search. Timers may fire at any moment, and any node may then send to any.
- Omitting messages that lead only to dead ones does not pay either: 1.0 to 3.1 times fewer states,
  but that condition depends on several processes, so it must be tested in each state.
- Sleep sets save steps, not states; `kernel/native/src/sleep_sets.rs` has them, for other searches.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from happysim.errors import HappysimError, ScenarioError
from happysim.kernel.contract import Numbers
from happysim.model.network import Inbox
from happysim.sandbox.watchdog import AbandonedCall, abandoning_calls
from happysim.search.exhaustive.message_liveness import MessageLiveness
from happysim.search.unreachable_states import CALL_SECONDS_MAX, raise_unless_of_user_code
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.scenario import Scenario
from happysim.worlds.tables.kernel_view import KernelView
from happysim.worlds.tables.rows import NOWHERE, Cell, Effect, Move
from happysim.worlds.tables.tables import Tables

# A local state of one process, and a message to it.
_Pair = tuple[int, int]


def objection_to_reducing(
    scenario: Scenario, properties: Sequence[Property]
) -> HappysimError | None:
    """Return an error that says why dropping dead messages is unsound for `properties`, or None.

    Whether they read messages in flight shows only during the search.
    """
    tables = scenario.tables
    if tables.network.kind == "ordered":
        return ScenarioError(
            f"{scenario}: reduce=True removes messages that have no effect, but on an "
            "ordered network such a message blocks later ones; search without reduce, or "
            "write network=unordered()"
        )
    lossy = tables.faults.drops or tables.faults.duplicates
    for prop in properties:
        if prop.sort is Sort.STEP_ALWAYS and lossy:
            return PropertyError(
                f"{prop.name} checks every step, and with reduce=True the steps that drop or "
                "duplicate a dead message are left out; search without reduce, or declare "
                "neither drops nor duplicates"
            )
    return None


class ReducedModel:
    """A kernel's `Model` whose states omit *dead* messages, which can never have an effect."""

    def __init__(self, tables: Tables) -> None:
        self.tables = tables
        if tables.hidden_state is not None:
            tables.hidden_state.save()
        self.searches = 0
        self._dead = [_DeadMessages(tables, slot) for slot in range(len(tables.processes))]
        # The methods of `Model` that the reduction does not change.
        self.state, self.pay, self.record = tables.state, tables.pay, tables.record
        self.ledger_moves, self.blocked = tables.ledger_moves, tables.blocked
        self.symmetry = None

    @property
    def calls(self) -> int:
        """An estimate of the distinct handler calls of all passes, the same on every kernel."""
        return sum(dead.liveness.states + dead.liveness.questions for dead in self._dead)

    def calls_to_learn(self) -> int:
        """Return how many handler calls `learn` would make now."""
        masks = (mask for dead in self._dead for mask in dead.liveness.open_questions().values())
        return sum(mask.bit_count() for mask in masks)

    def begin(self) -> None:
        """Start a pass of the search. Until it ends, the set of omitted messages is fixed."""
        self.searches += 1
        for dead in self._dead:
            dead.known.clear()
            dead.liveness.begin()

    def learn(self) -> bool:
        """End a pass of the search. Return whether no omitted message could have had an effect.

        Any that could is kept in the next pass.
        """
        settled = [dead.liveness.learn() for dead in self._dead]
        for dead in self._dead:
            dead.liveness.publish()
        return all(settled)

    def numbers(self, numbers: Numbers) -> Numbers:
        """Return the world `numbers` without the messages assumed never to have an effect."""
        cells, rest = numbers[:-2], numbers[-2:]
        return (*(self._reduced(slot, cell) for slot, cell in enumerate(cells)), *rest)

    def _reduced(self, slot: int, number: int) -> int:
        cell: Cell = self.tables.cells[slot].values[number]
        inbox = self._inbox(slot, *cell)
        if inbox == cell.inbox:
            return number
        return self.tables.cells[slot].number(Cell(cell.state, inbox))

    def _inbox(self, slot: int, state: int, inbox: Inbox) -> Inbox:
        network, forgets = self.tables.network, self._dead[slot].forgets
        for envelope, copies in network.waiting(inbox):
            for _ in range(copies if forgets(state, envelope) else 0):
                inbox = network.drop(inbox, envelope, NOWHERE)
        return inbox

    # -- for a kernel that asks for cells --------------------------------------------------------

    def moves(self, slot: int, cell: int) -> tuple[Sequence[Move], Sequence[Move]]:
        """See `Model.moves`."""
        free, faults = self.tables.moves(slot, cell)
        state, dead = self.tables.state(slot, cell), self._dead[slot]
        leading = [move.cell for move in (*free, *faults) if move.cell >= 0]
        dead.note(state, (self.tables.state(slot, after) for after in leading))
        reduced = [self._reduced_move(slot, move) for move in free]
        return reduced, [self._reduced_move(slot, move) for move in faults]

    def _reduced_move(self, slot: int, move: Move) -> Move:
        return move if move.cell < 0 else move._replace(cell=self._reduced(slot, move.cell))

    def put(self, slot: int, cell: int, batch: int) -> int:
        """See `Model.put`."""
        return self._reduced(slot, self.tables.put(slot, cell, batch))

    # -- for a kernel that manages inboxes and cells itself --------------------------------------

    @property
    def kernel_view(self) -> ReducedView:
        """This model's transitions by local state, for a kernel that manages inboxes itself."""
        return ReducedView(self.tables, self._dead)


class ReducedView(KernelView):
    """Records the local transitions that a kernel asks for, and says which messages to omit."""

    forgetful = True

    def __init__(self, tables: Tables, dead: Sequence[_DeadMessages]) -> None:
        super().__init__(tables)
        self.dead = dead

    def forgets(self, slot: int, state: int, envelope: int) -> bool:
        """See `contract.KernelView.forgets`."""
        return self.dead[slot].forgets(state, envelope)

    def receives(self, slot: int, state: int) -> bool:
        """See `contract.KernelView.receives`. It is called for each expanded local state."""
        self.dead[slot].note(state)
        return super().receives(slot, state)

    def delivery(self, slot: int, state: int, envelope: int) -> list[Effect]:
        """See `contract.KernelView.delivery`."""
        effects = super().delivery(slot, state, envelope)
        self.dead[slot].note(state, (each.state for each in effects))
        return effects

    def own(self, slot: int, state: int) -> tuple[list[Effect], list[Effect], tuple[bool, ...]]:
        """See `contract.KernelView.own`."""
        free, faults, cuts = super().own(slot, state)
        self.dead[slot].note(state, (each.state for each in (*free, *faults)))
        return free, faults, cuts


class _DeadMessages:
    """Which messages are assumed dead in each local state of one process of `tables`."""

    def __init__(self, tables: Tables, slot: int) -> None:
        self.tables, self.slot = tables, slot
        self.liveness = MessageLiveness(self._has_effect)
        # The answers of `forgets` in the current pass.
        self.known: dict[_Pair, bool] = {}

    def note(self, state: int, after: Iterable[int] = ()) -> None:
        """Record that the local `state` is expanded. In `after`, -1 means that a handler raised."""
        self.liveness.note(state, (each for each in after if each not in (-1, state)))

    def forgets(self, state: int, envelope: int) -> bool:
        """Return whether message number `envelope` is assumed to have no effect from `state` on.

        The answer is fixed during one pass of the search.
        """
        known = self.known.get((state, envelope))
        if known is None:
            known = self.known[state, envelope] = not self.liveness.is_live(state, envelope)
            if known:
                self.liveness.drop(state, envelope)
        return known

    def _has_effect(self, state: int, envelope: int) -> bool:
        tables, slot = self.tables, self.slot
        try:
            with abandoning_calls(CALL_SECONDS_MAX):
                is_up = tables.receives(slot, state)
                return is_up and bool(tables.delivery_effects(slot, state, envelope))
        except AbandonedCall:
            return True
        except BaseException as error:
            raise_unless_of_user_code(error)
            # This pair may be unreachable. If it is reachable, the search reports the error.
            return True
