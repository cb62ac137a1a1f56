"""The steps of a world under its `Timing`, with one concrete time for each (`model/timing.py`).

A state is a `Moment`, which no step changes, so runs can go on from any of them. Handlers run
through the scenario's tables. A clock reading is part of a handler's event, which the tables do not
cache, because a search seldom repeats one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from fractions import Fraction
from functools import cache, partial
from itertools import product
from math import inf
from typing import Any, NamedTuple

from happysim.errors import NoClock
from happysim.model.choice import Choice, Kind
from happysim.model.clock import Clock, clock_start
from happysim.model.latency import NS_PER_S
from happysim.model.message_class import declared_class
from happysim.model.timer import name_of
from happysim.model.timing import Timing
from happysim.search.liveness.graph import PATIENT
from happysim.search.liveness.labels import Labels
from happysim.step.local_step import DOWN, FAILING, NEW, UP, Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.schedule_steps import schedule_start, script_delays
from happysim.worlds.step_lookup import find
from happysim.worlds.tables.rows import DROP, FREE, IGNORED, Effect, is_ignored
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# Other steps that have a deadline are kept among the timers, under names that no timer has.
START, FAIL, RESUME = "(start)", "(fail)", "(resume)"
_AT_ONCE = {NEW: START, FAILING: FAIL}
# By process: the nanoseconds that its clock shows at the start, and the seconds gained per second.
Clocks = tuple[tuple[int, Fraction], ...]
EXACT = 0, Fraction(0)


class Flight(NamedTuple):
    """The message with a `number`, which was `sent` at a time and arrives from `first` to `last`.

    It must arrive if it `is_due`. On a duplicating network it stays once it `has_come`.
    """

    number: int
    source: int
    target: int
    sent: int
    first: int
    last: float
    is_due: bool
    has_come: bool = False


class Taken(NamedTuple):
    """A step, linked to the one `before` it. A delivery has the `age` of its message."""

    before: Taken | None
    choice: Choice
    at: int
    reading: int | None = None
    age: int = 0


class Fault(NamedTuple):
    """A crash, or else a restart, a reset or a change of a disk, with its `event`."""

    event: Event | None = None
    choice: Choice | None = None
    cost: int = 0


CRASH = Fault()
# What the lookup of a cached clock reading adds to the cost of its step, in steps.
_CACHED_READING = 2
# What makes a process take a step: a message, a timer, an action or a call, or a fault.
Cause = Flight | str | Event | Fault


class Moment:
    """A state at the time `now`, with the `path` of `depth` steps that led to it.

    `timers` has the first and the last time of each timer, by process. `lost` links the messages
    that can no longer arrive, which a `World` has in flight. If `raised`, the last step has failed.
    If it `is_ignored`, it was a delivery that step properties do not see.
    """

    __slots__ = (
        "clocks", "depth", "fault_state", "faults", "flights", "history", "is_ignored", "lost",
        "now", "path", "pauses", "raised", "states", "timers",
    )  # fmt: skip

    clocks: Clocks
    states: list[int]
    timers: list[Mapping[str, tuple[int, float]]]
    flights: list[Flight]
    lost: tuple[Any, ...]
    path: Taken | None
    raised: Effect | None
    is_ignored: bool
    depth: int
    fault_state: int
    faults: int
    history: int
    now: int
    pauses: int

    def copy(self) -> Moment:
        """Return a copy that shares no list with this one."""
        new = Moment()
        new.clocks, new.states, new.timers = self.clocks, self.states[:], self.timers[:]
        new.flights, new.lost, new.path, new.raised = self.flights[:], self.lost, self.path, None
        new.depth, new.fault_state, new.faults = self.depth, self.fault_state, self.faults
        new.history, new.now, new.pauses = self.history, self.now, self.pauses
        new.is_ignored = False
        return new

    def __iter__(self) -> Iterator[int]:
        """Yield the numbers of the messages that a `World` has in flight."""
        lost = self.lost
        while lost:
            number, lost = lost
            yield number
        yield from (each.number for each in self.flights)

    def steps(self) -> list[Taken]:
        """Return the steps so far, in order."""
        found, path = [], self.path
        while path is not None:
            found.append(path)
            path = path.before
        return found[::-1]


def has_unbounded_link(tables: Tables) -> bool:
    """Return whether the timing of `tables` lets some message take any time."""
    links = product(tables.names, repeat=2)
    return any(tables.declared.latency_ns(*link)[1] == inf for link in links)


class Steps:
    """Takes timed steps from the initial state `world`.

    With `must_arrive`, only a fault loses a message, whatever the timing says. `calls` counts the
    handler calls that would be needed if only this object's cache existed.
    """

    def __init__(self, world: World, must_arrive: bool = False, keeps_history: bool = True) -> None:
        self.world, self.tables, self.keeps_history = world, world.tables, keeps_history
        self.declared = declared = world.tables.declared
        self.timing = declared.timing or Timing()
        self.is_ordered = declared.is_ordered
        self.is_duplicating = declared.network.kind == "duplicating"
        self.must_arrive = must_arrive or declared.must_arrive
        self.is_script = [isinstance(each, ScriptProcess) for each in self.tables.processes]
        self.nodes = [slot for slot, is_script in enumerate(self.is_script) if not is_script]
        self.calls = self.taken = 0
        # The labels of a liveness property, for its `patient` rules.
        self.fairness: Labels | None = None
        self._start = schedule_start(world)
        has_crashed = (world.cells, world.ledger) in world.tables.start_crashes
        self._starts_unwell = (
            has_crashed or not self._start.is_fresh or bool(self.declared.faults.fills)
        )
        self._effects: dict[tuple[int, int, Any, str], list[Effect]] = {}
        # Each process with a class of message or a name for which its handler has read the clock.
        self.readers: set[tuple[int, Any]] = set()
        # Each delay that a timer was set to, in nanoseconds.
        self.delays: dict[int, None] = {}
        self._route, self._delay = cache(self._route_of), cache(self._delay_of)
        self._clock = cache(Clock)
        self._read_effects: dict[tuple[int, int, Any, str, int], list[Effect]] | None = None

    def cache_readings(self) -> None:
        """From now on, run a handler only once for each state, cause and clock reading.

        A shrinker repeats most readings, because an edit leaves other nodes and times alone.
        """
        self._read_effects = {}

    def first(self, clocks: Clocks) -> Moment:
        """Return the initial state, in which the processes have these `clocks`."""
        tables, world, new = self.tables, self.world, Moment()
        new.clocks, new.lost, new.path, new.raised = clocks, (), None, None
        new.is_ignored = False
        new.now = new.depth = new.faults = new.pauses = 0
        new.fault_state, new.history = world.ledger, world.history_number
        new.states = [*map(world.state_number, range(len(tables.names)))]
        new.timers = [{} for _ in new.states]
        new.flights = [self._flight(number, 0) for number in tables.in_flight(world.cells)]
        for slot, name in enumerate(tables.names):
            delays = self._start.timers.get(name, {}).items()
            self._set_timers(new, slot, [(timer, *(each or (1, 1))) for timer, each in delays])
        return new

    def world_of(self, moment: Moment) -> World:
        """Return the untimed state of `moment`, with its messages."""
        cells = self.tables.cells_of(moment.states, moment)
        return World(self.tables, cells, moment.fault_state, self.history_of(moment))

    def history_of(self, moment: Moment) -> int:
        """Return the `World.history_number` of `moment`, which is -1 if no history is kept."""
        return moment.history if self.keeps_history else -1

    def schedule_of(self, moment: Moment) -> tuple[Choice, ...]:
        """Return the timed steps to `moment`. Only those that read the clock have a reading."""
        world, found = self.world, []
        for name, (offset, drift) in zip(self.tables.names, moment.clocks, strict=True):
            if offset or drift:
                found.append(clock_start(name, Fraction(offset, NS_PER_S), drift))
        for _, bare, at, reading, _ in moment.steps():
            with world.tables.using_up(True):
                choice, step = bare, find(world, bare)
                if step is None and reading is not None:
                    choice = replace(bare, reading=str(reading))
                    step = find(world, choice)
            found.append(replace(choice, at=at))
            stays = step is None or (is_ignored(step[2]) and self.is_duplicating)
            if step is not None and not stays and getattr(step[2], "raised", None) is None:
                world = world.take(*step)
        return tuple(found)

    # -- what may happen ---------------------------------------------------------------------------

    def status(self, moment: Moment, slot: int) -> str:
        """Return whether process `slot` is `UP`, `DOWN`, `NEW` or `FAILING`."""
        return getattr(self.tables.states[slot].values[moment.states[slot]], "status", UP)

    def is_free(self, moment: Moment, slot: int) -> bool:
        """Return whether process `slot` is up and not paused."""
        return RESUME not in moment.timers[slot] and self.status(moment, slot) == UP

    def timers(self, moment: Moment) -> Iterator[tuple[int, str, int, float]]:
        """Yield the process, the name, and the first and last time of each running timer."""
        for slot, timers in enumerate(moment.timers):
            if RESUME in timers:
                yield slot, RESUME, *timers[RESUME]
            else:
                for name, (first, last) in timers.items():
                    yield slot, name, first, last

    def is_open(self, moment: Moment, flight: Flight) -> bool:
        """Return whether the link of `flight` is not cut, and its receiver not down."""
        is_cut = self.tables.blocked(moment.fault_state, flight.source, flight.target)
        return not is_cut and self.status(moment, flight.target) != DOWN

    def coming(self, moment: Moment) -> list[Flight]:
        """Return the messages that nothing but time keeps from arriving, oldest first."""
        found, links, blocked = [], set(), self.tables.blocked
        if moment.now and not (moment.faults or self.is_ordered or self._starts_unwell):
            return moment.flights
        is_free = [self.is_free(moment, slot) for slot in range(len(moment.states))]
        for each in moment.flights:
            if self.is_ordered:
                if (link := self.tables.envelopes.queue_of(each.number)) in links:
                    continue
                links.add(link)
            is_cut = moment.fault_state and blocked(moment.fault_state, each.source, each.target)
            if is_free[each.target] and not is_cut:
                found.append(each)
        return found

    def awaited(self, moment: Moment, slot: int, cause: Cause, at: int) -> tuple[int, Cause]:
        """Return process `slot` and `cause`, or a message for which that `patient` timer waits."""
        if (labels := self.fairness) is not None and isinstance(cause, str):
            names, envelopes = self.tables.names, self.tables.envelopes.values
            fire = Choice(Kind.FIRE, names[slot], "", str(cause))
            timer = labels.of(labels.in_state(fire, moment.states[slot]))
            is_patient = labels.flags[timer] & PATIENT and cause not in (START, FAIL, RESUME)
            if is_patient:
                for each in self.coming(moment):
                    ends = names[each.target], names[each.source]
                    text = envelopes[each.number].text
                    can_arrive = each.is_due and each.first <= at
                    if can_arrive and labels.waits_for(
                        timer, labels.of(Choice(Kind.DELIVER, *ends, text))
                    ):
                        return each.target, each
        return slot, cause

    def deadline(self, moment: Moment) -> tuple[float, int, Flight | str]:
        """Return the latest time of the next step, with the process and the cause that are due."""
        found: tuple[float, int, Flight | str] = inf, -1, ""
        for slot, name, _, last in self.timers(moment):
            if last < found[0]:
                found = last, slot, name
        if not self.must_arrive:
            return found
        for each in self.coming(moment):
            if each.is_due and each.last < found[0]:
                found = each.last, each.target, each
        return found

    def actions(self, moment: Moment, slot: int) -> list[Event]:
        """Return the enabled actions of a node, or the next call or choices of a client."""
        events = self.tables.events(slot, moment.states[slot]) if self.is_free(moment, slot) else ()
        return [each for each in events if each.kind != "fire"]

    def faults(self, moment: Moment, slot: int) -> list[Fault]:
        """Return the ways in which node `slot` may crash, and its other faults."""
        tables, value = self.tables, self.tables.states[slot].values[moment.states[slot]]
        if RESUME in moment.timers[slot]:
            return [CRASH]
        ways = tables.other_faults(slot, value)
        others = [Fault(*each) for each in ways if tables.pay(moment.fault_state, each[2]) >= 0]
        return others if value.status == DOWN else [CRASH, *others]

    def may_pause(self, moment: Moment, slot: int) -> bool:
        """Return whether the budgets let process `slot` pause now."""
        has_budget = moment.pauses < self.declared.faults.pauses and not self.is_script[slot]
        name = self.tables.names[slot]
        return has_budget and self.declared.may_pause(name) and self.is_free(moment, slot)

    def reads_clock(self, flight: Flight) -> bool:
        """Return whether a handler of messages like `flight` has read its clock."""
        return (flight.target, self._class_of(flight.number)) in self.readers

    def _class_of(self, message: int) -> str:
        return declared_class(self.tables.envelopes.values[message].text)

    def outcomes(
        self, moment: Moment, slot: int, cause: Cause, at: int, crashing: str = ""
    ) -> tuple[list[Effect], int | None]:
        """Return the effects of `cause` at the time `at` that the budgets allow.

        If `crashing` names a crash inside the handler, they are those with that crash.
        The second result is the clock reading that the handler got, if it may need one.
        """
        key: Any
        state, key, sort = moment.states[slot], cause, cause
        if type(cause) is Flight:
            key, sort = cause.number, self._class_of(cause.number)
        elif isinstance(cause, str):
            sort = name_of(cause)
        reading = None
        if (slot, sort) not in self.readers:
            effects = self._effects.get((slot, state, key, crashing))
            try:
                if effects is None:
                    effects = self._run(slot, state, cause, (), crashing)
                    self._effects[slot, state, key, crashing] = effects
            except NoClock:
                self.readers.add((slot, sort))
        if (slot, sort) in self.readers:
            clock = moment.clocks[slot]
            reading = at if clock is EXACT else self._clock(*clock).read(at)
            known = {} if self._read_effects is None else self._read_effects
            effects = known.get((slot, state, key, crashing, reading))
            if effects is None:
                effects = self._run(slot, state, cause, (reading,), crashing)
                known[slot, state, key, crashing, reading] = effects
            else:
                self.taken += _CACHED_READING
        assert effects is not None
        if len(effects) == 1 and not effects[0].cost:
            return effects, reading
        pay = self.tables.pay
        return [e for e in effects if not e.cost or pay(moment.fault_state, e.cost) >= 0], reading

    def _run(
        self, slot: int, state: int, cause: Cause, readings: tuple[int, ...], crashing: str
    ) -> list[Effect]:
        tables = self.tables
        self.calls += 1
        message = cause.number if isinstance(cause, Flight) else None
        tables.surcharges.add_call(slot, state, message)
        if cause is CRASH or cause == FAIL:
            return tables.crash_effects(slot, state)
        if type(cause) is Fault:
            assert cause.event is not None
            assert cause.choice is not None
            event = cause.event._replace(readings=readings)
            choice = replace(cause.choice, crashing=crashing)
            return tables.effects_of(slot, state, event, choice, cause.cost)
        if isinstance(cause, Flight):
            if readings or crashing:
                return tables.reading_effects(slot, state, cause.number, readings, crashing)
            effects = tables.delivery_effects(slot, state, cause.number)
            with tables.using_up(True):
                return tables.ignored_effects(slot, state, cause.number) + effects
        event = cause if type(cause) is Event else Event("fire", cause)
        event = Event("start") if cause == START else event
        if readings or crashing:
            return tables.reading_effects(slot, state, event, readings, crashing)
        return tables.event_effects(slot, state, event)

    # -- steps: each returns a new state, at a time `at` that the caller has checked ---------------

    def take(
        self, moment: Moment, slot: int, cause: Cause, effect: Effect, at: int, reading: int | None
    ) -> Moment:
        """Apply `effect`, one of the `outcomes` of `cause`."""
        age = at - cause.sent if type(cause) is Flight else 0
        new = self._after(moment, effect.choice, at, reading, age)
        if effect.raised is not None:
            new.raised = effect
            return new
        if type(cause) is Flight:
            index = new.flights.index(cause)
            copy = cause._replace(is_due=False, has_come=True) if self.is_duplicating else None
            new.flights[index : index + 1] = [copy] if copy else []
        is_fault, new.is_ignored = effect.cost not in (FREE, IGNORED), effect.cost == IGNORED
        if is_fault:
            new.fault_state = self.tables.pay(new.fault_state, effect.cost)
            new.faults += 1
        if effect.record and self.keeps_history:
            new.history = self.tables.record(new.history, effect.record)
        new.states[slot] = effect.state
        if is_fault and self.is_ordered:
            self._break_links(new, slot, effect)
            self._reopen(moment, new)
        if self.tables.tracks_connections:
            self.tables.update_peers(new.states, effect)
            is_lost = partial(self.tables.is_lost, slot, effect.state)
            new.flights = [flight for flight in new.flights if not is_lost(flight.number)]
        new.flights += [self._flight(number, at) for number in self.tables.sent_by(effect)]
        if effect.delays or self.tables.has_changed(slot, moment.states[slot], effect.state):
            self._set_timers(new, slot, effect.delays)
        return new

    def wait(self, moment: Moment, at: int) -> Moment:
        """Let only the time pass."""
        return self._after(moment, Choice(Kind.WAIT), at)

    def pause(self, moment: Moment, slot: int, at: int) -> Moment:
        """Pause node `slot`."""
        new = self._after(moment, Choice(Kind.PAUSE, self.tables.names[slot]), at)
        new.timers[slot] = {**new.timers[slot], RESUME: (at, at + self.declared.pause_max_ns)}
        new.pauses, new.faults = new.pauses + 1, new.faults + 1
        return new

    def resume(self, moment: Moment, slot: int, at: int) -> Moment:
        """Resume node `slot`. What it has missed is due at once."""
        new = self._after(moment, Choice(Kind.RESUME, self.tables.names[slot]), at)
        timers = new.timers[slot].items()
        new.timers[slot] = {name: (a, max(b, at)) for name, (a, b) in timers if name != RESUME}
        is_late = (each.target == slot and each.last < at for each in new.flights)
        pairs = zip(new.flights, is_late, strict=True)
        new.flights = [each._replace(last=at) if late else each for each, late in pairs]
        return new

    def change_network(self, moment: Moment, change: tuple[int, Choice], at: int) -> Moment:
        """Take a partition, heal, cut or mend: `change` has the next fault state and the step."""
        fault_state, choice = change
        new = self._after(moment, choice, at)
        new.fault_state, new.faults = fault_state, new.faults + 1
        if self.is_ordered:
            self._reopen(moment, new)
        return new

    def drop_or_duplicate(self, moment: Moment, number: int, cost: int, at: int) -> Moment | None:
        """Drop the oldest copy of a message, or duplicate the newest. Return None if forbidden."""
        tables, envelope = self.tables, self.tables.envelopes.values[number]
        source, target = tables.names[envelope.source], tables.names[envelope.target]
        kind = Kind.DROP if cost == DROP else Kind.DUPLICATE
        new = self._after(moment, Choice(kind, target, source, envelope.text), at)
        new.fault_state, new.faults = tables.pay(new.fault_state, cost), new.faults + 1
        link = [each for each in new.flights if each[1:3] == envelope[:2]]
        like = [each for each in link[: 1 if self.is_ordered else None] if each.number == number]
        is_allowed = (
            tables.faults.may_drop(source, target) if cost == DROP else not self.is_duplicating
        )
        if not (like and is_allowed and new.fault_state >= 0):
            return None
        if cost != DROP:
            new.flights.insert(new.flights.index(like[-1]), like[-1])
        if cost == DROP:
            for each in like[: None if self.is_duplicating else 1]:
                new.flights.remove(each)
        return new

    def lose_in_outage(self, moment: Moment, flight: Flight, at: int) -> Moment | None:
        """Drop the oldest copy of `flight` at no cost. Return None if no outage holds it back."""
        tables = self.tables
        costs = tables.possible_outage_costs(flight.target, moment.states[flight.target])
        cost = costs[flight.source] if costs else FREE
        if cost == FREE or tables.pay(moment.fault_state, cost) < 0:
            return None
        ends = tables.names[flight.target], tables.names[flight.source]
        text = tables.envelopes.values[flight.number].text
        new = self._after(moment, Choice(Kind.DROP, *ends, text, in_outage=True), at)
        copies = [copy for copy in new.flights if copy.number == flight.number]
        if not copies:
            return None
        new.flights.remove(copies[0])
        new.faults += 1
        return new

    def without(self, moment: Moment, flights: Sequence[Flight]) -> Moment:
        """Return `moment` with `flights` lost, which need not arrive. That is not a step."""
        new = moment.copy()
        for each in flights:
            new.flights.remove(each)
            new.lost = each.number, new.lost
        return new

    def _after(
        self, moment: Moment, choice: Choice, at: int, reading: int | None = None, age: int = 0
    ) -> Moment:
        """Return a copy of `moment` whose path ends in `choice`, without expired messages."""
        self.taken += 1
        late = [] if self.is_ordered else [each for each in moment.flights if each.last < at]
        if late:
            timers = moment.timers
            late = [e for e in late if not (RESUME in timers[e.target] and self.is_open(moment, e))]
        new = self.without(moment, late)
        new.path = Taken(moment.path, choice, at, reading, age)
        new.now, new.depth = at, new.depth + 1
        return new

    def _break_links(self, new: Moment, slot: int, effect: Effect) -> None:
        if effect.choice.is_crash:
            batches = self.tables.batches.values
            cut = {target for target, batch in effect.sends if "cut" in batches[batch]}
            new.flights = [
                each
                for each in new.flights
                if each.target != slot and (each.source != slot or each.target not in cut)
            ]

    def _reopen(self, before: Moment, new: Moment) -> None:
        """Count the latency from now on those ordered links that the last step has opened."""
        for index, each in enumerate(new.flights):
            if self.is_open(new, each) and not self.is_open(before, each):
                last = max(each.last, new.now + self._route(each.source, each.target)[1])
                new.flights[index] = each._replace(last=last)

    def _flight(self, number: int, now: int) -> Flight:
        source, target = self.tables.envelopes.values[number][:2]
        low, high = self._route(source, target)
        return Flight(number, source, target, now, now + low, now + high, self.must_arrive)

    def _route_of(self, source: int, target: int) -> tuple[int, float]:
        return self.declared.latency_ns(self.tables.names[source], self.tables.names[target])

    def _delay_of(self, name: str, low: float, high: float) -> tuple[int, float]:
        found = self.declared.delay_ns(name, low, high)
        self.delays |= {int(each): None for each in found if 0 < each < inf}
        return found

    def _set_timers(self, new: Moment, slot: int, delays: Sequence[tuple[str, Any, Any]]) -> None:
        """Give process `slot` the timers of its state. Those in `delays` start now."""
        value, now = self.tables.states[slot].values[new.states[slot]], new.now
        process = self.tables.processes[slot]
        if isinstance(process, ScriptProcess):
            delays = [(name, *each) for name, each in script_delays(process, value).items()]
            names = [each[0] for each in delays]
        else:
            names = value.timers
        timers = {name: each for name, each in new.timers[slot].items() if name in names}
        for name, low, high in delays:
            if name in names:
                timers[name] = self._window(
                    new.clocks[slot], now, *self._delay(self.declared.timer_name(name), low, high)
                )
        if getattr(value, "status", UP) in _AT_ONCE:
            timers[_AT_ONCE[value.status]] = now, now
        new.timers[slot] = timers

    def _window(self, clock: Any, now: int, low: int, high: float) -> tuple[int, float]:
        if not clock[1]:
            return now + low, now + high
        running = self._clock(*clock)
        local = running.read(now)
        first = running.when(local + low, now) or 0
        return first, inf if high == inf else running.when(local + int(high), now) or 0
