"""The steps of each process, in numbers that depend only on the search over sets of local states.

The tables' own numbers also depend on the other searches that have used them.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from happysim.kernel.state_sets.contract import NONE
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs import work as prices
from happysim.search.state_sets.field_access import FieldAccess
from happysim.search.state_sets.per_node import is_per_node
from happysim.search.state_sets.repeated_steps import RepeatedSteps
from happysim.search.state_sets.shared_state import SharedStates
from happysim.search.state_sets.weaker_network import steps_of
from happysim.search.unreachable_states import raise_unless_of_user_code
from happysim.spec.constraint import parts_of
from happysim.spec.convergence.agreement import Agreement
from happysim.spec.convergence.repairs import Repairs
from happysim.spec.property import Property
from happysim.step.process import NodeProcess
from happysim.worlds.tables.rows import NOWHERE, PAID, Cell, Effect, Numbering
from happysim.worlds.world import World

# The deliveries to a process are memoized by fields once it has this many local states.
_STATES_FOR_MEMO = 64


class Transition(NamedTuple):
    """A step of one process; see `kernel.state_sets.contract.Step`.

    `effect` is None if the step cannot be computed, because of an error in user code.
    """

    after: int
    sends: tuple[int, ...] = ()
    change: int = NONE
    crashes: int = 0
    effect: Effect | None = None

    @property
    def is_fault(self) -> bool:
        """True if it uses a fault budget."""
        return self.effect is not None and bool(self.effect.cost)


class LocalGraph:
    """The local states, messages and steps of `search`. Its initial states are `starts`.

    Attributes:
        work: The work of computing these, and that which its users have added.
        steps: The number of steps that were computed.
        faults: The names of the budgets that those steps use.
        has_resend: Whether one of them only sends, and so adds copies to the network without end.
        agreements: For each `converges`, the results that its checks within all bounds share.
        has_constraint_per_node: Whether the state constraint `is_per_node`.
    """

    # False if its steps are not those of the user's scenario, so that no run of it can be replayed.
    has_real_runs = True
    # True if one of its local states or messages may stand for real ones with different values.
    merges_values = False

    def __init__(self, search: CheckedSearch, starts: Sequence[World]) -> None:
        self.tables = tables = search.tables
        if tables.hidden_state is not None:
            tables.hidden_state.save()
        self.network = steps_of(tables)
        self.count = len(tables.processes)
        self.shared = SharedStates(tables, starts, search.history)
        self.work = self.steps = 0
        self.faults: set[str] = set()
        self.has_resend = False
        self.agreements: dict[Property, tuple[Repairs, Agreement]] = {}
        constraints = filter(None, parts_of(search.bounds.within))
        self.has_constraint_per_node = all(map(is_per_node, constraints))
        self._call_price = int(prices.SET_CALL_SHARE * prices.budget_of_call(search))
        self._ledger = starts[0].ledger
        self._states = [Numbering(None) for _ in tables.processes]
        self._cells: list[dict[int, int]] = [{} for _ in tables.processes]
        self._messages = Numbering(None)
        self._transitions: dict[tuple[int, int, int], list[Transition]] = {}
        self._accesses: dict[int, FieldAccess | None] = {}
        self._repeated: dict[int, RepeatedSteps] = {}
        # The sends, the change and the crashes of effects, by the parts that decide those.
        self._labels: dict[tuple[Any, ...], tuple[tuple[int, ...], int, int]] = {}
        self.first_states = self.states_of(starts[0])
        self._first_shared = self.shared.of_start(starts[0])

    @property
    def local_states(self) -> int:
        """The number of local states that were seen, of all processes."""
        return sum(len(each) - 1 for each in self._states)

    @property
    def messages(self) -> int:
        """The number of distinct messages that were seen."""
        return len(self._messages) - 1

    def states_of(self, world: World) -> tuple[int, ...]:
        """Return the local states of `world`."""
        numbers = [self.network.state(slot, world.state_number(slot)) for slot in range(self.count)]
        return tuple(map(Numbering.number, self._states, numbers))

    def messages_in(self, world: World) -> list[int]:
        """Return the messages in flight in `world`, once for each copy and in ascending order."""
        in_flight = self.network.messages(self.tables.in_flight(world.cells))
        return sorted(map(self._messages.number, in_flight))

    def state_of(self, slot: int, number: int) -> int:
        """Return the local state of process `slot` that has `number` in the tables."""
        return self._states[slot].number(number)

    def state_after(self, slot: int, effect: Effect) -> int:
        """Return the local state of process `slot` after `effect`, or `NONE` if that raises."""
        return NONE if effect.raised is not None else self._states[slot].number(effect.state)

    def number_in_tables(self, slot: int, state: int) -> int:
        """Return the tables' number of the local `state` of process `slot`."""
        number: int = self._states[slot].values[state]
        return number

    def envelope(self, message: int) -> int:
        """Return the tables' number of `message`."""
        number: int = self._messages.values[message]
        return number

    def sent_by(self, effect: Effect) -> tuple[int, ...]:
        """Return the messages that `effect` sends, in ascending order."""
        return tuple(sorted(map(self._messages.number, self.tables.sent_by(effect))))

    def field_access(self, slot: int) -> FieldAccess | None:
        """Return what tracks the fields of process `slot`, if anything can."""
        if slot not in self._accesses:
            access = FieldAccess.of(self.tables, slot, self._call_price)
            self._accesses[slot] = access
            if access is not None:
                self._repeated[slot] = RepeatedSteps(self.tables, slot, access)
        return self._accesses[slot]

    def source(self, message: int) -> int:
        """Return the index of the sender of `message`."""
        slot: int = self.tables.envelopes.values[self._messages.values[message]].source
        return slot

    def target(self, message: int) -> int:
        """Return the index of the receiver of `message`."""
        slot: int = self.tables.envelopes.values[self._messages.values[message]].target
        return slot

    def transitions(self, slot: int, state: int, message: int) -> list[Transition]:
        """Return the steps of process `slot` in `state` that deliver `message`, or nothing."""
        key = slot, state, message
        known = self._transitions.get(key)
        if known is None:
            try:
                known = [self._transition(slot, each) for each in self._effects(*key)]
            except BaseException as error:
                raise_unless_of_user_code(error)
                # The step may be unreachable. If it is not, the replay of a run to it raises again.
                known = [Transition(NONE)]
            self._transitions[key] = known
            self.steps += len(known)
            if message == NONE and self.tables.network.kind != "duplicating":
                self.has_resend |= any(each.after == state and each.sends for each in known)
        return known

    def alarm(self, prop: Property) -> str:
        """Return why a check of `prop` may fail although `prop` holds, if it has no real runs."""
        raise NotImplementedError

    def may_repeat(self, message: int) -> bool:
        """Return whether `message` stands for any number of messages, in every mode."""
        return False

    def is_idle(self, slot: int, state: int) -> bool:
        """Return whether process `slot` can be in `state` while the whole system has stopped."""
        steps = self.transitions(slot, state, NONE)
        return all(step.effect is None or step.is_fault or step.effect.idle for step in steps)

    def deliveries(self) -> Iterator[tuple[int, int, int, Transition]]:
        """Yield the process, local state, message and step of each delivery that was computed."""
        for (slot, state, message), steps in self._transitions.items():
            if message != NONE:
                yield from ((slot, state, message, step) for step in steps)

    def hidden_crashes(self, slot: int, state: int, message: int, field: str) -> list[Transition]:
        """Return the crashes that `transitions` lacks if a bound on `field` cuts one of them."""
        tables = self.tables
        process = tables.processes[slot]
        if not tables.faults.crashes or not isinstance(process, NodeProcess):
            return []
        number = self._states[slot].values[state]
        disk = process.disk
        if disk.is_plain and field in disk.names and not process.upgrades:
            return []  # It is as large after the crash.
        envelope = NOWHERE if message == NONE else self._messages.values[message]
        try:
            effects = self.network.hidden_crashes(slot, number, envelope, field)
        except BaseException as error:
            raise_unless_of_user_code(error)
            return [Transition(NONE)]
        return [self._transition(slot, effect) for effect in effects]

    def _effects(self, slot: int, state: int, message: int) -> Sequence[Effect]:
        tables, number = self.tables, self._states[slot].values[state]
        if message == NONE:
            own, faults = self.network.own_effects(slot, number)
            # A handler that chooses runs once for each outcome.
            calls = max(len(tables.events(slot, number)), len(own)) + len(faults)
            self.work += (self._call_price + tables.surcharges.of_call(slot, number)) * calls
            return [*own, *faults]
        if not tables.receives(slot, number):
            return []
        envelope = self._messages.values[message]
        access = self.field_access(slot) if len(self._states[slot]) > _STATES_FOR_MEMO else None
        if access is None:
            effects = self.network.delivery_effects(slot, number, envelope)
        else:
            repeated = self._repeated[slot]
            work_before = access.work
            effects = repeated.effects(number, envelope)
            self.work += prices.SET_REPEATED + access.work - work_before
            if not repeated.has_called:
                return effects
        price = self._call_price + tables.surcharges.of_call(slot, number, envelope)
        self.work += price * max(1, len(effects))
        return effects

    def _transition(self, slot: int, effect: Effect) -> Transition:
        after = self.state_after(slot, effect)
        key = effect.own, effect.sends, effect.record, effect.cost
        label = self._labels.get(key)
        if label is None:
            self.faults.update(PAID.get(effect.cost, ()))
            shared = self.shared
            label = self.sent_by(effect), shared.change_of(effect), shared.crashes_of(effect)
            self._labels[key] = label
        return Transition(after, *label, effect)

    def world(self, parts: Sequence[int]) -> World:
        """Return a world without messages. `parts` are its local states and its shared state."""
        cells = tuple(map(self._cell, range(self.count), parts))
        return World(self.tables, cells, self._ledger, self.shared.history(parts[-1]))

    def world_with(self, slot: int, part: int) -> World:
        """Return the first initial state, but with `part` at `slot` of the parts of `world`."""
        parts = [*self.first_states, self._first_shared]
        parts[slot] = part
        return self.world(parts)

    def _cell(self, slot: int, state: int) -> int:
        cell = self._cells[slot].get(state)
        if cell is None:
            empty = Cell(self._states[slot].values[state], ())
            cell = self._cells[slot][state] = self.tables.cells[slot].number(empty)
        return cell
