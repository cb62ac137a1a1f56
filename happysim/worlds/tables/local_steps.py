"""The transition cache: each local step of a process is computed once.

    (process, local state, event) -> (new local state, messages sent, history records)

A protocol has many global states but few local ones, so its Python code runs only on a cache miss.
Related techniques are LTSmin's transition caching and local model checking (Guerraoui and
Yabandeh, 2011). `tables.py` combines these steps with inboxes, fault budgets and histories.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from happysim.content.freeze import Frozen
from happysim.content.overriding import overriding
from happysim.errors import HappysimError, NoClock, ProtocolError
from happysim.model.choice import BUDGET_OF, Choice, Kind
from happysim.model.crash_point import (
    FLUSH_OF_RESTART,
    FLUSH_OF_START,
    OMISSIONS_MAX,
    RETURN,
    all_omissions,
    count_omissions,
    some_omissions,
)
from happysim.model.disk import LOSSES_MAX, DiskFault
from happysim.model.external_control import raise_if_external
from happysim.model.fault_text import split_spared
from happysim.model.faults import Faults
from happysim.model.network import Delivery
from happysim.model.note import joined, sampled
from happysim.model.program_control import RunsDiffer
from happysim.model.program_node import ProgramNode, is_program
from happysim.model.raised import AfterRaise, Misused
from happysim.model.script import Operation
from happysim.model.waivers import UNCONFIRMED_HANDLERS
from happysim.sandbox.hidden_state import HiddenState, UndoneChange
from happysim.sandbox.internal_errors import raise_if_internal
from happysim.sandbox.watchdog import end_if_out_of_memory
from happysim.step.announcements import Announced, Moment, announced
from happysim.step.crash_points import interrupted
from happysim.step.field_cache import FieldCache, can_cache
from happysim.step.guard_error import GuardError
from happysim.step.local_step import FAILING, UP, Event, NodeState, Outcome
from happysim.step.numbered_steps import NumberedSteps, can_number
from happysim.step.process import NodeProcess, Process
from happysim.worlds.clients import Clients
from happysim.worlds.tables.envelopes import Envelopes
from happysim.worlds.tables.journal import DELIVER, OWN, Entry
from happysim.worlds.tables.lookup_caches import Choices
from happysim.worlds.tables.past_updater import PastUpdater
from happysim.worlds.tables.rows import (
    COST_OF,
    COSTS,
    CRASH,
    FAIL,
    FREE,
    IGNORED,
    NOWHERE,
    RESTART,
    Effect,
    Envelope,
    Numbering,
)

if TYPE_CHECKING:
    from happysim.worlds.real_steps.step_log import StepLog

# The messages that a process sends to itself, and the batch that it sends to each other one.
_Posted = tuple[tuple[int, ...], tuple[tuple[int, int], ...]]
# Notes on steps, each with the slot of its process.
StepNotes = frozenset[tuple[int, str]]
# Builds a named tuple from all its items in half the time of its constructor.
_new = tuple.__new__
# Aliases, because looking up an enum member is slow in Python 3.11.
_DELIVER, _INVOKE, _CRASH = Kind.DELIVER, Kind.INVOKE, Kind.CRASH
# A node with `MANY_STATES` local states gets a `FieldCache`. The count is checked once every
# `_MISSES_PER_CHECK` cache misses.
MANY_STATES, _MISSES_PER_CHECK = 1000, 512
# A model in one node gets `NumberedSteps` once the steps of this many states have been listed.
ONE_NODE_STATES = 64
_TOO_MANY_LOSSES = sampled(
    f"a crash can lose unsynced writes in more than {LOSSES_MAX} ways, and only some were tried; "
    'for a proof, sync more often, or write unsynced_loss="in order" if they go to one log'
)


class LocalSteps:
    """The numbered local states and messages of some processes, and the steps between them."""

    symmetric: tuple[tuple[str, ...], ...] = ()
    # Whether these are not the user's own steps; see `with_lowering`.
    is_lowered = False

    def __init__(self, processes: Sequence[Process], network: Delivery, faults: Faults) -> None:
        self.processes = tuple(processes)
        # The processes other than client scripts.
        self.nodes = [each for each in processes if isinstance(each, NodeProcess)]
        # The object that computes the steps of each process.
        self._runners: list[Process | FieldCache | NumberedSteps] = list(processes)
        self.names = tuple(process.name for process in processes)
        self.slot_of = {name: slot for slot, name in enumerate(self.names)}
        self.network, self.faults, self.budgets = network, faults, faults.budgets
        self._has_faults = any(faults.budgets)
        # Whether a crash may leave outgoing links as they are. Programs have their own sockets.
        self.spares_links = network.outlives_sender and not self._program_kinds()
        slots = range(len(processes))
        self.states = [Numbering() for _ in slots]
        received = [process.site.messages for process in processes]
        self.envelopes = Envelopes(len(processes) if network.has_connections else 0, received)
        self.batches = Numbering(())
        self.record_batches = Numbering(())
        self.misses = 0
        # If this is False, each new step runs the handler as it was written.
        self.caches_by_field = True
        # A snapshot of the state that handlers can reach outside their fields, taken when a search
        # began.
        self.hidden_state: HiddenState | None = None
        # The calls of `World.take`, by which a property may explore the futures of a state.
        self.taken = 0
        self.pasts: PastUpdater | None = None
        # Called with the slot, the state and the delivered message, or None, of each new step.
        self.on_computed: Callable[[int, int, int | None], None] | None = None
        # Which steps were computed, in order.
        self.journal: list[Entry] = []
        # If set, a `ProtocolError` ends its step instead of the search, and is stored here under
        # its message. See `Scenario`.
        self.errors: dict[str, HappysimError] | None = None
        self._deliveries: list[dict[tuple[int, int], list[Effect]]] = [{} for _ in slots]
        # Whether consuming an ignored message is a step. A search omits those steps if none of its
        # properties depends on them; see `using_up`.
        self.uses_up = True
        self.has_all_crashes = False
        # The parts by which a search may exclude a state; see `search/constrained_crashes.py`.
        self.constrained: frozenset[str] = frozenset()
        # Why the steps lack some partial broadcasts, or "" if they have all.
        self.broadcast_gap = ""
        # By slot: the last computed step inside which a node may crash.
        self.interruptible: dict[int, Outcome] = {}
        # By slot: each first `on_start` that ran before the initial state, and its outcome if the
        # node may crash inside it.
        self.early_starts: dict[int, Choice] = {}
        self.interruptible_starts: dict[int, Outcome] = {}
        # By slot: the same start with its least and its greatest draws; see `varied_draws.py`.
        self.other_starts: dict[int, tuple[Choice, ...]] = {}
        # The crashes behind each further initial state, by its cells and its fault state, and why
        # some such states are missing; see `start_crashes.py`.
        self.start_crashes: dict[tuple[tuple[int, ...], int], tuple[Choice, ...]] = {}
        self.start_gap = ""
        # Whether a first `on_start` is a step only because of `partial_sends`.
        self.has_deferred_start = False
        # Whether the scenario took steps of its own to reach each of its initial states. It has
        # then chosen the run up to there, in which no search could inject a crash.
        self.has_prefix = False
        # The outcomes of each delivery that change nothing.
        self._ignored: list[dict[tuple[int, int], list[Effect]]] = [{} for _ in slots]
        self._own: list[dict[int, tuple[list[Effect], list[Effect]]]] = [{} for _ in slots]
        self._events: list[dict[int, tuple[Event, ...]]] = [{} for _ in slots]
        self._by_event: list[dict[tuple[int, Event], list[Effect]]] = [{} for _ in slots]
        # The deliveries with clock readings that replays have taken.
        self._replayed: list[dict[tuple[int, Event], list[Effect]]] = [{} for _ in slots]
        # Maps the messages that a step sends to `Effect.own` and `Effect.sends`.
        self._posted: list[dict[tuple[Any, Any], _Posted]] = [{} for _ in slots]
        # Maps an envelope to the event and the choice of its delivery.
        self._arrivals: dict[int, tuple[Event, Choice]] = {}
        self._choices = Choices()
        # The steps of the nodes whose handlers wait, of which real coroutines repeat some.
        self.step_log = self._new_step_log()

    def known_choices(self) -> list[Choice]:
        """Return the choices of the local steps that were computed so far."""
        return [*self._choices.values()]

    def _new_step_log(self) -> StepLog | None:
        if not self.has_waiting_handlers or UNCONFIRMED_HANDLERS in self.allows:
            return None
        from happysim.worlds.real_steps.step_log import StepLog  # noqa: PLC0415 - for a quick start

        return StepLog(self.processes, [numbering.values for numbering in self.states])

    def confirm_steps(self) -> None:
        """Repeat some of the new steps on real coroutines. May raise `HandlerDiffers`."""
        if self.step_log is not None:
            self.step_log.confirm_batch()

    @property
    def clients(self) -> Clients:
        """The scripts and the nodes that are clients."""
        return Clients(self.processes)

    @property
    def assumptions(self) -> tuple[str, ...]:
        """The assumptions, for a verdict, of the node classes and the objects they adopt."""
        versions = [version for node in self.nodes for version in node.versions]
        texts = {text for version in versions for text in version.assumed}
        texts.update(text for process in self.processes for text in process.site.assumed)
        texts.update(self.envelopes.assumed)
        texts -= {FLUSH_OF_START, FLUSH_OF_RESTART}  # See `crash_gap`.
        of_classes = (version.kind.happysim_assumption() for version in versions)
        return (*filter(None, of_classes), *sorted(texts))

    @property
    def step_notes(self) -> StepNotes:
        """The assumptions and doubts that the steps have met, for a worker to send back."""
        processes = enumerate(self.processes)
        notes = [(slot, note) for slot, process in processes for note in process.site.assumed]
        return frozenset([*notes, *((0, note) for note in self.envelopes.assumed)])

    def add_step_notes(self, notes: StepNotes) -> None:
        """Add the `step_notes` of other tables for the same processes."""
        for slot, note in notes:
            self.processes[slot].site.assumed.add(note)

    @property
    def held_fixed(self) -> tuple[str, ...]:
        """Notes on the bounds within which programs were explored, and on history variables."""
        found = [text for kind in self._program_kinds() for text in kind.happysim_held_fixed()]
        return (*found, *(self.pasts.notes() if self.pasts else ()))

    def note_early_start(self, slot: int, start: Choice) -> None:
        """Record that `start`, the last computed step of `slot`, precedes the initial state."""
        self.early_starts[slot] = start
        if outcome := self.interruptible.get(slot):
            self.interruptible_starts[slot] = outcome

    def crash_points_of_start(self, slot: int) -> list[str]:
        """Return the text of each crash inside the early start of the node `slot`."""
        process = self.processes[slot]
        outcome = self.interruptible_starts.get(slot)
        if outcome is None or not isinstance(process, NodeProcess) or is_program(process.kind):
            return []
        is_ordered = self.network.kind == "ordered"
        # No crash before the handler stands for one inside it, so each counts.
        crashes = interrupted(
            process.disk, outcome, is_ordered, exact=True, omissions=self._omissions
        )
        return [point.text for point, _, _ in crashes]

    @property
    def gap(self) -> str:
        """The reason why the programs were explored incompletely, or "" if there is none.

        If there is one, no property can be reported to hold.
        """
        return joined(kind.happysim_gap() for kind in self._program_kinds())

    @property
    def crash_gap(self) -> str:
        """The reason why some crashes are missing, or "" if there is none."""
        versions = (version for node in self.nodes for version in node.versions)
        has_omitted = any(version.disk.has_omitted_losses for version in versions)
        return _TOO_MANY_LOSSES if has_omitted else self.start_gap or self._flush_gap()

    def _flush_gap(self) -> str:
        """Return why a flush that a crash could interrupt has no crash point, or ""."""
        faults = self.faults
        crashable = (node for node in self.nodes if node.name in (faults.crashable or self.names))
        noted = {text for node in crashable for text in node.site.assumed}
        # A crash inside a restart follows another one.
        crashes_again = faults.crashes > 1 or bool(faults.crashes and faults.fills)
        if FLUSH_OF_START in noted and (crashes_again or (faults.crashes and faults.start_crashes)):
            return FLUSH_OF_START
        return FLUSH_OF_RESTART if FLUSH_OF_RESTART in noted and crashes_again else ""

    @property
    def has_flushing_objects(self) -> bool:
        """Whether a connected object flushes its durable part by itself."""
        kinds = (version.kind for node in self.nodes for version in node.versions)
        connections = (getattr(kind, "connection", None) for kind in kinds)
        return any(getattr(connection, "has_sync", False) for connection in connections)

    @property
    def has_waiting_handlers(self) -> bool:
        """Whether a node has `async def` handlers, now or after an upgrade."""
        versions = (version for node in self.nodes for version in node.versions)
        return any(version.kind.happysim_routines is not None for version in versions)

    def _program_kinds(self) -> list[type[ProgramNode]]:
        return [each.kind for each in self.nodes if issubclass(each.kind, ProgramNode)]

    @property
    def after_raise(self) -> AfterRaise:
        """What follows an exception in a handler."""
        return self.nodes[0].after_raise if self.nodes else AfterRaise.END

    @property
    def call_seconds(self) -> float | None:
        """The limit on the CPU time of a handler, if there is one."""
        return self.nodes[0].call_seconds if self.nodes else None

    @property
    def allows(self) -> tuple[str, ...]:
        """The side effects that handlers may have, and the waived witnesses; see `World.of`."""
        return tuple(sorted(self.processes[0].site.allows))

    def using_up(self, uses_up: bool) -> overriding:
        """Set, within a `with` block, whether a delivery that changes nothing counts as a step."""
        return overriding(self, "uses_up", uses_up)

    @property
    def hides_messages(self) -> bool:
        """Whether steps are omitted whose only effect is on the messages in flight."""
        hides_crashes = bool(self.faults.crashes) and not self.has_all_crashes
        return hides_crashes or (self.network.kind == "unordered" and not self.uses_up)

    def include_all_crashes(self) -> None:
        """From now on, list the crashes inside handlers that differ from others only in messages.

        `crash_point.py` says which searches need them. Cached steps are computed again.
        """
        if self.has_all_crashes:
            return
        self.has_all_crashes = True
        self._recompute_crashes()

    def constrain(self, parts: frozenset[str]) -> None:
        """From now on, list the crashes inside handlers that a constraint on `parts` may hide."""
        if not parts <= self.constrained:
            self.constrained |= parts
            self._recompute_crashes()

    def _recompute_crashes(self) -> None:
        size = len(self.journal)
        for slot in self.interruptible:
            self._forget_steps(slot)
        for what, slot, state, number in self.journal[:size]:
            if what == DELIVER:
                self.delivery_effects(slot, state, number)
            elif what == OWN:
                self.own_effects(slot, state)
        del self.journal[size:]

    def hidden_crashes(self, slot: int, state: int, message: int, part: str) -> list[Effect]:
        """Compute the crashes inside handlers that `constrain` would add for `part`.

        They are those of process `slot` in `state` that deliver `message`, or none if that is
        `NOWHERE`. This serves a search that knows at which local steps its bound cuts a run.
        """
        if message == NOWHERE:
            _, listed = self.own_effects(slot, state)
            ways = list(self.restarts(slot, self.states[slot].values[state]))
            for event in self.events(slot, state):
                if not _only_raises(self.event_effects(slot, state, event)):
                    ways.append((event, self._own_choice(slot, event), FREE))
        else:
            listed = self.delivery_effects(slot, state, message)
            ways = [(*self.arrival(message), FREE)]
        if slot not in self.interruptible:
            return []
        with overriding(self, "constrained", self.constrained | {part}):
            effects = [effect for way in ways for effect in self.effects_of(slot, state, *way)]
        return [effect for effect in effects if effect.choice.crashing and effect not in listed]

    def _forget_steps(self, slot: int) -> None:
        self._deliveries[slot].clear()
        self._own[slot].clear()
        self._replayed[slot].clear()
        # Keep the stand-in for an action whose guard has failed.
        known = self._by_event[slot]
        self._by_event[slot] = {key: made for key, made in known.items() if _only_raises(made)}

    def crash_effects(self, slot: int, state: int, wanted: str | None = None) -> list[Effect]:
        """Return the possible crashes of process `slot` in `state`, if crashes have a budget.

        If `wanted` is given, return only the crash with that text.
        """
        made: list[Effect] = []
        disk, spared = (None, None) if wanted is None else split_spared(wanted)
        value = self.states[slot].values[state]
        fails = isinstance(value, NodeState) and value.status == FAILING
        if self.budgets[CRASH - 1] or fails:
            for event in self.processes[slot].crashes(value):
                assert isinstance(event.what, DiskFault)
                choice = self._choices[event.kind, self.names[slot], "", event.text, ""]
                if disk in (None, choice.what):
                    is_free = fails and event.what.budget == "crashes"
                    cost = FAIL if is_free else COSTS[event.what.budget]
                    for crash in self.effects_of(slot, state, event, choice, cost):
                        made += self._sparing(crash, spared)
        return made

    def _sparing(self, crash: Effect, wanted: Sequence[str] | None) -> list[Effect]:
        """Return `crash`, and a variant for each set of the links that it may leave as they are.

        If `wanted` is given, return only the one that spares the links to those processes.
        """
        if wanted == () or not self.spares_links:
            return [] if wanted else [crash]
        emptied = [to for to, batch in crash.sends if "cut" in self.batches.values[batch]]
        if wanted is None:
            sets = self.spared_sets(emptied)
        else:
            named = tuple(to for to in emptied if self.names[to] in wanted)
            sets = [named] if len(named) == len(wanted) else []
        return [
            crash._replace(
                sends=tuple(sent for sent in crash.sends if sent[0] not in spared),
                choice=crash.choice.sparing([self.names[to] for to in spared]),
            )
            for spared in sets
        ]

    def spared_sets(self, receivers: Sequence[int]) -> list[tuple[int, ...]]:
        """Return the sets of `receivers` whose links a crash may spare, the smallest first."""
        if not self.spares_links:
            return [()]
        sets = self._omissions([[receiver] for receiver in receivers])
        return sorted(sets, key=lambda spared: (len(spared), spared))

    def other_faults(self, slot: int, value: Any) -> Iterator[tuple[Event, Choice, int]]:
        """Yield the faults of process `slot` in the local state `value`, other than crashes."""
        yield from self.restarts(slot, value)
        yield from self.disk_fills(slot, value)
        yield from self.resets(slot, value)

    def resets(self, slot: int, value: Any) -> Iterator[tuple[Event, Choice, int]]:
        """Yield the reset of each connection of a process, if `Faults.resets` is set."""
        return iter(())

    def disk_fills(self, slot: int, value: Any) -> Iterator[tuple[Event, Choice, int]]:
        """Yield the steps that fill or free the disk of a process, if `Faults.fills` is set."""
        process = self.processes[slot]
        if self.faults.fills and isinstance(process, NodeProcess):
            for event in process.disk_fills(value):
                choice = Choice(Kind(event.kind), self.names[slot])
                yield event, choice, COSTS[BUDGET_OF[choice.kind]]

    def restarts(self, slot: int, value: Any) -> Iterator[tuple[Event, Choice, int]]:
        """Yield each way in which a process can restart, if restarts have a budget."""
        process = self.processes[slot]
        if self.budgets[RESTART - 1] and isinstance(process, NodeProcess):
            for event in process.restarts(value):
                choice = self._choices[event.kind, self.names[slot], "", event.text, ""]
                cost = COSTS[event.what.budget] if isinstance(event.what, DiskFault) else RESTART
                yield event, choice, cost

    def ignored_effects(self, slot: int, state: int, number: int) -> list[Effect]:
        """Return the effects of delivering message `number` in which its receiver ignores it.

        The list is empty unless such deliveries count as steps (`uses_up`). Call `delivery_effects`
        first.
        """
        if not self.uses_up:
            return []
        made = self._ignored[slot].get((state, number), [])
        if made and made[0].cost != IGNORED:
            # Converted lazily, because many searches do not need these.
            made = [_new(Effect, (*each[:4], IGNORED, *each[5:])) for each in made]
            self._ignored[slot][state, number] = made
        return made

    def receives(self, slot: int, state: int) -> bool:
        """Return whether process `slot` can receive messages in `state`, that is, is up."""
        value = self.states[slot].values[state]
        return not isinstance(value, NodeState) or value.status == UP

    def delivery_effects(self, slot: int, state: int, number: int) -> list[Effect]:
        """Return the cached effects of delivering message `number`, except those that ignore it.

        Effects with a cost are crashes inside the handler.
        """
        known = self._deliveries[slot].get((state, number))
        if known is None:
            event, choice = self._arrivals.get(number) or self.arrival(number)
            known = made = self.effects_of(slot, state, event, choice, FREE)
            if (len(made) != 1 or made[0].idle) and not self.network.consumes_no_ops:
                idle = made if len(made) == 1 else [each for each in made if each.idle]
                if idle:
                    self._ignored[slot][state, number] = idle
                    known = [each for each in made if not each.idle] if len(made) > 1 else []
            self._deliveries[slot][state, number] = known
            self.journal.append((DELIVER, slot, state, number))
            if self.on_computed is not None:
                self.on_computed(slot, state, number)
        return known

    def arrival(self, number: int) -> tuple[Event, Choice]:
        """Return the event and the choice that deliver the message `number`."""
        envelope: Envelope = self.envelopes.values[number]
        source, target = self.names[envelope.source], self.names[envelope.target]
        parts = "deliver", envelope.message, source, envelope.operation, (), envelope.stamp, "", ""
        event = _new(Event, parts)
        made = self._arrivals[number] = event, Choice(_DELIVER, target, source, envelope.text)
        return made

    def raising_effects(self, slot: int) -> Iterator[Effect]:
        """Yield the steps of process `slot` computed so far in which a handler raised."""
        known = [*self._deliveries[slot].values(), *(own for own, _ in self._own[slot].values())]
        known += [faults for _, faults in self._own[slot].values()]
        return (effect for effects in known for effect in effects if effect.raised is not None)

    def free_effects(self, slot: int) -> Iterator[tuple[int, int, Effect]]:
        """Yield the steps of process `slot` computed so far, other than faults.

        Each is (local state before it, delivered message or `NOWHERE`, effect).
        """
        for known in (self._deliveries[slot], self._ignored[slot]):
            for (state, envelope), effects in known.items():
                yield from ((state, envelope, e) for e in effects if not e.choice.crashing)
        for state, (own, _) in self._own[slot].items():
            yield from ((state, NOWHERE, effect) for effect in own)

    def own_effects(self, slot: int, state: int) -> tuple[list[Effect], list[Effect]]:
        """Return the cached steps of `slot` in `state` that need no message, and its faults."""
        known = self._own[slot].get(state)
        if known is None:
            value = self.states[slot].values[state]
            own: list[Effect] = []
            for event in self.events(slot, state):
                own += self.event_effects(slot, state, event)
            faults: list[Effect] = []
            if self._has_faults or getattr(value, "status", UP) == FAILING:
                faults += [each for each in own if each.cost]
                own = [each for each in own if not each.cost] if faults else own
                faults += self.fault_effects(slot, state)
            known = self._own[slot][state] = own, faults
            self.journal.append((OWN, slot, state, 0))
            if self.on_computed is not None:
                self.on_computed(slot, state, None)
        return known

    def fault_effects(self, slot: int, state: int) -> list[Effect]:
        """Compute the crashes between handlers, and the `other_faults` of a process."""
        value, faults = self.states[slot].values[state], self.crash_effects(slot, state)
        for event, choice, cost in self.other_faults(slot, value):
            faults += self.effects_of(slot, state, event, choice, cost)
        return faults

    def events(self, slot: int, state: int) -> tuple[Event, ...]:
        """Return the events of process `slot` in `state` that need no message, such as timers."""
        known = self._events[slot].get(state)
        if known is None:
            if len(self._events[slot]) == ONE_NODE_STATES and len(self.processes) == 1:
                self._number_fields()
            value = self.states[slot].values[state]
            try:
                known = tuple(self._runners[slot].events(value))
            except GuardError as error:
                known = (Event("act", error.action),)
                choice = Choice(Kind.ACT, self.names[slot], "", error.action)
                ended = self._numbered(slot, state, known[0], self._misused(error), choice, FREE)
                self._by_event[slot][state, known[0]] = [ended]
            self._events[slot][state] = known
        return known

    def event_effects(self, slot: int, state: int, event: Event) -> list[Effect]:
        """Return the cached effects of one `event` that needs no message, on process `slot`.

        The other events that are enabled in `state` are not computed.
        """
        key = state, event
        known = self._by_event[slot].get(key)
        if known is None:
            choice = self._own_choice(slot, event)
            known = self._by_event[slot][key] = self.effects_of(slot, state, event, choice, FREE)
        return known

    def replayed_effects(
        self, slot: int, state: int, event: Event, choice: Choice, cost: int = FREE
    ) -> list[Effect]:
        """Like `effects_of`, but cached, for a delivery whose `event` has clock readings.

        A search seldom repeats a reading, but a run is replayed to save it and again to draw it.
        """
        known = self._replayed[slot].get((state, event))
        if known is None:
            known = self.effects_of(slot, state, event, choice, cost)
            self._replayed[slot][state, event] = known
        return known

    def _own_choice(self, slot: int, event: Event) -> Choice:
        what = str(event.what) if event.kind in ("fire", "act") else ""
        return self._choices[event.kind, self.names[slot], "", what, ""]

    def reading_effects(
        self,
        slot: int,
        state: int,
        cause: int | Event,
        readings: tuple[int, ...],
        crashing: str = "",
    ) -> list[Effect]:
        """Run the handler of the message or event `cause` with clock `readings`, uncached.

        If `crashing` names a crash inside the handler, return only that one.
        """
        if isinstance(cause, int):
            event, choice = self.arrival(cause)
        else:
            event = cause
            choice = Choice(Kind(event.kind), self.names[slot], "", str(event.what or ""))
        if crashing:
            choice = replace(choice, crashing=crashing)
        return self.effects_of(slot, state, event._replace(readings=readings), choice, FREE)

    def effects_of(  # noqa: PLR0912 - a call for each part would slow every step
        self, slot: int, state: int, event: Event, choice: Choice, cost: int
    ) -> list[Effect]:
        """Run process `slot` on `event` in `state`, and return an `Effect` for each outcome.

        Each is labelled with `choice`, and with the fault budget `cost`. Crashes inside the handler
        come last, and only those with a new outcome are included. If `choice.crashing` is set, only
        that crash is returned.
        """
        self.misses += 1
        if not self.misses % _MISSES_PER_CHECK and self.caches_by_field:
            self._cache_by_field()
        before = self.states[slot].values[state]
        made: list[Effect] = []
        crashes: list[Effect] = []
        if wanted := choice.crashing:
            choice = replace(choice, crashing="")
        # Runs hit a `FieldCache` with about a third of their deliveries, which does not pay. A
        # search that lists all steps of many states does far better.
        is_direct = event.kind == "deliver" and len(self._own[slot]) < MANY_STATES
        runners = self.processes if is_direct or event.choosing else self._runners
        try:
            if self.hidden_state is not None and self.hidden_state.guards_steps:
                outcomes = self.hidden_state.guarded(self.processes[slot].run, before, event)
            else:
                outcomes = runners[slot].run(before, event)
        except ProtocolError as error:
            outcomes = [self._misused(error)]
        for outcome in outcomes:
            taken = choice
            if choice.kind is _INVOKE and outcome.sends:
                to, sent, operation = outcome.sends[0]
                what = f"{to} {self.envelopes.text(sent, operation)}"
                taken = self._choices[_INVOKE, choice.node, choice.source, what, outcome.choosing]
            elif outcome.choosing:
                about = choice.kind, choice.node, choice.source, choice.what, outcome.choosing
                taken = self._choices[about]
            if outcome.progress is None:
                made.append(self._numbered(slot, state, event, outcome, taken, cost))
            elif outcome.state.status == FAILING:
                moments = self._moments(slot, outcome, outcome)
                sent_in = announced(moments, RETURN) if moments else None
                made.append(self._numbered(slot, state, event, outcome, taken, cost, sent_in))
            else:
                made.append(self._numbered(slot, state, event, outcome, taken, cost))
                crashes += self._crashes_inside(slot, state, event, outcome, taken, wanted)
        if self.step_log is not None:
            self.step_log.add(slot, state, event, outcomes, made)
        if crashes and not wanted:
            # Merge runs that differ only in choices that the handler made after the crash.
            made += reversed({each[:5]: each for each in reversed(crashes)}.values())
        return crashes if wanted else made

    def _cache_by_field(self) -> None:
        """Cache handlers by the fields they read, in nodes with `MANY_STATES` states or more."""
        for slot, process in enumerate(self.processes):
            is_large = len(self.states[slot]) >= MANY_STATES
            if is_large and self._runners[slot] is process and can_cache(process):
                assert isinstance(process, NodeProcess)
                with suppress(HappysimError):  # Its calls of `type` cannot be redirected.
                    self._runners[slot] = FieldCache(process)

    def _number_fields(self) -> None:
        """Compute the steps of the only process with `NumberedSteps`, if that suits it."""
        process = self.processes[0]
        if not self.caches_by_field:
            return
        if isinstance(process, NodeProcess) and can_cache(process) and can_number(process):
            with suppress(HappysimError):  # Its calls of `type` cannot be redirected.
                self._runners[0] = NumberedSteps(process)

    def _crashes_inside(
        self, slot: int, state: int, event: Event, outcome: Outcome, choice: Choice, wanted: str
    ) -> Iterator[Effect]:
        process = self.processes[slot]
        assert isinstance(process, NodeProcess)
        disk, is_ordered = process.at(outcome.state).disk, self.network.kind == "ordered"
        moments: list[Moment] = []
        self.interruptible[slot] = outcome
        crashes = interrupted(
            disk,
            outcome,
            is_ordered,
            wanted,
            exact=self.has_all_crashes,
            constrained=self.constrained,
            omissions=self._omissions,
            spares_links=self.spares_links,
        )
        for point, left, surviving in crashes:
            crash = replace(choice, crashing=point._replace(spared=()).text)
            moments = moments or self._moments(slot, outcome, left)
            sent_in = announced(moments, point.sync, surviving) if moments else None
            effect = self._numbered(
                slot, state, event, left, crash, COST_OF[crash.budgets], sent_in
            )
            if is_ordered:
                # Keep a link that carries a message from this handler, so that it can arrive.
                sends = {**dict(self._cuts(slot)), **dict(effect.sends)}
                effect = effect._replace(sends=tuple(sends.items()))
            yield from self._sparing(effect, point.spared if wanted else None)

    def _omissions(self, links: Sequence[Sequence[int]]) -> Iterable[tuple[int, ...]]:
        """Return the sets of sends that a crash may stop, or a sample if there are too many."""
        if count_omissions(links) <= OMISSIONS_MAX:
            return all_omissions(links)
        self.broadcast_gap = sampled(
            f"a crash can interrupt a broadcast in more than {OMISSIONS_MAX:,} ways, and only some "
            "were tried; for a proof, use fewer nodes"
        )
        return some_omissions(links, is_symmetric=bool(self.symmetric))

    def _moments(self, slot: int, outcome: Outcome, left: Outcome) -> list[Moment]:
        """Return the moments of the handler behind `outcome`, or [] if no `Past` needs them.

        `left` is what remains of `outcome` after a crash.
        """
        has_records = any(what != "abandon" for what, _, _ in left.records)
        if self.pasts is None or not (left.sends or left.forged or has_records):
            return []
        process = self.processes[slot]
        assert isinstance(process, NodeProcess)
        assert outcome.progress is not None
        process = process.at(outcome.state)
        return process.moments(outcome.progress) if self.pasts.covers(process.kind) else []

    def _cuts(self, slot: int) -> tuple[tuple[int, int], ...]:
        """Return the `Effect.sends` by which a crash of node `slot` empties its ordered links."""
        cut = self.batches.number(("cut", slot))
        return tuple([(other, cut) for other in range(len(self.names)) if other != slot])

    def _misused(self, error: ProtocolError) -> Outcome:
        """Return the protocol's `error` as a step's outcome, if this search collects `errors`.

        Otherwise raise it.
        """
        raise_if_internal(error)
        raise_if_external(error)
        if self.errors is None or isinstance(error, NoClock | RunsDiffer | UndoneChange):
            raise error
        end_if_out_of_memory(error)
        self.errors[str(error)] = error
        return Outcome(None, raised=Misused("", str(error), ""))

    def _numbered(
        self,
        slot: int,
        before: int,
        event: Event,
        outcome: Outcome,
        choice: Choice,
        cost: int,
        sent_in: Announced | None = None,
    ) -> Effect:
        """Convert the `outcome` of `event` to an `Effect`, numbering its local state and messages.

        `before` is the number of the preceding local state of process `slot`. `sent_in` is set if a
        crash has cut the handler short.
        """
        # Unpack and build the tuples in one operation each: for many steps that is the only cost.
        value, sent, records, _, raised, delays, forged, _, _ = outcome
        if raised is not None:
            return Effect(-1, (), (), 0, cost, choice, raised, False)
        if self.pasts is not None:
            value = self.pasts.with_brief_states(slot, before, event, outcome, choice)
        states = self.states[slot]
        # Most handler calls leave the node as it was.
        if value is states.values[before]:
            state = before
        elif self.pasts is None:
            state = states.number(value)
        else:
            state = self.pasts.number_after(slot, before, value, sent_in)
        if not (sent or records or forged or choice.kind is _CRASH):
            return _new(Effect, (state, (), (), 0, cost, choice, None, state == before, delays))
        own, sends = self._posted[slot].get((sent, forged)) or self._post(slot, sent, forged)
        if choice.kind is _CRASH and self.network.kind == "ordered":
            sends = self._cuts(slot)
        record = self.record_batches.number(records) if records else 0
        return _new(Effect, (state, own, sends, record, cost, choice, None, False, delays))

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


def _only_raises(effects: list[Effect]) -> bool:
    return all(each.raised is not None for each in effects)
