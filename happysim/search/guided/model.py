"""The model of a guided search: a scenario's states, steps and messages as small integers.

The code that makes the runs (`stepper.py`, or its Rust version) caches every answer, so nothing is
cached here.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from happysim.content.freeze import Frozen
from happysim.model.actions import action_name
from happysim.model.choice import Choice, Kind
from happysim.model.message_class import message_class
from happysim.model.timer import BEGIN, WAKE, is_named
from happysim.search.guided.caps import Cap
from happysim.search.guided.checker import GuidedChecker, State
from happysim.search.guided.columns import Columns
from happysim.search.guided.idle_ticks import IdleTicks
from happysim.search.guided.new_kinds import NewKinds
from happysim.search.guided.values import Numbers, Values
from happysim.search.vacuity.reached import Path
from happysim.spec.property import Property
from happysim.step import local_step
from happysim.step.process import NodeProcess
from happysim.worlds.start_crashes import weighted_starts
from happysim.worlds.tables.rows import DROP, DUPLICATE, FREE, IGNORED, LOST, NOWHERE, RESET, Effect
from happysim.worlds.world import World

# What `Model.outcomes` can be asked for.
DELIVERY, EVENT, FAULT = range(3)
# What the runs of an episode add to their bursts: nothing, `redeliveries.py` or `flooding.py`.
PLAIN, REDELIVERIES, FLOODING = STYLES = range(3)
# Returns whether the firing of a timer must wait for the messages in flight.
Patience = Callable[[Choice], bool]
# A run skips idle ticks this many times as often as it takes one.
_SKIP_ODDS = 7


class Setup(NamedTuple):
    """The constants of a scenario that guided runs need.

    `slots` is the number of processes, and `nodes` has the indexes of those that are not scripts.
    `groups` has those again, by class, and `acting` the nodes that have actions. If `has_patience`,
    some timers may fire only if no message can be delivered.
    """

    slots: int
    nodes: list[int]
    groups: list[list[int]]
    acting: list[int]
    is_ordered: bool
    has_connections: bool
    is_duplicating: bool
    has_drops: bool
    has_duplicates: bool
    has_crashes: bool
    has_partitions: bool
    has_outages: bool
    uses_up: bool
    keeps_history: bool
    checks_steps: bool
    checks_ends: bool
    has_monitor: bool
    reset_cost: int
    has_patience: bool
    redelivers: bool
    floods: bool

    # The native kernel reads the last two fields by these names.
    @property
    def has_echoes(self) -> bool:
        return self.redelivers

    @property
    def has_soup(self) -> bool:
        return self.floods


class Outcome(NamedTuple):
    """One outcome of a local step (an `Effect`) as integers. `state` is -1 if the handler raises.

    `cuts` are the processes to which a crash breaks the link. `step` is the number from which
    `Model.schedule` gets the step's `Choice`. `updates` are its `Tables.peer_updates`.
    """

    state: int
    sent: tuple[int, ...]
    cuts: tuple[int, ...]
    record: int
    cost: int
    is_crash: bool
    is_ignored: bool
    step: int
    updates: Sequence[tuple[int, int]]


class Event(NamedTuple):
    """A timer, an action or a request of process `slot`.

    `kind` numbers its name, and `name` that together with its arguments.
    """

    slot: int
    kind: int
    name: int
    is_timer: bool


class Model:
    """A scenario's states and steps as small integers, for one series of guided runs.

    `found` has the initial state and the schedule of each violated or reached property. With
    `fills_rows`, every step of a local state other than a delivery is computed even if no run takes
    it, because coverage needs them. `patience` is given if the property has `patient` rules.
    `style` is one of `STYLES`, and `cap` hides some timers and actions. `admits` is as in `Plan`.

    `values_read` is the total size of the local states for which `outcomes` was called. If
    `new_kinds` is set, it gets each new local state.
    """

    def __init__(
        self,
        starts: Sequence[World],
        checker: GuidedChecker,
        fills_rows: bool,
        patience: Patience | None = None,
        style: int = PLAIN,
        cap: Cap | None = None,
        admits: Callable[[int, int], bool] | None = None,
    ) -> None:
        self.starts, self.checker, self._fills_rows = starts, checker, fills_rows
        # For each of `initial_states`: its index in `starts`.
        self.start_indexes = weighted_starts(starts)
        self._patience = patience
        self.cap = cap
        self._admits = admits
        self.values_read = 0
        self.tables = tables = checker.tables
        self.found: dict[Property, tuple[int, tuple[Choice, ...]]] = {}
        self.values = Values(tables.names)
        self.new_kinds: NewKinds | None = None
        self._classes, self._events = Numbers(), Numbers()
        # The steps by their numbers.
        self.steps: list[Effect | Choice] = []
        # The ticks that each step stands for, if it skips some.
        self.repeats: dict[int, int] = {}
        self.idle_ticks: IdleTicks | None = None
        self._nodes = {
            slot: each
            for slot, each in enumerate(tables.processes)
            if isinstance(each, NodeProcess)
        }
        kinds = {
            slot: [each.kind for each in process.versions] for slot, process in self._nodes.items()
        }
        first = None
        if len(self._nodes) == 1:
            (slot,) = self._nodes
            first = tables.states[slot].values[self.initial_states()[0][0][slot]]
        self._columns = Columns(kinds, checker.reads, self.values, first)
        self.layout, groups = self._columns.layout, dict[int, list[int]]()
        for slot, (kind, *_) in kinds.items():
            groups.setdefault(self._columns.family(kind), []).append(slot)
        faults, property_checker = tables.faults, checker.property_checker
        # A continuation makes the undeclared writes in one order only, which may hide a difference.
        converging = property_checker.converging
        must_use_up_writes = any(prop.divergence.updates is None for prop in converging)
        self.setup = Setup(
            slots=len(tables.names),
            nodes=list(self._nodes),
            groups=[*groups.values()],
            acting=[s for s in kinds if any(each.happysim_handlers.actions for each in kinds[s])],
            is_ordered=tables.network.kind == "ordered",
            has_connections=tables.tracks_connections,
            is_duplicating=tables.network.kind == "duplicating",
            has_drops=bool(faults.drops),
            has_duplicates=bool(faults.duplicates) and tables.network.kind != "duplicating",
            has_crashes=bool(faults.crashes or faults.fills or faults.restarts or faults.resets),
            has_partitions=faults.blocks_links,
            has_outages=tables.uses_up and tables.loses_in_outages,
            uses_up=tables.uses_up,
            keeps_history=property_checker.keeps_history,
            checks_steps=property_checker.judges_steps,
            checks_ends=property_checker.judges_quiescence or must_use_up_writes,
            has_monitor=checker.monitor is not None,
            reset_cost=RESET,
            has_patience=patience is not None,
            redelivers=style == REDELIVERIES and len(self._nodes) > 1,
            floods=style == FLOODING,
        )
        self.pay, self.blocked, self.record = tables.pay, tables.blocked, tables.record
        self.updated = tables.updated
        self.is_lost = tables.is_lost

    @property
    def is_done(self) -> bool:
        """Whether every property has been violated or reached."""
        asked = self.checker.property_checker.properties[:-1]
        return bool(asked) and all(each in self.found for each in asked)

    def ignore_clocks(self) -> None:
        """Skip idle ticks from now on, and see no news in the clock readings of adopted objects."""
        self.idle_ticks, self._columns.masks_readings = IdleTicks(self.tables), True

    def initial_states(self) -> list[State]:
        """Return the initial states, each as often as runs are to draw it."""
        tables, found = self.tables, list[State]()
        for world in self.starts:
            states = [tables.state(slot, cell) for slot, cell in enumerate(world.cells)]
            flight = tables.in_flight(world.cells)
            found.append((states, flight, world.ledger, world.history_number))
        return [found[index] for index in self.start_indexes]

    # -- steps -----------------------------------------------------------------------------------

    def events(self, slot: int, state: int) -> list[int]:
        """Return numbers for the timers, actions and calls that are enabled in a local state."""
        if self._fills_rows:
            self.tables.own_effects(slot, state)
        events = self.tables.events(slot, state)
        numbers = []
        for event in events:
            # An action with nothing to choose from must not hide that a run has ended.
            may_hide_end = self.setup.checks_ends and event.kind == "act"
            if not may_hide_end or self._event_effects(slot, state, event):
                numbers.append(self._events[slot, event])
        return numbers

    def _event_effects(self, slot: int, state: int, event: local_step.Event) -> list[Effect]:
        effects = self.tables.event_effects(slot, state, event)
        self.tables.surcharges.add_call(slot, state, None, effects)
        if self.cap is None:
            return effects
        return self.cap.allowed(slot, state, event, effects)

    def event(self, number: int) -> Event:
        """Describe the event with a `number` from `events`."""
        slot, (kind, what, *_) = self._events.by_number[number]
        text, names = str(what) if kind in ("act", "fire") else "", self._classes
        is_timer = kind == "fire" and not is_named(text, (WAKE, BEGIN))
        return Event(slot, names[kind, action_name(text)], names[kind, text], is_timer)

    def is_patient(self, event: int) -> bool:
        """Return whether `event` is a timer that must wait for messages."""
        slot, (kind, what, *_) = self._events.by_number[event]
        if self._patience is None or kind != "fire":
            return False
        return self._patience(Choice(Kind.FIRE, self.tables.names[slot], "", str(what)))

    def outcomes(self, slot: int, state: int, what: int, which: int) -> list[Outcome]:
        """Return the outcomes of a step of process `slot` in the local `state`.

        `what` is `DELIVERY` or `EVENT`, and `which` the number of that message or event. With
        `FAULT`, return the outcomes of all the process's faults.
        """
        tables = self.tables
        self.values_read += tables.surcharges.state_size(slot, state)
        if what == DELIVERY:
            effects = tables.delivery_effects(slot, state, which)
            tables.surcharges.add_call(slot, state, which, effects)
            if tables.uses_up:
                effects = effects + tables.ignored_effects(slot, state, which)
        elif what == EVENT:
            event = self._events.by_number[which][1]
            effects = self._event_effects(slot, state, event)
            if self.idle_ticks and (skip := self.idle_ticks.skipped(slot, state, event)):
                # A run draws one outcome. A single tick changes the order of later deadlines.
                self.repeats |= {len(self.steps) + at: skip[0] for at in range(_SKIP_ODDS)}
                effects = [skip[1]] * _SKIP_ODDS + effects
        else:
            effects = tables.fault_effects(slot, state)
        if self._admits is not None:
            effects = [e for e in effects if e.raised is None and self._admits(slot, e.state)]
        if self.checker.recorder is not None and what != FAULT:
            envelope = which if what == DELIVERY else NOWHERE
            self.checker.recorder.add_steps(len(self.steps), effects, slot, state, envelope)
        steps, batches, outcomes = self.steps, tables.batches.values, []
        for effect in effects:
            after, sent, sends, record, cost, choice, _, _, _ = effect
            cuts: tuple[int, ...] = ()
            for target, number in sends:
                batch = batches[number]
                if batch and batch[0] == "cut":
                    cuts += (target,)
                else:
                    sent += batch
            is_ignored = cost == IGNORED
            is_crash = cost != 0 and not is_ignored and choice.is_crash
            updates = tables.peer_updates(effect) if self.setup.has_connections else ()
            parts = after, sent, cuts, record, cost, is_crash, is_ignored, len(steps), updates
            outcomes.append(tuple.__new__(Outcome, parts))
            steps.append(effect)
        return outcomes

    def message_fault(self, message: int, cost: int) -> int:
        """Return a number for the step that duplicates or drops `message`, as its `cost` says.

        Return -1 if the scenario does not allow the drop.
        """
        envelope, names = self.tables.envelopes.values[message], self.tables.names
        source, target = names[envelope.source], names[envelope.target]
        if cost == DROP and not self.tables.faults.may_drop(source, target):
            return -1
        kind = Kind.DUPLICATE if cost == DUPLICATE else Kind.DROP
        return self._step(Choice(kind, target, source, envelope.text, in_outage=cost >= LOST))

    def outage_cost(self, message: int, state: int) -> int:
        """Return the one of `Tables.outage_costs` for `message`, whose receiver is in `state`."""
        envelope = self.tables.envelopes.values[message]
        costs = self.tables.outage_costs(envelope.target, state)
        return costs[envelope.source] if costs else FREE

    def partitions(self, fault_state: int) -> list[tuple[int, int]]:
        """Return (next fault state, step number) for each partition or heal in `fault_state`."""
        faults = self.tables.fault_budgets.network_faults(fault_state)
        return [(after, self._step(choice)) for after, choice in faults]

    def _step(self, step: Effect | Choice) -> int:
        self.steps.append(step)
        return len(self.steps) - 1

    def check_raise(self, slot: int, step: int) -> int:
        """See `GuidedChecker.check_raise`."""
        effect = self.steps[step]
        assert isinstance(effect, Effect)
        return self.checker.check_raise(slot, effect)

    def schedule(self, steps: Sequence[int]) -> tuple[Choice, ...]:
        """Convert the step numbers `steps` of a guided run to a schedule of choices."""
        taken = (self.steps[each] for each in steps for _ in range(self.repeats.get(each, 1)))
        return tuple(each if isinstance(each, Choice) else each.choice for each in taken)

    def note_found(self, start: int, steps: Sequence[int]) -> None:
        """Record `steps` from `initial_states()[start]` as the schedule of each new finding."""
        new = [prop for prop in self.checker.property_checker.findings if prop not in self.found]
        path = Path(self.start_indexes[start], self.schedule(steps))
        self.found.update(dict.fromkeys(new, path))
        if self.checker.recorder is not None:
            self.checker.recorder.add_findings(new, path)

    # -- what counts for novelty -----------------------------------------------------------------

    def reads(self) -> tuple[list[list[int]], list[bool], bool, bool, bool]:
        """Return what properties have read: (fields, whole, history, fault_state, messages).

        These are the attributes of `Reads`. They decide the results of `layout`.
        """
        reads = self.checker.reads
        fields = [list(each) for each in reads.fields]
        return fields, list(reads.whole), reads.history, reads.fault_state, reads.messages

    def local(self, slot: int, state: int) -> tuple[int, bool, tuple[Frozen, ...]]:
        """Return a local state as the number of its layout, whether it is up, and its values.

        A client script has no layout, for which the number is -1; see `Columns.split`.
        """
        process = self._nodes.get(slot)
        if process is None:
            return -1, True, ()
        value = self.tables.states[slot].values[state]
        kind = process.at(value).kind if process.upgrades else process.kind
        layout, content = self._columns.split(kind, value)
        if self.new_kinds is not None:
            self.new_kinds.add_state(layout, content)
        return layout, value.status == local_step.UP, content

    def message(self, number: int) -> tuple[int, int, int, Frozen, int]:
        """Return a message's sender, receiver, number of its class, value, and key of its queue."""
        source, target, content, _, text, _ = self.tables.envelopes.values[number]
        _, queue = self.tables.envelopes.queue_of(number)
        return source, target, self._classes[message_class(text)], content, queue
