"""A continuation: one run from a given state, in virtual time and without new faults.

It takes the steps of a search, so it shares their cache, and any part of it replays untimed. Timers
keep their delays, and messages take microseconds. Its length is counted in *rounds*: a round ends
once each message, timer and action that was pending at its start has happened, or was reset or
cancelled. So the longest timer sets the scale, even if it keeps doubling.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Container, Hashable, Iterable, Mapping, Sequence
from functools import cache
from heapq import heapify, heappop, heappush
from itertools import chain
from typing import Any, NamedTuple, Protocol
from zlib import crc32

from happysim.content.random_streams import floats
from happysim.content.snapshots.snapshot import Snapshot
from happysim.model.choice import Choice, Kind
from happysim.model.latency import NS_PER_S
from happysim.model.timer import DEFAULT_DELAY, DefaultDelay, aliases_of, name_of
from happysim.spec.continuation_rule import ContinuationRule
from happysim.spec.liveness.fairness import Duty
from happysim.step.local_step import DOWN, FAILING, Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.local_world import EmptyCells, LocalWorld
from happysim.worlds.tables.rows import IGNORED, Cell, Effect
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# A message takes 1 to 1.5 times this many nanoseconds. The spread is less than the least latency,
# so equal timers that one broadcast has set all fire before any of their messages arrives.
LATENCY = 10_000
# The seconds that stand for a timer without a delay, and for an action.
_SCALES = (0.125, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0)
_UNDECLARED = DEFAULT_DELAY, DEFAULT_DELAY
# Longer delays could overflow a float.
_SECONDS_MAX = 1e250
# After this many steps without a new state, time skips to the next timer that they left alone.
_IDLE_STEPS = 128
# The work of a step is 1. A new state costs this much more, and 1 for so many values in a node.
_NEW_STATE_WORK, _VALUES_PER_WORK = 12, 6
# An adopted object counts as this many values.
_SNAPSHOT_VALUES = 300

# An effect of a step, with the messages that it sends.
Outcome = tuple[Effect, list[int]]


class Ending(enum.Enum):
    """Why a continuation cannot go on."""

    RECOVERED = enum.auto()
    # Nothing is left to happen, and the goal is unmet.
    STOPPED = enum.auto()
    # The last step raised an exception, or violated a monitor.
    VIOLATED = enum.auto()
    # It left the bound, a step that cannot wait was ruled out, or a node failed on its full disk.
    ABANDONED = enum.auto()


class Observer(Protocol):
    """Follows one run for a property.

    `wait` is None while nothing is awaited. Otherwise it identifies the wait, and changes if that
    ends although another goes on. `memory` is whatever else the observer has stored; if that is
    None, it need not see steps that change no state.
    """

    wait: Hashable
    memory: Hashable

    @property
    def unmet(self) -> str:
        """The property's message about the last state, which may be empty."""

    def see(self, world: World, choice: Choice) -> Ending | None:
        """Note that `choice` has led to `world`. Return an ending if the run must not go on."""

    def moved_to(self, world: World) -> Observer:
        """Return an observer that goes on waiting in `world`, a state of other tables."""


class Start(NamedTuple):
    """A state from which runs continue.

    `observer` returns a new observer that has seen the steps so far. `delays` has the delay of each
    pending timer, by process index and name, unless it was set before the initial state. On a
    duplicating network, only the messages in `fresh` are still to arrive. Those in `lost` do not
    arrive either, although no step has dropped them: such a run is only an experiment. `kind` makes
    the runs, if they are not plain continuations.
    """

    world: World
    observer: Callable[[], Observer]
    delays: Mapping[tuple[int, str], tuple[float, float]] = {}
    fresh: frozenset[int] | None = None
    lost: frozenset[int] = frozenset()
    kind: Callable[..., Continuation] | None = None


class Demand(NamedTuple):
    """What counts as recovery: the end of a wait, once `after` rounds have passed.

    If `lasting` is not 0, no wait may begin for that many rounds.
    """

    after: int = 0
    lasting: int = 0


class Steps:
    """The steps that the continuations under `rule` have in common.

    `calls` counts the handler calls that they would need if this were the only cache. With
    `fills_rows`, all timers and actions of a local state are computed together, because a
    checkpoint can restore the tables only in that way.
    """

    def __init__(
        self, rule: ContinuationRule, duty: Callable[[Choice], Duty], fills_rows: bool
    ) -> None:
        self.rule = rule
        self.tables = rule.tables
        self.duty = duty
        self._fills_rows = fills_rows
        self.calls = 0
        # Gets the steps, handler calls and surcharges of each short part of a run. It may raise.
        self.spend: Callable[[int, int, int], None] | None = None
        self.empty_cells = [EmptyCells(each.number) for each in self.tables.cells]
        # Whether the observers need worlds with their messages, which are slower to make.
        self.needs_inboxes = False
        # Each process with a class of message or a name for which its handler has read the clock.
        self.readers: set[tuple[int, str]] = set()
        self.outcomes, self.events = cache(self._outcomes), cache(self._events)
        self._duties = cache(self._duty_of)

    def over(self, tables: Tables) -> Steps:
        """Return steps with the same rules, and no cache, for other `tables` of these processes."""
        return Steps(self.rule.over(tables), self.duty, fills_rows=False)

    def _events(self, slot: int, state: int) -> dict[Event, Duty]:
        """Return the enabled timers, actions and requests that have to happen."""
        events = self.tables.events(slot, state)
        duties = {event: self._duties(slot, event, aliases_of(event.what)) for event in events}
        return {event: duty for event, duty in duties.items() if duty.is_owed}

    def _duty_of(self, slot: int, event: Event, aliases: tuple[str, ...]) -> Duty:
        name = self.tables.names[slot]
        what: Any = event.what if aliases else str(event.what or "")
        return self.duty(Choice(Kind(event.kind), name, "", what))

    def is_possible(
        self,
        states: Sequence[int],
        slot: int,
        effect: Effect,
        flight: Iterable[int],
        fault_state: int,
        history: int = -1,
    ) -> bool:
        """Return whether the assumption allows `effect` at `slot` of the local `states`.

        The other arguments are the parts of the state after it. An exception has no such state.
        """
        if self.rule.assumption is None or effect.raised is not None:
            return True
        after = list(states)
        after[slot] = effect.state
        self.tables.update_peers(after, effect)
        return self.rule.allows_parts(after, flight, fault_state, history)

    def _outcomes(self, slot: int, state: int, cause: int | Event, *readings: int) -> list[Outcome]:
        """Return each fault-free outcome of a message or an event, with the messages it sends."""
        tables = self.tables
        self.calls += 1
        if readings:
            effects = tables.reading_effects(slot, state, cause, readings)
        elif isinstance(cause, int):
            effects = tables.delivery_effects(slot, state, cause)
            effects = effects + tables.ignored_effects(slot, state, cause)
        else:
            if self._fills_rows:
                tables.own_effects(slot, state)
            effects = tables.event_effects(slot, state, cause)
        tables.surcharges.add_call(slot, state, cause, effects)
        effects = [each for each in effects if each.cost in (0, IGNORED)]
        if not isinstance(cause, int) and cause.kind == "act":
            # An outcome that changes nothing does not count as taking its action.
            effects = [each for each in effects if not each.idle or each.delays] or effects
        return [(each, tables.sent_by(each)) for each in effects]


class Continuation:
    """One run from `start`, which `advance` extends. Use it inside `Tables.using_up(True)`.

    `phase` selects how much of its delay each pending timer has left; 0 means all of it. `seed`
    selects all other draws. `taken` has the effects of the steps so far, `round_ends` their number
    at the end of each round, and `relapses` the indexes of those that began a wait. `work`
    estimates the cost so far, regardless of any cache. `ruled_out_steps` has the timers and actions
    that the assumption has kept from happening.

    If it `spares_writes`, an action that has grown a large state waits for the next round. Many
    thousands may fit between two slow timers, each costlier than the last. Such a run is fair, but
    may be slower to recover, so it must not count as evidence of a dead state.
    """

    def __init__(self, steps: Steps, start: Start, demand: Demand, phase: int, seed: int) -> None:
        self.steps, self.tables, self.demand = steps, steps.tables, demand
        self.observer = start.observer()
        self._draw = floats(seed, "continuation")
        world = start.world
        self.states = [world.state_number(slot) for slot in range(len(world.cells))]
        self.first_states = tuple(self.states)
        self.fault_state, self.history = world.ledger, world.history_number
        self.now = self.work = 0
        self._new_state_work = _NEW_STATE_WORK
        self.ending: Ending | None = None
        self.taken: list[Effect] = []
        self.round_ends: list[int] = []
        self.relapses: list[int] = []
        # For each event that strong fairness covers: the round since which it was passed over.
        self.passed_over: dict[tuple[int, Event], int] = {}
        # The states with no message in flight, and those from which a run is assumed to recover.
        self.quiet_states: list[Hashable] = []
        self.recovering: Container[Hashable] = ()
        self.spares_writes = False
        self._spared: list[tuple[int, Event]] = []
        # The events that the assumption has ruled out. They are tried again after the next change.
        self._ruled_out: list[tuple[int, Event]] = []
        self.ruled_out_steps: dict[Choice, None] = {}
        self._seen: set[Hashable] = set()
        # Entries are (time, ticket, process index, message or event). Tickets count up.
        self._queue: list[tuple[int, int, int, Any]] = []
        self._tickets = self._in_flight = 0
        self._armed: list[dict[Event, int]] = [{} for _ in self.states]
        self._arrivals: dict[tuple[int, int], int] = {}
        self._scales: dict[str, float] = {}
        # The tickets below `_round_ticket` belong to this round, and `_left` of them are pending.
        self._round_ticket = self._left = self._waitless_rounds = 0
        self._has_waited = self.observer.wait is not None
        self._down = [self._status(slot) == DOWN for slot in range(len(self.states))]
        cells = [each.values[at] for each, at in zip(self.tables.cells, world.cells, strict=True)]
        self._inboxes = [each.inbox for each in cells] if steps.needs_inboxes else None
        self._begin(start, phase)
        self._begin_round()
        self._check_recovery(self.observer.wait is None)

    @property
    def rounds(self) -> int:
        return len(self.round_ends)

    @property
    def seconds(self) -> float:
        return self.now / NS_PER_S

    @property
    def schedule(self) -> list[Choice]:
        return [each.choice for each in self.taken]

    @property
    def clock_pace(self) -> float:
        """The nanoseconds of a round, or 0 if no handler reads its clock."""
        return self.now / max(1, self.rounds) if self.steps.readers else 0

    def resumed(self, start: Start, messages: Sequence[int], rounds: int) -> Start:
        """Return `start`, which is this state `rounds` later. `messages` renumbers `in_flight`."""
        return start

    def can_arrive(self, message: int) -> bool:
        """Return whether the receiver of `message` is up, and its link is not cut."""
        source, target = self.tables.envelopes.values[message][:2]
        return not (self._down[target] or self.tables.blocked(self.fault_state, source, target))

    def advance(self, rounds: int, work_max: int) -> None:
        """Run until it has ended, has cost `work_max`, or still waits after `rounds` rounds."""
        mark = self._tickets, len(self._seen), self.rounds
        while self.ending is None and self.work < work_max:
            taken = len(self.taken)
            calls = self.steps.calls
            charged = self.tables.surcharges.total
            goes_on = self._take_some_steps(rounds)
            if self.steps.spend is not None:
                surcharge = self.tables.surcharges.total - charged
                self.steps.spend(len(self.taken) - taken, self.steps.calls - calls, surcharge)
            if not goes_on:
                return
            if mark[1:] == (len(self._seen), self.rounds) and not self.steps.readers:
                self._skip_time(mark[0])
            mark = self._tickets, len(self._seen), self.rounds

    @property
    def in_flight(self) -> list[int]:
        """The messages that are on their way, in the order of their arrival."""
        return [each[3] for each in sorted(self._queue) if type(each[3]) is int]

    def drain(self) -> None:
        """Let the messages in flight arrive, unless they keep causing others."""
        for _ in range(_IDLE_STEPS):
            if self._in_flight and self.ending is None:
                self._step()

    def delays_left(self) -> dict[tuple[int, Any], tuple[float, float]]:
        """Return the seconds that each timer has left, as `Start.delays`."""
        pending = (each for each in self._queue if type(each[3]) is not int and self._is_live(each))
        left = {(slot, event.what): (due - self.now) / NS_PER_S for due, _, slot, event in pending}
        return {timer: (seconds, seconds) for timer, seconds in left.items()}

    # -- the event queue -------------------------------------------------------------------------

    def _begin(self, start: Start, phase: int) -> None:
        tables = self.tables
        for message in tables.in_flight(start.world.cells):
            if message not in start.lost and (start.fresh is None or message in start.fresh):
                self._send(message)
        for slot, process in enumerate(tables.processes):
            initial = process.site.initial_delays or {}
            for event in self.steps.events(slot, self.states[slot]):
                timer: Any = event.what
                delay = start.delays.get((slot, timer)) or initial.get(timer, _UNDECLARED)
                whole = self._delay(slot, event, delay)
                share = crc32(f"{phase} {process.name} {timer}".encode()) ** 2 % 1021 + 1
                self._arm(slot, event, whole * share // 1021 if phase else whole)

    def _send(self, message: int, left: tuple[int, float] | None = None) -> None:
        if self.can_arrive(message):
            link: Any = self.tables.envelopes.values[message][:2]
            due = self.now + self._latency(link, left)
            if self.tables.network.kind == "ordered":
                queue = self.tables.envelopes.queue_of(message)
                due = self._arrivals[queue] = max(due, self._arrivals.get(queue, 0))
            heappush(self._queue, (due, self._tickets, link[1], message))
            self._tickets += 1
            self._in_flight += 1

    def _latency(self, link: tuple[int, int], left: tuple[int, float] | None) -> int:
        """Draw the nanoseconds until a message on `link` arrives. `left` may give their range."""
        return LATENCY + int(self._draw() * LATENCY) // 2

    def _delay(self, slot: int, event: Event, seconds: tuple[float, float]) -> int:
        """Draw the nanoseconds until `event`. If it is a node's timer, `seconds` is its range."""
        process, (low, high) = self.tables.processes[slot], seconds
        if isinstance(process, ScriptProcess):
            waits = process.waits_ns(self.tables.states[slot].values[self.states[slot]]) or (0, 0)
            return waits[0] + int(self._draw() * (waits[1] - waits[0]))
        if event.kind == "start":
            return 0
        if event.kind == "act" and self._draw() < 0.5:
            # Its guard may be true only between two messages.
            return int(self._draw() * 2 * LATENCY)
        if event.kind == "act" or isinstance(low, DefaultDelay):
            name = name_of(event.what)  # type: ignore[arg-type]
            if name not in self._scales:
                self._scales[name] = _SCALES[int(self._draw() * len(_SCALES))]
            low, high = 0.75 * self._scales[name], 1.25 * self._scales[name]
        return int(min(low + self._draw() * (high - low), _SECONDS_MAX) * NS_PER_S)

    def _arm(self, slot: int, event: Event, delay: int) -> None:
        self._disarm(slot, event)
        self._armed[slot][event] = self._tickets
        heappush(self._queue, (self.now + max(delay, 1000), self._tickets, slot, event))
        self._tickets += 1
        if self.steps.events(slot, self.states[slot])[event].is_strong:
            self.passed_over.setdefault((slot, event), self.rounds)

    def _disarm(self, slot: int, event: Event) -> None:
        self._left -= self._armed[slot].pop(event, self._round_ticket) < self._round_ticket

    def _is_live(self, entry: tuple[int, int, int, Any]) -> bool:
        _, ticket, slot, cause = entry
        return type(cause) is int or self._armed[slot].get(cause) == ticket

    def _skip_time(self, ticket: int) -> None:
        """Move the clock, and the entries from `ticket` on, up to the first older entry.

        The newer ones have led only to known states, and would go on doing so in the meantime.
        """
        live = [*filter(self._is_live, self._queue)]
        gap = min((due for due, at, _, _ in live if at < ticket), default=self.now) - self.now
        if gap > 0:
            self.now += gap
            self._arrivals = {link: due + gap for link, due in self._arrivals.items()}
            self._queue = [
                (due + gap if at >= ticket else due, at, *rest) for due, at, *rest in live
            ]
            heapify(self._queue)

    # -- steps -----------------------------------------------------------------------------------

    def _take_some_steps(self, rounds: int) -> bool:
        """Take up to `_IDLE_STEPS` steps, and return whether `advance` goes on after them."""
        for _ in range(_IDLE_STEPS):
            if len(self.round_ends) >= rounds and self.observer.wait is not None:
                return False
            self._step()
            if self.ending is not None:
                return False
        return True

    def _step(self) -> None:
        if not self._queue:
            self.ending = Ending.RECOVERED if self.observer.wait is None else Ending.STOPPED
            return
        if not self._in_flight:
            observer = self.observer
            key = *self.states, self.fault_state, self.history, observer.memory, observer.wait
            if key in self.recovering:
                self.ending = Ending.RECOVERED
                return
            self.quiet_states.append(key)
        entry = heappop(self._queue)
        if not self._is_live(entry):
            return
        self.now, ticket, slot, cause = entry
        state = self.states[slot]
        if type(cause) is int:
            must_wait = not self.tables.receives(slot, state)
        else:
            must_wait = self.steps.events(slot, state)[cause].is_patient and self._can_deliver()
        if must_wait:
            self.work += 1
            heappush(self._queue, (self.now + LATENCY, ticket, slot, cause))
            return
        if type(cause) is int:
            self._in_flight -= 1
            self._left -= ticket < self._round_ticket
        else:
            self._disarm(slot, cause)
            self.passed_over.pop((slot, cause), None)
        if outcomes := self._outcomes(slot, state, cause):
            self._take_one(slot, cause, outcomes)
        if self._left <= 0 and self.ending is None:
            self._end_round()

    def _can_deliver(self) -> bool:
        return self._in_flight > 0

    def _outcomes(self, slot: int, state: int, cause: int | Event) -> Any:
        return self.steps.outcomes(slot, state, cause)

    def _take_one(self, slot: int, cause: int | Event, outcomes: list[Outcome]) -> None:
        if self.steps.rule.assumption is not None:
            outcomes = self._possible(slot, cause, outcomes)
            if not outcomes:
                return
        effect, sent = outcomes[int(self._draw() * len(outcomes))]
        self._take(slot, cause, effect, sent)
        if self._ruled_out and (type(cause) is int or not effect.idle):
            self._retry_ruled_out()

    def _possible(self, slot: int, cause: int | Event, outcomes: list[Outcome]) -> list[Outcome]:
        """Return those `outcomes` of `cause` that the assumption allows."""
        possible = [outcome for outcome in outcomes if self._is_possible(slot, *outcome)]
        if possible:
            return possible
        if isinstance(cause, Event) and self._may_wait(cause):
            self._ruled_out.append((slot, cause))
            self.ruled_out_steps[outcomes[0][0].choice] = None
        else:
            self.ending = Ending.ABANDONED
        return []

    def _is_possible(self, slot: int, effect: Effect, sent: list[int]) -> bool:
        history = self.history
        if effect.record and history >= 0:
            history = self.tables.record(history, effect.record)
        flight = chain(self.in_flight, sent)
        return self.steps.is_possible(self.states, slot, effect, flight, self.fault_state, history)

    def _may_wait(self, event: Event) -> bool:
        """Return whether the run can go on while `event` is ruled out."""
        return True

    def _retry_ruled_out(self) -> None:
        for slot, event in self._ruled_out:
            is_enabled = event in self.steps.events(slot, self.states[slot])
            if is_enabled and event not in self._armed[slot]:
                self._arm(slot, event, LATENCY)
        self._ruled_out.clear()

    def _take(self, slot: int, cause: int | Event, effect: Effect, sent: list[int]) -> None:
        self.taken.append(effect)
        self.work += 1
        if effect.raised is not None:
            self.ending = Ending.VIOLATED
            return
        has_changed = self.tables.has_changed(slot, self.states[slot], effect.state)
        if self.spares_writes and isinstance(cause, Event) and self._is_costly_write(slot, effect):
            self._spared.append((slot, cause))
        self.states[slot] = effect.state
        if self.tables.tracks_connections:
            self._change_connections(slot, effect)
        if has_changed and self._status(slot) == FAILING:
            self.ending = Ending.ABANDONED
            return
        if effect.record and self.history >= 0:
            self.history = self.tables.record(self.history, effect.record)
        for message in sent:
            self._send(message)
        if has_changed or effect.delays or (type(cause) is not int and not self._is_no_op(effect)):
            self._rearm(slot, effect, has_changed)
        observer, before = self.observer, self.observer.wait
        if not (has_changed or effect.record or self._inboxes or observer.memory is not None):
            return
        self.ending = observer.see(self._world(slot, cause, effect, sent), effect.choice)
        if (key := (*self.states, self.history, observer.memory)) not in self._seen:
            self._seen.add(key)
            self.work += self._new_state_work
        if observer.wait != before and self.ending is None:
            if observer.wait is not None:
                self._has_waited = True
                self.relapses.append(len(self.taken) - 1)
            self._check_recovery(before is not None)

    def _is_costly_write(self, slot: int, effect: Effect) -> bool:
        """Return whether `effect` is an action that grows a state which is large already."""
        surcharges = self.tables.surcharges
        before = self.states[slot]
        if effect.choice.kind is not Kind.ACT or not surcharges.of_call(slot, before):
            return False
        return surcharges.state_size(slot, effect.state) > surcharges.state_size(slot, before)

    def _change_connections(self, slot: int, effect: Effect) -> None:
        """Update the peers of process `slot`, and lose the messages that it reads no more."""
        if not self.tables.peer_updates(effect):
            return
        self.tables.update_peers(self.states, effect)
        kept = []
        for entry in self._queue:
            _, ticket, _, cause = entry
            if type(cause) is int and self.tables.is_lost(slot, effect.state, cause):
                self._in_flight -= 1
                self._left -= ticket < self._round_ticket
            else:
                kept.append(entry)
        heapify(kept)
        self._queue = kept
        if self._inboxes is not None:
            self._inboxes[slot] = self.tables.without_lost(slot, effect.state, self._inboxes[slot])

    def _is_no_op(self, effect: Effect) -> bool:
        """Return whether an action did nothing, and so need not be tried again in this state."""
        return effect.idle and effect.choice.kind is Kind.ACT and not self.steps.readers

    def _rearm(self, slot: int, effect: Effect, has_changed: bool) -> None:
        events, armed = self.steps.events(slot, effect.state), self._armed[slot]
        if has_changed:
            # A script's timeout belongs to one call.
            is_script = isinstance(self.tables.processes[slot], ScriptProcess)
            for event in [each for each in armed if is_script or each not in events]:
                self._disarm(slot, event)
        delays: dict[Any, Any] = {timer: (low, high) for timer, low, high in effect.delays}
        for event in events:
            if self._spared and (slot, event) in self._spared:
                continue
            if event not in armed or (event.what in delays and event.kind == "fire"):
                self._arm(
                    slot, event, self._delay(slot, event, delays.get(event.what, _UNDECLARED))
                )

    def _status(self, slot: int) -> str:
        return getattr(self.tables.states[slot].values[self.states[slot]], "status", "")

    def _world(self, slot: int, cause: int | Event, effect: Effect, sent: list[int]) -> World:
        """Return the state after `effect`, the outcome of `cause` at process `slot`."""
        tables, inboxes = self.tables, self._inboxes
        if inboxes is None:
            cells = tuple(map(dict.__getitem__, self.steps.empty_cells, self.states))
            return LocalWorld(tables, cells, self.fault_state, self.history)
        network, envelopes = tables.network, tables.envelopes
        if isinstance(cause, int):
            inboxes[slot] = network.take(inboxes[slot], cause, envelopes.values[cause].source)
        for message in sent:
            source, target = envelopes.values[message][:2]
            inboxes[target] = network.put(inboxes[target], message, source, envelopes.rank)
        parts = zip(tables.cells, self.states, inboxes, strict=True)
        cells = tuple(each.number(Cell(state, inbox)) for each, state, inbox in parts)
        return World(tables, cells, self.fault_state, self.history)

    # -- rounds ----------------------------------------------------------------------------------

    def _begin_round(self) -> None:
        for slot, event in self._spared:
            if event in self.steps.events(slot, self.states[slot]):
                self._arm(slot, event, self._delay(slot, event, _UNDECLARED))
        self._spared.clear()
        self._round_ticket = self._tickets
        self._left = self._in_flight + sum(map(len, self._armed))

    def _end_round(self) -> None:
        self.round_ends.append(len(self.taken))
        if self.rounds % 4 == 0:
            values = (self.tables.states[slot].values[at] for slot, at in enumerate(self.states))
            self._new_state_work = _NEW_STATE_WORK + max(map(_size, values)) // _VALUES_PER_WORK
        self._waitless_rounds = 0 if self._has_waited else self._waitless_rounds + 1
        if self._has_waited:
            # Timers without delays try other ratios until one works.
            self._scales.clear()
        self._has_waited = self.observer.wait is not None
        self._begin_round()
        self._check_recovery(self.observer.wait is None)

    def _check_recovery(self, has_wait_ended: bool) -> None:
        after, lasting = self.demand
        if has_wait_ended and self.rounds >= after and self._waitless_rounds >= lasting:
            self.ending = Ending.RECOVERED


def _size(frozen: object) -> int:
    """Return the number of values in `frozen`, which grows with a log."""
    if isinstance(frozen, tuple | frozenset):
        return sum(map(_size, frozen), 1)
    return _SNAPSHOT_VALUES if isinstance(frozen, Snapshot) else 1
