"""Tables: every part of a world as a small number, as in SPIN's COLLAPSE compression.

A process's *cell* is its local state together with its inbox, and its *slot* is its index. A world
is one cell number for each process, one number for the *fault state* (remaining fault budgets,
partition) and one for the history. A step of a world is a few lookups, built from the cached steps
of `local_steps.py`.

Numbers are private to one `Tables` and depend on the order of discovery. Nothing that a user sees
may depend on them, so everything is ordered by value.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from functools import cached_property
from itertools import islice
from typing import Any

from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.model.declared import Declared
from happysim.model.fault_steps import with_spared
from happysim.model.faults import Faults
from happysim.model.network import Delivery, Inbox
from happysim.model.node import Node
from happysim.model.program_node import ProgramNode, is_searched_program
from happysim.model.topology import Network
from happysim.step.local_step import DOWN, UP
from happysim.step.process import NodeProcess, Process
from happysim.worlds.client_history.history_table import HistoryTable
from happysim.worlds.state_texts import state_texts
from happysim.worlds.symmetry.symmetry import Symmetry
from happysim.worlds.symmetry.symmetry_check import SymmetryCheck
from happysim.worlds.tables.busy_loops import busy_loop_doubts
from happysim.worlds.tables.fault_budgets import FaultBudgets
from happysim.worlds.tables.journal import RECORD
from happysim.worlds.tables.kernel_view import KernelView
from happysim.worlds.tables.local_steps import LocalSteps
from happysim.worlds.tables.lookup_caches import FieldsByCell, InFlightLines
from happysim.worlds.tables.rows import (
    DROP,
    DUPLICATE,
    LOST,
    NOWHERE,
    Cell,
    Effect,
    Envelope,
    Move,
    Numbering,
    PairUpdate,
)
from happysim.worlds.tables.surcharges import Surcharges


class Tables(LocalSteps):
    """The numberings and cached transitions of all worlds of one shape.

    A *shape* is the part of a scenario that never changes: the processes, their symmetry, the kind
    of network, the fault budgets, and the topology with its links, which only a simulation uses.
    """

    # Whether local states hold connections, so that `updated` and `is_lost` matter (`TcpTables`).
    tracks_connections = False

    def __init__(
        self,
        processes: Sequence[Process],
        network: Delivery,
        faults: Faults,
        topology: Network | None = None,
        symmetric: tuple[tuple[str, ...], ...] = (),
    ) -> None:
        super().__init__(processes, network, faults)
        self.topology = Network(delivery=network) if topology is None else topology
        # Unlike `faults`, this stays as it is in tables with other budgets; see `with_faults`.
        self.declared = Declared(faults, network)
        # The `assuming` of the scenario. Properties that continue a state have to obey it.
        self.assumption: Callable[[Any], bool] | None = None
        slots = range(len(processes))
        # The numbers of the local states of each process, in the order in which the search visited
        # them, if random runs have added others. Otherwise None.
        self.states_in_order: Sequence[Iterable[int]] | None = None
        # Set by a search by fields, which keeps the node's local states out of these tables. It
        # returns the first n of them.
        self.first_states: Callable[[int], list[Any]] | None = None
        self.cells = [Numbering() for _ in slots]
        self.fields_by_cell = list(map(FieldsByCell, self.cells, self.states))
        self.surcharges = Surcharges(self)
        self.fault_budgets = FaultBudgets(processes, faults)
        # Methods of the kernel's `Model` interface.
        self.pay = self.fault_budgets.pay
        self.blocked = self.fault_budgets.blocked
        self.ledger_moves = self.fault_budgets.moves
        self.histories = HistoryTable(self.record_batches)
        # Whether a scenario has returned worlds that use these tables.
        self.in_use = False
        # The numbers of the initial state that `World.of` returned.
        self.first: tuple[int, ...] = ()
        # By the numbers of an initial state that came from other tables: its `ScheduleStart`.
        self.starts: dict[tuple[int, ...], Any] = {}
        # The step to each state that a scenario with a timing has made, for the delays of timers.
        self.came_from: dict[tuple[int, ...], Any] = {}
        # One cache for each value of `uses_up`.
        self._moves: dict[bool, list[dict[int, tuple[tuple[Move, ...], tuple[Move, ...]]]]] = {
            uses_up: [{} for _ in slots] for uses_up in (True, False)
        }
        self._recorded: dict[tuple[int, int], int] = {}
        # The class of each node that cannot be upgraded, otherwise None.
        self.fixed_kinds = tuple(
            each.kind if isinstance(each, NodeProcess) and not each.upgrades else None
            for each in self.processes
        )
        # Set by `views_of` at its first call.
        self.view_classes: tuple[tuple[Any, ...], tuple[int, ...]] | None = None
        self._slots_of: dict[type[Node], tuple[int, ...]] = {}
        self.in_flight_lines = [
            InFlightLines(self.envelopes, self.names, name) for name in self.names
        ]
        self._state_texts: list[dict[int, tuple[tuple[str, str], ...]]] = [{} for _ in slots]
        program_kinds = [
            kind for kind in self.fixed_kinds if kind and issubclass(kind, ProgramNode)
        ]
        self.has_programs = bool(program_kinds)
        self.costly_slots = frozenset(
            slot for slot, kind in enumerate(self.fixed_kinds) if kind and kind.happysim_is_costly
        )
        controls = (kind.happysim_control for kind in program_kinds)
        self.programs = next(filter(None, controls), None)
        self.externals = {
            slot: kind.happysim_external
            for slot, each in enumerate(self.processes)
            if (kind := getattr(each, "kind", None)) and kind.happysim_external
        }
        # See `Scenario`.
        self.kept_apart: dict[str, str] = {}
        # The programs that share a state, by slot (`joint_tables.py`), and a function that returns
        # the initial state with the programs set up for a search or for a simulation.
        self.joint: dict[int, Any] = {}
        self.in_form: Callable[[str], Any] | None = None
        self.symmetric = symmetric
        self.symmetry = Symmetry(self, symmetric) if symmetric else None
        self.symmetry_check = None if self.symmetry is None else SymmetryCheck(self, self.symmetry)
        self.on_computed = self.symmetry_check.note if self.symmetry_check else None

    def __getstate__(self) -> dict[str, Any]:
        """Leave out the caches of handlers by field, which hold objects that cannot be pickled."""
        return vars(self) | {"first_states": None, "_runners": list(self.processes)}

    def share_settings_of(self, other: Tables) -> None:
        """Take over what a scenario and its searches have set in `other`, which have its shape."""
        self.in_use = True
        self.errors = other.errors
        self.hidden_state = other.hidden_state
        self.has_all_crashes = other.has_all_crashes
        self.has_prefix = other.has_prefix
        self.constrained = other.constrained

    @property
    def kernel_view(self) -> KernelView:
        """The local steps, for a kernel that manages inboxes itself."""
        return KernelView(self)

    def checking_symmetry(self, symmetric: bool) -> AbstractContextManager[None]:
        """Return a context that checks each new local step for symmetry, if `symmetric` is set.

        Inside it, a step raises `ScenarioError` if it differs with two symmetric nodes exchanged.
        """
        if self.symmetry_check is None or not symmetric:
            return nullcontext()
        return self.symmetry_check.at_once()

    def states_seen(self, slot: int, count: int) -> list[Any]:
        """Return the first `count` local states of a process that a search has visited."""
        if self.first_states is not None:
            return self.first_states(count)
        values = self.states[slot].values
        if self.states_in_order is None:
            return values[:count]
        return [values[each] for each in islice(self.states_in_order[slot], count)]

    def slots_of(self, kind: type[Node]) -> tuple[int, ...] | None:
        """Return the indexes of the nodes of class `kind`, or None if any node can be upgraded."""
        known = self._slots_of.get(kind, ())
        if known == ():
            if any(each.upgrades for each in self.nodes):
                return None
            found = tuple(self.slot_of[e.name] for e in self.nodes if issubclass(e.kind, kind))
            known = self._slots_of[kind] = found
        return known

    # -- moves of a cell -------------------------------------------------------------------------

    def moves(self, slot: int, cell: int) -> tuple[tuple[Move, ...], tuple[Move, ...]]:
        """Return the ordinary steps and the faults of process `slot`, in a deterministic order.

        `cell` is the number of its local state and inbox.
        """
        moves = self._moves[self.uses_up][slot]
        known = moves.get(cell)
        if known is None:
            known = moves[cell] = self._compute_moves(slot, cell)
        return known

    def can_move(self, slot: int, cell: int) -> bool:
        """Return whether process `slot` has an ordinary step, even one that needs a clock."""
        if self.has_programs and self._has_program_event(slot, cell):
            return True
        try:
            ordinary, _ = self.moves(slot, cell)
        except NoClock:
            # The only handler of a node that is down runs in a restart, which is not ordinary.
            state = self.states[slot].values[self.state(slot, cell)]
            return getattr(state, "status", UP) != DOWN
        return bool(ordinary)

    def _has_program_event(self, slot: int, cell: int) -> bool:
        """Return whether `slot` is the one node of all searched programs, and has an event.

        Each outcome of that event is an ordinary step, and to list them would run each of them.
        """
        if slot in self.joint or not is_searched_program(self.fixed_kinds[slot]):
            return False
        return any(event.kind == "fire" for event in self.events(slot, self.state(slot, cell)))

    @property
    def held_fixed(self) -> tuple[str, ...]:
        """See `LocalSteps`. Under a timing, a loop in which no time passes is a doubt."""
        notes = list(super().held_fixed)
        if self.declared.timing is not None and not self.has_programs:
            for name, steps in zip(self.names, self._by_event, strict=True):
                notes += busy_loop_doubts(name, steps, self.declared.delay_ns)
        return tuple(notes)

    @property
    def fault_gap(self) -> str:
        """The reason why the listed faults are only a sample, or "" if they are complete."""
        return self.broadcast_gap or self.fault_budgets.gap

    def _forget_steps(self, slot: int) -> None:
        super()._forget_steps(slot)
        for moves in self._moves.values():
            moves[slot].clear()

    def message_named(self, source: int, slot: int, text: str, inbox: Inbox) -> int:
        """Return the number of the message with `text` from `source` to `slot`, or `NOWHERE`."""
        return self.envelopes.with_text(source, slot, text)

    def fault_texts(self, slot: int, cell: int, kind: Kind) -> list[str]:
        """Return the text of each way in which a process can crash, restart or reset."""
        process, value = self.processes[slot], self.states[slot].values[self.state(slot, cell)]
        if not isinstance(process, NodeProcess):
            return []
        if kind is Kind.RESET:
            return [choice.what for _, choice, _ in self.resets(slot, value)]
        if kind is not Kind.CRASH:
            return [event.text for event in process.restarts(value)]
        others = [other for other in range(len(self.names)) if other != slot]
        others = [] if slot in self.joint else others
        sets = [[self.names[to] for to in spared] for spared in self.spared_sets(others)]
        return [
            with_spared(event.text, names) for event in process.crashes(value) for names in sets
        ]

    def _compute_moves(self, slot: int, number: int) -> tuple[tuple[Move, ...], tuple[Move, ...]]:
        state, inbox = self.cells[slot].values[number]
        network = self.network
        free: list[Move] = []
        # Deliveries with a cost: the node crashes in the handler, or ignores the message.
        costly: list[Move] = []
        if self.receives(slot, state):
            known = self._deliveries[slot]
            for envelope in network.heads(inbox):
                effects = known.get((state, envelope))
                if effects is None:
                    effects = self.delivery_effects(slot, state, envelope)
                if effects:
                    source = self.envelopes.values[envelope].source
                    rest = network.take(inbox, envelope, source)
                    for effect in effects:
                        move = self.move(slot, rest, effect, source)
                        (costly if effect.cost else free).append(move)
                if self.uses_up and (unused := self.ignored_effects(slot, state, envelope)):
                    source = self.envelopes.values[envelope].source
                    rest = network.drop(inbox, envelope, source)
                    costly += [self.move(slot, rest, effect, source) for effect in unused]
        own, faults = self.own_effects(slot, state)
        free += [self.move(slot, inbox, effect) for effect in own]
        return tuple(free), (*costly, *self.faults_of(slot, state, inbox, faults))

    def move(self, slot: int, inbox: Inbox, effect: Effect, source: int = NOWHERE) -> Move:
        """Combine a handler's `effect` with the `inbox` of process `slot` into a step.

        For a delivery, `source` is the sender, and `inbox` no longer has the message.
        """
        if effect.raised is not None:
            return Move(-1, (), 0, effect.cost, source, effect.choice, effect.raised)
        if effect.cost and effect.choice.is_crash:
            inbox = self.network.cut(inbox, None)
        for number in effect.own:
            inbox = self.network.put(inbox, number, slot, self.envelopes.rank)
        after = self.cells[slot].number(Cell(effect.state, inbox))
        _, own, sends, record, cost, choice, _, _, delays = effect
        return Move(after, sends, record, cost, source, choice, None, delays, own)

    @property
    def loses_in_outages(self) -> bool:
        """Whether a search that has `uses_up` lists the losses of messages in an outage.

        Under a timing, only timed runs take such steps.
        """
        return self.may_lose_in_outages and self.declared.timing is None

    @property
    def may_lose_in_outages(self) -> bool:
        """Whether the loss of a message in an outage is a step. Programs have their sockets."""
        timing = self.declared.timing
        has_outages = bool(self.faults.restarts) or self.faults.blocks_links
        has_inboxes = bool(self.joint) or not self.has_programs
        is_lossy = self.network.loses and (timing is None or timing.loses)
        return is_lossy and has_outages and has_inboxes

    def outage_costs(self, slot: int, state: int) -> tuple[int, ...]:
        """Return, by sender, the cost of losing a message to `slot` in `state` in an outage.

        It is `FREE` if that is not a step. The result is empty if none is.
        """
        is_listed = self.uses_up and self.loses_in_outages
        return self.possible_outage_costs(slot, state) if is_listed else ()

    def possible_outage_costs(self, slot: int, state: int) -> tuple[int, ...]:
        """Like `outage_costs`, also if the search does not list those steps."""
        if not self.may_lose_in_outages:
            return ()
        is_down = getattr(self.states[slot].values[state], "status", UP) == DOWN
        if is_down and self.faults.restarts and slot not in self.joint:
            return (LOST,) * len(self.names)
        return self._link_outage_costs[slot]

    @cached_property
    def _link_outage_costs(self) -> list[tuple[int, ...]]:
        slots = range(len(self.names))
        if not self.faults.blocks_links:
            return [() for _ in slots]
        cost_of = self.fault_budgets.outage_cost
        return [tuple(cost_of(source, target) for source in slots) for target in slots]

    def faults_of(
        self,
        slot: int,
        state: int,
        inbox: Inbox,
        own: list[Effect],
        messages: Iterable[int] | None = None,
        in_outage: bool = False,
    ) -> Iterator[Move]:
        """Yield the drops and duplications of the messages in `inbox`, then the steps for `own`.

        `own` has the faults of process `slot` itself, such as crashes. If `messages` is given, only
        those messages are considered. With `in_outage`, their free losses come in every search.
        """
        network, cells = self.network, self.cells[slot]
        drops, duplicates = self.budgets[DROP - 1], self.budgets[DUPLICATE - 1]
        messages = network.heads(inbox) if messages is None else messages
        costs_of = self.possible_outage_costs if in_outage else self.outage_costs
        outage_costs = costs_of(slot, state)
        if drops or duplicates or outage_costs:
            for number in messages:
                envelope: Envelope = self.envelopes.values[number]
                about = (self.names[slot], self.names[envelope.source], envelope.text)
                if outage_costs and (cost := outage_costs[envelope.source]):
                    rest = network.drop(inbox, number, envelope.source)
                    choice = Choice(Kind.DROP, *about, in_outage=True)
                    yield Move(cells.number(Cell(state, rest)), (), 0, cost, NOWHERE, choice)
                if drops and self.faults.may_drop(about[1], about[0]):
                    rest = network.drop(inbox, number, envelope.source)
                    choice = Choice(Kind.DROP, *about)
                    yield Move(cells.number(Cell(state, rest)), (), 0, DROP, NOWHERE, choice)
                if not duplicates:
                    continue
                more = network.copy(inbox, number, envelope.source, self.envelopes.rank)
                if more != inbox:
                    choice = Choice(Kind.DUPLICATE, *about)
                    yield Move(cells.number(Cell(state, more)), (), 0, DUPLICATE, NOWHERE, choice)
        for effect in own:
            yield self.move(slot, inbox, effect)

    # -- the rest of a world ---------------------------------------------------------------------

    def put(self, slot: int, cell: int, batch: int) -> int:
        """Add the list of messages numbered `batch` to the inbox of process `slot`.

        `cell` and the result each stand for a local state and an inbox. If the batch comes from a
        crash, it empties the link from the crashed process instead.
        """
        state, inbox = self.cells[slot].values[cell]
        numbers = self.batches.values[batch]
        if numbers and numbers[0] == "cut":
            return self.cells[slot].number(Cell(state, self.network.cut(inbox, numbers[1])))
        for number in numbers:
            source = self.envelopes.values[number].source
            inbox = self.network.put(inbox, number, source, self.envelopes.rank)
        return self.cells[slot].number(Cell(state, inbox))

    def in_flight(self, cells: Sequence[int]) -> list[int]:
        """Return the number of each message in the inboxes of `cells`, once for each copy."""
        inboxes = (self.cells[slot].values[cell].inbox for slot, cell in enumerate(cells))
        waiting = (each for inbox in inboxes for each in self.network.waiting(inbox))
        return [number for number, copies in waiting for _ in range(copies)]

    def cells_of(self, states: Sequence[int], messages: Iterable[int]) -> tuple[int, ...]:
        """Return the cells of the local `states`, with `messages` in flight in that order."""
        inboxes: list[Inbox] = [()] * len(states)
        for number in messages:
            source, target = self.envelopes.values[number][:2]
            inboxes[target] = self.network.put(inboxes[target], number, source, self.envelopes.rank)
        parts = zip(self.cells, states, inboxes, strict=True)
        return tuple([cells.number(Cell(state, inbox)) for cells, state, inbox in parts])

    def sent_by(self, effect: Effect) -> list[int]:
        """Return the numbers of the messages that `effect` sends."""
        batches = (self.batches.values[batch] for _, batch in effect.sends)
        return [*effect.own, *(each for batch in batches if "cut" not in batch for each in batch)]

    def peer_updates(self, effect: Effect) -> list[tuple[int, int]]:
        """Return the `sends` of `effect` that change the connections of their receiver."""
        return [sent for sent in effect.sends if type(self.batches.values[sent[1]]) is PairUpdate]

    def updated(self, slot: int, state: int, batch: int) -> int:
        """Return the local `state` of process `slot` after one of the `peer_updates`."""
        return state

    def update_peers(self, states: list[int], effect: Effect) -> None:
        """Apply the `peer_updates` of `effect` to the local `states` of all processes."""
        for peer, batch in self.peer_updates(effect):
            states[peer] = self.updated(peer, states[peer], batch)

    def is_lost(self, slot: int, state: int, message: int) -> bool:
        """Return whether `message` goes to process `slot`, on a connection that `state` has left.

        An engine that keeps its own list of messages asks this after each step of that process.
        """
        return False

    def without_lost(self, slot: int, state: int, inbox: Inbox) -> Inbox:
        """Return the ordered `inbox` of process `slot` without the queues that `state` has left."""
        kept = [(key, queue) for key, queue in inbox if not self.is_lost(slot, state, queue[0])]
        return tuple(kept)

    def has_changed(self, slot: int, before: int, after: int) -> bool:
        """Return whether two local states of process `slot` differ in more than connections."""
        if before == after or not self.tracks_connections:
            return before != after
        values = self.states[slot].values
        return bool(values[before]._replace(network=None) != values[after]._replace(network=None))

    def can_take(self, fault_state: int, move: Move, slot: int) -> bool:
        """Return whether `fault_state` does not block `move`, and has the budget for it."""
        if self.blocked(fault_state, move.source, slot):
            return False
        return not move.cost or self.pay(fault_state, move.cost) >= 0

    def state(self, slot: int, cell: int) -> int:
        """Return the number of a local state, from the number `cell` of that state and an inbox."""
        found: int = self.cells[slot].values[cell].state
        return found

    def record(self, history: int, batch: int) -> int:
        """Return the number of the client `history` after the list of events numbered `batch`."""
        known = self._recorded.get((history, batch))
        if known is None:
            known = self._recorded[history, batch] = self.histories.after(history, batch)
            self.journal.append((RECORD, history, batch, 0))
        return known

    # -- as text ---------------------------------------------------------------------------------

    def network_facts(self, cells: Sequence[Cell]) -> Iterable[tuple[str, str]]:
        """Return the state of the network, other than its messages, as labels and texts."""
        return ()

    def state_text(self, slot: int, state: int) -> tuple[tuple[str, str], ...]:
        """Return a local state as (field, text) pairs, in order of declaration."""
        known = self._state_texts[slot].get(state)
        if known is None:
            value = self.states[slot].values[state]
            known = self._state_texts[slot][state] = state_texts(self.processes[slot], value)
        return known
