"""Tables: everything of a world as a small number, and every local step computed once.

The global states of a protocol are many, its local ones few. So every local state, message and
inbox is numbered on first sight, and every local transition is remembered:

    (process, local state, event) -> (new local state, messages out, history records)

A process's *cell* is its local state together with the messages waiting for it. A world is one
cell number a process, plus a ledger (faults left, partition) and a history number; a step is a few
look-ups. Python code of the protocol runs only on a miss. Relatives: SPIN's COLLAPSE compression,
LTSmin's transition caching, local model checking (Guerraoui & Yabandeh 2011).

Numbers are private to one `Tables` and depend on what was seen first. Nothing that a user sees may
depend on them: every order is by content.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any

from happysim.content.freeze import Frozen
from happysim.errors import HappysimError, NoClock, ProtocolError
from happysim.model.choice import BUDGET_OF, Choice, Faults, Kind
from happysim.model.disk import DiskFault
from happysim.model.network import Delivery, Inbox
from happysim.model.node import Node
from happysim.model.raised import Misused
from happysim.model.script import Operation
from happysim.model.topology import Network
from happysim.sandbox.hidden_state import HiddenState
from happysim.step.guard_error import GuardError
from happysim.step.local_step import (
    FAILING,
    UP,
    Event,
    NodeState,
    Outcome,
)
from happysim.step.process import NodeProcess, Process
from happysim.worlds.by_number import FieldsByCell, LetterLines
from happysim.worlds.envelopes import Envelopes
from happysim.worlds.fault_budgets import FaultBudgets
from happysim.worlds.history_table import HistoryTable
from happysim.worlds.journal import DELIVER, OWN, RECORD, Entry
from happysim.worlds.kernel_view import KernelView
from happysim.worlds.rows import (
    COSTS,
    CRASH,
    DROP,
    DUPLICATE,
    FAIL,
    FREE,
    IGNORED,
    NOWHERE,
    RESTART,
    Cell,
    Effect,
    Envelope,
    Move,
    Numbering,
)
from happysim.worlds.symmetry import Symmetry
from happysim.worlds.symmetry_check import SymmetryCheck
from happysim.worlds.texts import state_texts

# The messages that a process sends to itself, and the batch that it sends to each other one.
_Posted = tuple[tuple[int, ...], tuple[tuple[int, int], ...]]
# A named tuple from all of its parts, in half the time that its class takes.
_new = tuple.__new__
# By names of their own: Python 3.11 takes long to look a member of an enum up.
_DELIVER, _INVOKE, _CRASH = Kind.DELIVER, Kind.INVOKE, Kind.CRASH


class Tables:
    """The numbers and remembered transitions of all worlds of one shape.

    A shape is what does not change: the processes, which of them are interchangeable, the kind of
    network and the fault budgets; and for simulation, which alone looks at it, the topology with
    its links.
    """

    def __init__(
        self,
        processes: Sequence[Process],
        network: Delivery,
        faults: Faults,
        topology: Network | None = None,
        symmetric: tuple[tuple[str, ...], ...] = (),
    ) -> None:
        self.processes = tuple(processes)
        self.names = tuple(process.name for process in processes)
        self.slot_of = {name: slot for slot, name in enumerate(self.names)}
        self.network = network
        self.topology = Network(delivery=network) if topology is None else topology
        self.faults = faults
        self.budgets = faults.budgets
        self._has_faults = any(faults.budgets)
        slots = range(len(processes))
        self.states = [Numbering() for _ in slots]
        # How many of them a search had met before random runs came between; None where none did.
        self.states_in_order: list[int] | None = None
        self.cells = [Numbering() for _ in slots]
        self.fields_by_cell = list(map(FieldsByCell, self.cells, self.states))
        self.envelopes = Envelopes()
        self.batches = Numbering(())
        self.record_batches = Numbering(())
        self.fault_budgets = FaultBudgets(processes, faults)
        # What a kernel asks of them.
        self.pay = self.fault_budgets.pay
        self.blocked = self.fault_budgets.blocked
        self.ledger_moves = self.fault_budgets.moves
        self.histories = HistoryTable(self.record_batches)
        self.misses = 0
        # Whether some scenario has given out worlds with these tables.
        self.in_use = False
        # Which steps were computed, in order.
        self.journal: list[Entry] = []
        # Errors of ours by what they say, where one ends a step and not the search; see `Scenario`.
        self.errors: dict[str, HappysimError] | None = None
        # What handlers could keep outside their fields, as it was when a search of these began.
        self.hidden_state: HiddenState | None = None
        # The numbers of the world in which everything had just started.
        self.first: tuple[int, ...] = ()
        self._deliveries: list[dict[tuple[int, int], list[Effect]]] = [{} for _ in slots]
        # Whether a message that is ignored is used up. A search that judges nothing which depends
        # on that leaves such steps out; see `using_up`.
        self.uses_up = True
        # Where outcomes of a delivery leave everything as it was: these.
        self._ignored: list[dict[tuple[int, int], list[Effect]]] = [{} for _ in slots]
        self._own: list[dict[int, tuple[list[Effect], list[Effect]]]] = [{} for _ in slots]
        self._events: list[dict[int, tuple[Event, ...]]] = [{} for _ in slots]
        self._by_event: list[dict[tuple[int, Event], list[Effect]]] = [{} for _ in slots]
        # By whether messages that are ignored are used up.
        self._moves: dict[bool, list[dict[int, tuple[tuple[Move, ...], tuple[Move, ...]]]]] = {
            uses_up: [{} for _ in slots] for uses_up in (True, False)
        }
        # Of all that a step of a process sends: what `Effect` says of it.
        self._posted: list[dict[tuple[Any, Any], _Posted]] = [{} for _ in slots]
        # Of an envelope: what it does to its receiver, and the choice that lets it.
        self._arrivals: dict[int, tuple[Event, Choice]] = {}
        self._recorded: dict[tuple[int, int], int] = {}
        # Of each node that never changes its class, that class.
        self.fixed_kinds = tuple(
            each.kind if isinstance(each, NodeProcess) and not each.upgrades else None
            for each in self.processes
        )
        self._slots_of: dict[type[Node], tuple[int, ...]] = {}
        self.letter_lines = [LetterLines(self.envelopes, self.names, name) for name in self.names]
        self._state_texts: list[dict[int, tuple[tuple[str, str], ...]]] = [{} for _ in slots]
        self.has_programs = any(kind and kind.happysim_is_program for kind in self.fixed_kinds)
        # Those that move together, by slot (`joint.py`), and the first world with them in a form.
        self.joint: dict[int, Any] = {}
        self.in_form: Callable[[str], Any] | None = None
        self.symmetric = symmetric
        self.symmetry = Symmetry(self, symmetric) if symmetric else None
        self.symmetry_check = None if self.symmetry is None else SymmetryCheck(self, self.symmetry)

    @property
    def assumptions(self) -> tuple[str, ...]:
        """What the classes of its nodes say was not varied."""
        nodes = [each for each in self.processes if isinstance(each, NodeProcess)]
        adopted = sorted({text for each in nodes for text in each.assumed})
        return (*filter(None, (each.kind.happysim_assumption() for each in nodes)), *adopted)

    @property
    def held_fixed(self) -> tuple[str, ...]:
        """Within which bounds its programs were varied."""
        nodes = [each for each in self.processes if isinstance(each, NodeProcess)]
        return tuple(text for each in nodes for text in each.kind.happysim_held_fixed())

    @property
    def gap(self) -> str:
        """What was too much to try, so that nothing can be said to hold; or nothing."""
        nodes = [each for each in self.processes if isinstance(each, NodeProcess)]
        return "; ".join(filter(None, (each.kind.happysim_gap() for each in nodes)))

    @property
    def allows(self) -> tuple[str, ...]:
        """Which kinds of calls to the outside are not refused; see `World.of`."""
        return tuple(sorted(self.processes[0].site.allows))

    @property
    def kernel_view(self) -> KernelView:
        """For a kernel that keeps inboxes itself."""
        return KernelView(self)

    def checking_symmetry(self, symmetric: bool) -> AbstractContextManager[None]:
        """While a search relies on declared symmetry: each local step is compared with its images.

        Raises `ScenarioError` where it differs from them.
        """
        if self.symmetry_check is None or not symmetric:
            return nullcontext()
        return self.symmetry_check.at_once()

    @contextmanager
    def using_up(self, uses_up: bool) -> Iterator[None]:
        """While a search counts deliveries that are ignored as steps, or does not."""
        before, self.uses_up = self.uses_up, uses_up
        try:
            yield
        finally:
            self.uses_up = before

    def slots_of(self, kind: type[Node]) -> tuple[int, ...] | None:
        """The nodes that run a class, or a subclass; None where a node may change its class."""
        known = self._slots_of.get(kind, ())
        if known == ():
            nodes = [(n, p) for n, p in enumerate(self.processes) if isinstance(p, NodeProcess)]
            if any(process.upgrades for _, process in nodes):
                return None
            found = tuple(slot for slot, process in nodes if issubclass(process.kind, kind))
            known = self._slots_of[kind] = found
        return known

    # -- local steps -----------------------------------------------------------------------------

    def moves(self, slot: int, cell: int) -> tuple[tuple[Move, ...], tuple[Move, ...]]:
        """The steps of a process from one cell, in order of content: free ones, and faults."""
        moves = self._moves[self.uses_up][slot]
        known = moves.get(cell)
        if known is None:
            known = moves[cell] = self._compute_moves(slot, cell)
        return known

    def crash_effects(self, slot: int, state: int, wanted: str | None = None) -> list[Effect]:
        """Each way in which a process may crash, if there is a budget; or the one of that text."""
        made: list[Effect] = []
        value = self.states[slot].values[state]
        fails = isinstance(value, NodeState) and value.status == FAILING
        if self.budgets[CRASH - 1] or fails:
            for event in self.processes[slot].crashes(value):
                assert isinstance(event.what, DiskFault)
                choice = Choice(Kind.CRASH, self.names[slot], "", event.text)
                if wanted in (None, event.text):
                    is_free = fails and event.what.budget == "crashes"
                    cost = FAIL if is_free else COSTS[event.what.budget]
                    made += self.effects_of(slot, state, event, choice, cost)
        return made

    def disk_fills(self, slot: int, value: Any) -> Iterator[tuple[Event, Choice, int]]:
        """That the disk of a process becomes full, or has room again, if there is a budget."""
        process = self.processes[slot]
        if self.faults.fills and isinstance(process, NodeProcess):
            for event in process.disk_fills(value):
                choice = Choice(Kind(event.kind), self.names[slot])
                yield event, choice, COSTS[BUDGET_OF[choice.kind]]

    def restarts(self, slot: int, value: Any) -> Iterator[tuple[Event, Choice, int]]:
        """Each way in which a process may restart, if there is a budget for restarts."""
        process = self.processes[slot]
        if self.budgets[RESTART - 1] and isinstance(process, NodeProcess):
            for event in process.restarts(value):
                choice = Choice(Kind.RESTART, self.names[slot], "", event.text)
                cost = COSTS[event.what.budget] if isinstance(event.what, DiskFault) else RESTART
                yield event, choice, cost

    def fault_texts(self, slot: int, cell: int, kind: Kind) -> list[str]:
        """In which ways a process may crash, or restart, as choices show them."""
        process, value = self.processes[slot], self.states[slot].values[self.state(slot, cell)]
        if not isinstance(process, NodeProcess):
            return []
        ways = process.crashes(value) if kind is Kind.CRASH else process.restarts(value)
        return [event.text for event in ways]

    def _compute_moves(self, slot: int, number: int) -> tuple[tuple[Move, ...], tuple[Move, ...]]:
        state, inbox = self.cells[slot].values[number]
        network = self.network
        free: list[Move] = []
        ignored: list[Move] = []
        if self.receives(slot, state):
            known = self._deliveries[slot]
            for envelope in network.heads(inbox):
                effects = known.get((state, envelope))
                if effects is None:
                    effects = self.delivery_effects(slot, state, envelope)
                if effects:
                    source = self.envelopes.values[envelope].source
                    rest = network.take(inbox, envelope, source)
                    free += [self.move(slot, rest, effect, source) for effect in effects]
                if self.uses_up and (unused := self.ignored_effects(slot, state, envelope)):
                    source = self.envelopes.values[envelope].source
                    rest = network.drop(inbox, envelope, source)
                    ignored += [self.move(slot, rest, effect, source) for effect in unused]
        own, faults = self.own_effects(slot, state)
        free += [self.move(slot, inbox, effect) for effect in own]
        return tuple(free), (*ignored, *self.faults_of(slot, state, inbox, faults))

    def ignored_effects(self, slot: int, state: int, number: int) -> list[Effect]:
        """The ways to ignore a message, where that is a step: all it does is to use the message up.

        What else its delivery does is asked first.
        """
        if not self.uses_up:
            return []
        made = self._ignored[slot].get((state, number), [])
        if made and made[0].cost != IGNORED:
            # Made only where it is asked for.
            made = [each._replace(cost=IGNORED) for each in made]
            self._ignored[slot][state, number] = made
        return made

    def receives(self, slot: int, state: int) -> bool:
        """True where a process in a local state takes messages: not while it is down."""
        value = self.states[slot].values[state]
        return not isinstance(value, NodeState) or value.status == UP

    def delivery_effects(self, slot: int, state: int, number: int) -> list[Effect]:
        """What the delivery of a message does, where it does something; remembered."""
        known = self._deliveries[slot].get((state, number))
        if known is None:
            event, choice = self._arrivals.get(number) or self._arrival(number)
            known = made = self.effects_of(slot, state, event, choice, FREE)
            if (len(made) != 1 or made[0].idle) and not self.network.consumes_no_ops:
                idle = made if len(made) == 1 else [each for each in made if each.idle]
                if idle:
                    self._ignored[slot][state, number] = idle
                    known = [each for each in made if not each.idle] if len(made) > 1 else []
            self._deliveries[slot][state, number] = known
            self.journal.append((DELIVER, slot, state, number))
            if self.symmetry_check is not None:
                self.symmetry_check.note(slot, state, number)
        return known

    def _arrival(self, number: int) -> tuple[Event, Choice]:
        envelope: Envelope = self.envelopes.values[number]
        source, target = self.names[envelope.source], self.names[envelope.target]
        event = Event("deliver", envelope.message, source, envelope.operation)
        made = self._arrivals[number] = event, Choice(_DELIVER, target, source, envelope.text)
        return made

    def raising_effects(self, slot: int) -> Iterator[Effect]:
        """The steps of a process in which a handler raised, of those computed so far."""
        known = [*self._deliveries[slot].values(), *(own for own, _ in self._own[slot].values())]
        known += [faults for _, faults in self._own[slot].values()]
        return (effect for effects in known for effect in effects if effect.raised is not None)

    def free_effects(self, slot: int) -> Iterator[tuple[int, int, Effect]]:
        """The steps of a process that are no faults, of those computed so far.

        Each with the local state before it, and the message that it takes, or `NOWHERE`.
        """
        for known in (self._deliveries[slot], self._ignored[slot]):
            for (state, envelope), effects in known.items():
                yield from ((state, envelope, effect) for effect in effects)
        for state, (own, _) in self._own[slot].items():
            yield from ((state, NOWHERE, effect) for effect in own)

    def own_effects(self, slot: int, state: int) -> tuple[list[Effect], list[Effect]]:
        """What a process can do by itself, and what can befall it, such as crashes."""
        known = self._own[slot].get(state)
        if known is None:
            value = self.states[slot].values[state]
            own: list[Effect] = []
            for event in self.events(slot, state):
                own += self.event_effects(slot, state, event)
            faults: list[Effect] = []
            if self._has_faults or getattr(value, "status", UP) == FAILING:
                faults += self.crash_effects(slot, state)
                befalling = (*self.restarts(slot, value), *self.disk_fills(slot, value))
                for event, choice, cost in befalling:
                    faults += self.effects_of(slot, state, event, choice, cost)
            known = self._own[slot][state] = own, faults
            self.journal.append((OWN, slot, state, 0))
            if self.symmetry_check is not None:
                self.symmetry_check.note(slot, state, None)
        return known

    def events(self, slot: int, state: int) -> tuple[Event, ...]:
        """What a process may do by itself in a local state; remembered."""
        known = self._events[slot].get(state)
        if known is None:
            value = self.states[slot].values[state]
            try:
                known = tuple(self.processes[slot].events(value))
            except GuardError as error:
                known = (Event("act", error.action),)
                choice = Choice(Kind.ACT, self.names[slot], "", error.action)
                ended = self._numbered(slot, state, self._misused(error), choice, FREE)
                self._by_event[slot][state, known[0]] = [ended]
            self._events[slot][state] = known
        return known

    def event_effects(self, slot: int, state: int, event: Event) -> list[Effect]:
        """What one of these events does; remembered, whether the others are looked at or not."""
        key = state, event
        known = self._by_event[slot].get(key)
        if known is None:
            what = str(event.what) if event.kind in ("fire", "act") else ""
            choice = Choice(Kind(event.kind), self.names[slot], "", what)
            known = self._by_event[slot][key] = self.effects_of(slot, state, event, choice, FREE)
        return known

    def effects_of(
        self, slot: int, state: int, event: Event, choice: Choice, cost: int
    ) -> list[Effect]:
        """Run the process, and number what it does."""
        self.misses += 1
        before = self.states[slot].values[state]
        made = []
        try:
            outcomes = self.processes[slot].run(before, event)
        except ProtocolError as error:
            outcomes = [self._misused(error)]
        for outcome in outcomes:
            taken = choice
            if choice.kind is _INVOKE and outcome.sends:
                to, sent, operation = outcome.sends[0]
                what = f"{to} {self.envelopes.text(sent, operation)}"
                taken = Choice(_INVOKE, choice.node, choice.source, what, outcome.choosing)
            elif outcome.choosing:
                what = choice.what
                taken = Choice(choice.kind, choice.node, choice.source, what, outcome.choosing)
            made.append(self._numbered(slot, state, outcome, taken, cost))
        return made

    def _misused(self, error: ProtocolError) -> Outcome:
        """What ends a run where errors of protocols are kept; raises it where they are not."""
        if self.errors is None or isinstance(error, NoClock):
            raise error
        self.errors[str(error)] = error
        return Outcome(None, raised=Misused("", str(error), ""))

    def _numbered(
        self, slot: int, before: int, outcome: Outcome, choice: Choice, cost: int
    ) -> Effect:
        """An outcome in numbers; `before` is that of the state in which it came about."""
        # Taken apart at once, and effects made from all parts at once: many have no other cost.
        value, sent, records, _, raised, _, forged = outcome
        if raised is not None:
            return Effect(-1, (), (), 0, cost, choice, raised, False)
        states = self.states[slot]
        # Most handler calls leave the node as it was.
        state = before if value is states.values[before] else states.number(value)
        if not (sent or records or forged or choice.kind is _CRASH):
            return _new(Effect, (state, (), (), 0, cost, choice, None, state == before))
        own, sends = self._posted[slot].get((sent, forged)) or self._post(slot, sent, forged)
        if choice.kind is _CRASH and self.network.kind == "ordered":
            cut = self.batches.number(("cut", slot))
            sends = tuple([(other, cut) for other in range(len(self.names)) if other != slot])
        record = self.record_batches.number(records) if records else 0
        return _new(Effect, (state, own, sends, record, cost, choice, None, False))

    def _post(
        self,
        slot: int,
        sent: tuple[tuple[str, Frozen, Operation | None], ...],
        forged: tuple[tuple[str, str, Frozen], ...],
    ) -> _Posted:
        batches: dict[int, list[int]] = {}
        for to, message, operation in sent:
            target = self.slot_of[to]
            number = self.envelopes.sent(slot, target, message, operation)
            batches.setdefault(target, []).append(number)
        for source, to, message in forged:
            sender, target = self.slot_of[source], self.slot_of[to]
            number = self.envelopes.sent(sender, target, message, None)
            batches.setdefault(target, []).append(number)
        own = tuple(batches.pop(slot, ()))
        sends = [(target, self.batches.number(tuple(batch))) for target, batch in batches.items()]
        made = self._posted[slot][sent, forged] = own, tuple(sends)
        return made

    def move(self, slot: int, inbox: Inbox, effect: Effect, source: int = NOWHERE) -> Move:
        """An effect on one cell. `inbox` is what waits there once the event has happened."""
        if effect.raised is not None:
            return Move(-1, (), 0, effect.cost, source, effect.choice, effect.raised)
        for number in effect.own:
            inbox = self.network.put(inbox, number, slot, self.envelopes.rank)
        after = self.cells[slot].number(Cell(effect.state, inbox))
        return Move(after, effect.sends, effect.record, effect.cost, source, effect.choice)

    def faults_of(
        self,
        slot: int,
        state: int,
        inbox: Inbox,
        own: list[Effect],
        messages: Iterable[int] | None = None,
    ) -> Iterator[Move]:
        """Drops and duplicates of what waits in a cell, then what befalls its process.

        Of the messages only those in `messages` are looked at, where it is given.
        """
        network, cells = self.network, self.cells[slot]
        drops, duplicates = self.budgets[DROP - 1], self.budgets[DUPLICATE - 1]
        messages = network.heads(inbox) if messages is None else messages
        for number in messages if drops or duplicates else ():
            envelope: Envelope = self.envelopes.values[number]
            about = (self.names[slot], self.names[envelope.source], envelope.text)
            if drops:
                rest = network.drop(inbox, number, envelope.source)
                choice = Choice(Kind.DROP, *about)
                yield Move(cells.number(Cell(state, rest)), (), 0, DROP, NOWHERE, choice)
            more = network.copy(inbox, number, envelope.source, self.envelopes.rank)
            if duplicates and more != inbox:
                choice = Choice(Kind.DUPLICATE, *about)
                yield Move(cells.number(Cell(state, more)), (), 0, DUPLICATE, NOWHERE, choice)
        for effect in own:
            crash = effect.choice.kind is Kind.CRASH
            yield self.move(slot, network.cut(inbox, None) if crash else inbox, effect)

    # -- the rest of a world ---------------------------------------------------------------------

    def put(self, slot: int, cell: int, batch: int) -> int:
        """The cell of a process after a batch of messages was put into its inbox."""
        state, inbox = self.cells[slot].values[cell]
        numbers = self.batches.values[batch]
        if numbers and numbers[0] == "cut":
            return self.cells[slot].number(Cell(state, self.network.cut(inbox, numbers[1])))
        for number in numbers:
            source = self.envelopes.values[number].source
            inbox = self.network.put(inbox, number, source, self.envelopes.rank)
        return self.cells[slot].number(Cell(state, inbox))

    def can_take(self, ledger: int, move: Move, slot: int) -> bool:
        """True where no partition holds a move of a process back, and a budget pays for it."""
        if self.blocked(ledger, move.source, slot):
            return False
        return not move.cost or self.pay(ledger, move.cost) >= 0

    def state(self, slot: int, cell: int) -> int:
        """The number of the local state of a cell."""
        found: int = self.cells[slot].values[cell].state
        return found

    def record(self, history: int, batch: int) -> int:
        """The history after a batch of records."""
        known = self._recorded.get((history, batch))
        if known is None:
            known = self._recorded[history, batch] = self.histories.after(history, batch)
            self.journal.append((RECORD, history, batch, 0))
        return known

    # -- as text ---------------------------------------------------------------------------------

    def state_text(self, slot: int, state: int) -> tuple[tuple[str, str], ...]:
        """A local state as (field, text) pairs, in order of declaration."""
        known = self._state_texts[slot].get(state)
        if known is None:
            value = self.states[slot].values[state]
            known = self._state_texts[slot][state] = state_texts(self.processes[slot], value)
        return known
