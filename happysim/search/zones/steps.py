"""The steps of a world under a `Timing`, each with its constraints on time, but without a zone.

Variable 0 is the present. A timer has a variable for when it fires, and a pause for when it ends.
A message has one for a time from which it may arrive, and one for its deadline, unless its latency
lacks that bound. The clauses of the rules in `model/timing.py` become these:

- Time does not pass a variable, except the deadline of a message that need not arrive.
- If it passes that of a paused node, a hidden step marks the timer or the message as `OVERDUE`. If
  it passes the deadline of a message whose unordered link is closed, a hidden step loses it.
- A message can do no more if its first time is later or its deadline earlier, so each step adds
  those values to the zone. That extrapolation is exact, and leaves finitely many zones for each
  state. The exception is a deadline by which a fault can lose a message that must arrive.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache, partial
from itertools import combinations, product
from typing import Any, NamedTuple

from happysim.model.choice import Choice, Kind
from happysim.model.raised import Raised
from happysim.search.zones.limits import (
    EARLIER,
    LATER,
    PAUSE,
    SAME,
    Delay,
    Latency,
    Limits,
    Span,
)
from happysim.search.zones.matrix import Guard
from happysim.step.local_step import DOWN, FAILING, NEW, UP, Event
from happysim.step.script_process import ScriptProcess
from happysim.worlds.schedule_steps import schedule_start, script_delays
from happysim.worlds.tables.rows import DROP, DUPLICATE, IGNORED, Effect
from happysim.worlds.tables.tables import Tables
from happysim.worlds.world import World

# A new variable: an old one plus a duration.
Source = tuple[int, Span]
# The number of a variable, or one of the values below. While a step is made, also a `Source`.
Time = Any
NEVER, OVERDUE, LOST = 0, -1, -2
_OPEN, _HELD, _CLOSED = range(3)


class Trip(NamedTuple):
    """A `message` in flight, which may arrive from `first` to `last`. `is_due`: it has to."""

    message: int
    first: Time
    last: Time
    is_due: bool


class State(NamedTuple):
    """The discrete part of a state. `timers` has (slot, timer, time), and `paused` (slot, end)."""

    locals: tuple[int, ...]
    ledger: int
    history: int
    trips: tuple[Trip, ...] = ()
    timers: tuple[tuple[int, str, Time], ...] = ()
    paused: tuple[tuple[int, Time], ...] = ()
    pauses_left: float = 0


class Edge(NamedTuple):
    """A step to `state`, which is hidden if it has no `choice`.

    `guards` constrain the old variables, and `sources` define the new ones. Time then passes up to
    the `deadlines`. The variables in `expiring` may be left behind.
    """

    choice: Choice | None
    state: State
    guards: tuple[Guard, ...] = ()
    sources: tuple[Source, ...] = ()
    deadlines: tuple[tuple[int, int], ...] = ()
    expiring: tuple[int, ...] = ()
    raised: Raised | None = None
    is_ignored: bool = False


class Option(NamedTuple):
    """An event of process `slot`. `rest` is the state without its message or timer.

    `cause` is a message, an `Event`, or None for the faults of the process. If it is a `Choice` or
    `slot` is negative, no handler runs and `rest` is the next state.
    """

    guards: tuple[Guard, ...]
    rest: State
    slot: int = -1
    cause: int | Event | Choice | None = None


class Steps:
    """Lists the steps of the worlds in `tables`. With `sees_messages`, it omits no message."""

    def __init__(self, tables: Tables, limits: Limits, sees_messages: bool) -> None:
        self.tables, self.limits, self.sees_messages = tables, limits, sees_messages
        self.declared, self.faults, self.kind = limits.declared, tables.faults, tables.network.kind
        self.must_arrive, faults = self.declared.must_arrive, self.faults
        self.may_close = bool(faults.crashes or faults.fills or faults.blocks_links)
        self.has_exact_deadlines = self.may_close and self.kind != "ordered"
        self.effects, self.status = cache(self._effects), cache(self._status)
        self.trip, self.rank = cache(self._trip), cache(self._rank)

    # -- options ---------------------------------------------------------------------------------

    def start(self, world: World, history: int) -> Edge:
        """Return the step to `world`, whose timers and messages are all new."""
        tables, start = self.tables, schedule_start(world)
        state = State(
            tuple(map(world.state_number, range(len(world.cells)))),
            world.ledger,
            history,
            tuple(map(self.trip, tables.in_flight(world.cells))),
            tuple(
                (tables.slot_of[name], timer, (0, Delay.of(name, timer, seconds or (1, 1))))
                for name, timers in start.timers.items()
                for timer, seconds in timers.items()
            ),
            pauses_left=self.faults.pauses,
        )
        return self._edge(None, state, ())

    def options(self, state: State) -> Iterator[Option]:
        """Yield what may happen next in `state`. No handler runs for this."""
        tables, paused = self.tables, dict(state.paused)
        yield from self._of_messages(state)
        for slot, local in enumerate(state.locals):
            if slot not in paused:
                for event in tables.events(slot, local):
                    if event.kind != "fire":
                        yield Option((), state, slot, event)
            if any(tables.budgets):
                yield Option((), state, slot)
        for at, (slot, timer, time) in enumerate(state.timers):
            if slot not in paused:
                rest = state._replace(timers=_spliced(state.timers, at))
                yield Option(((time, 0, 0),), rest, slot, Event("fire", timer))
            elif time != OVERDUE:
                timers = _spliced(state.timers, at, (slot, timer, OVERDUE))
                yield Option(((time, 0, -1),), state._replace(timers=timers))
        for ledger, choice in tables.fault_budgets.network_faults(state.ledger):
            yield Option((), state._replace(ledger=ledger), cause=choice)
        for at, (slot, end) in enumerate(state.paused):
            rest = state._replace(paused=_spliced(state.paused, at))
            yield Option(((end, 0, 0),), rest, cause=Choice(Kind.RESUME, tables.names[slot]))
        if state.pauses_left:
            yield from self._pauses(state)

    def _pauses(self, state: State) -> Iterator[Option]:
        paused = dict(state.paused)
        for slot, name in enumerate(self.tables.names):
            is_running = slot not in paused and self.status(slot, state.locals[slot]) == UP
            if is_running and self.declared.may_pause(name):
                more = tuple(sorted([*state.paused, (slot, (0, PAUSE))]))
                rest = state._replace(paused=more, pauses_left=state.pauses_left - 1)
                yield Option((), rest, cause=Choice(Kind.PAUSE, name))

    def _of_messages(self, state: State) -> Iterator[Option]:
        tables, trips = self.tables, state.trips
        for at, trip in enumerate(trips):
            source, slot = tables.envelopes.values[trip.message][:2]
            link = self._link(state, trip.message)
            if trip.last > 0 and (link == _HELD or (link == _CLOSED and trip.is_due)):
                late = _spliced(trips, at, trip._replace(last=OVERDUE))
                yield Option(((trip.last, 0, -1),), state._replace(trips=late))
            is_like = at > 0 and self.rank(trips[at - 1].message) == self.rank(trip.message)
            if is_like and (self.kind == "ordered" or trips[at - 1] == trip):
                continue
            if link == _OPEN and trip.last != LOST and tables.receives(slot, state.locals[slot]):
                for guards, rest in self._arrivals(trips, at):
                    yield Option(guards, state._replace(trips=rest), slot, trip.message)
            if not (self.faults.drops or self.faults.duplicates):
                continue
            about = tables.names[slot], tables.names[source]
            text, rest = tables.envelopes.values[trip.message].text, _spliced(trips, at)
            if self.kind == "duplicating":
                rest = tuple(each for each in trips if each.message != trip.message)
            elif (ledger := tables.pay(state.ledger, DUPLICATE)) >= 0:
                more = state._replace(ledger=ledger, trips=_spliced(trips, at, trip, trip))
                yield Option((), more, cause=Choice(Kind.DUPLICATE, *about, text))
            if (ledger := tables.pay(state.ledger, DROP)) >= 0 and self.faults.may_drop(*about):
                less = state._replace(ledger=ledger, trips=rest)
                yield Option((), less, cause=Choice(Kind.DROP, *about, text))

    def _arrivals(
        self, trips: tuple[Trip, ...], at: int
    ) -> Iterator[tuple[tuple[Guard, ...], tuple[Trip, ...]]]:
        """Yield the guards under which `trips[at]` arrives, and the trips that then remain."""
        if self.kind != "duplicating":
            yield _window(trips[at]), _spliced(trips, at)
            return
        # One delivery stands for all later copies that may arrive by then.
        guards: tuple[Guard, ...] = ()
        for other, trip in [*enumerate(trips)][at:]:
            if other == at or (trip.message == trips[at].message and trip.is_due):
                guards += _window(trip)
                trips = _spliced(trips, other, trip._replace(first=NEVER, is_due=False))
                yield guards, trips

    # -- steps -----------------------------------------------------------------------------------

    def edges(self, state: State, option: Option) -> Iterator[Edge]:
        """Yield each outcome of `option` in `state`."""
        guards, rest, slot, cause = option
        if slot < 0:
            assert cause is None or isinstance(cause, Choice)
            yield from self._settled(state, cause, rest, guards)
            return
        is_paused = any(each == slot for each, _ in state.paused)
        for effect, delays in self.effects(slot, state.locals[slot], cause):
            ledger = self.tables.pay(state.ledger, effect.cost) if effect.cost else state.ledger
            if ledger < 0 or (is_paused and effect.choice.kind is not Kind.CRASH):
                continue
            if effect.raised is not None:
                yield Edge(effect.choice, state, guards, raised=effect.raised)
            elif effect.cost != IGNORED or effect.delays or self.must_arrive or self.sees_messages:
                after = self._applied(rest, slot, effect, delays, ledger)
                for edge in self._settled(state, effect.choice, after, guards):
                    yield edge._replace(is_ignored=True) if effect.cost == IGNORED else edge

    def _effects(
        self, slot: int, local: int, cause: int | Event | None
    ) -> list[tuple[Effect, dict[str, Source | None]]]:
        """Return each effect of `cause`, with the pending timers and the times of those it sets."""
        tables = self.tables
        if cause is None:
            effects = tables.fault_effects(slot, local)
        elif isinstance(cause, int):
            with tables.using_up(True):
                effects = [*tables.delivery_effects(slot, local, cause)]
                effects += tables.ignored_effects(slot, local, cause)
        else:
            effects = tables.event_effects(slot, local, cause)
        tables.surcharges.add_call(slot, local, cause, effects)
        return [(e, {} if e.raised else self._timers(slot, local, e)) for e in effects]

    def _timers(self, slot: int, local: int, effect: Effect) -> dict[str, Source | None]:
        process, after = self.tables.processes[slot], self.tables.states[slot].values[effect.state]
        if isinstance(process, ScriptProcess):
            pending = script_delays(process, after)
            delays = pending if self.tables.has_changed(slot, local, effect.state) else {}
        else:
            pending, delays = after.timers, {each[0]: each[1:] for each in effect.delays}
        return {
            timer: (0, Delay.of(process.name, timer, delays[timer])) if timer in delays else None
            for timer in pending
        }

    def _applied(
        self, state: State, slot: int, effect: Effect, delays: dict[str, Source | None], ledger: int
    ) -> State:
        tables, trips, paused = self.tables, state.trips, state.paused
        if effect.cost and effect.choice.is_crash:
            paused = tuple(each for each in paused if each[0] != slot)
            if self.kind == "ordered":
                batches = tables.batches.values
                emptied = {(to, slot) for to, batch in effect.sends if "cut" in batches[batch]}
                emptied |= {(slot, source) for source in range(len(state.locals))}
                trips = tuple(each for each in trips if self.rank(each.message)[:2] not in emptied)
        old = {timer: time for of, timer, time in state.timers if of == slot}
        timers = [each for each in state.timers if each[0] != slot]
        timers += [(slot, timer, time or old[timer]) for timer, time in delays.items()]
        history = state.history
        if effect.record and history >= 0:
            history = tables.record(history, effect.record)
        locals_ = _spliced(state.locals, slot, effect.state)
        if tables.tracks_connections:
            states = list(locals_)
            tables.update_peers(states, effect)
            locals_ = tuple(states)
            is_lost = partial(tables.is_lost, slot, effect.state)
            trips = tuple(trip for trip in trips if not is_lost(trip.message))
        trips += tuple(map(self.trip, tables.sent_by(effect)))
        return State(locals_, ledger, history, trips, tuple(timers), paused, state.pauses_left)

    def _settled(
        self, before: State, choice: Choice | None, after: State, guards: tuple[Guard, ...]
    ) -> Iterator[Edge]:
        """Yield the step to `after`, once for each set of messages that a pause finds expired."""
        if not after.paused:
            yield self._edge(choice, after, guards)
            return
        ways: list[list[tuple[Trip, tuple[Guard, ...]]]] = []
        for trip in after.trips:
            ways.append([(trip, ())])
            is_held = self._link(after, trip.message) == _HELD
            is_old = isinstance(trip.last, int) and trip.last > 0
            if is_held and is_old and self._link(before, trip.message) != _HELD:
                ways[-1] = [(trip, ((0, trip.last, 0),))]
                ways[-1] += [] if trip.is_due else [(trip._replace(last=LOST), ())]
        for way in product(*ways):
            more = tuple(guard for _, each in way for guard in each)
            yield self._edge(choice, after._replace(trips=tuple(e for e, _ in way)), guards + more)

    def without(self, state: State, expired: Sequence[int]) -> Edge:
        """Return the hidden step that loses the messages whose deadlines are `expired`."""
        trips = (each._replace(last=LOST) if each.last in expired else each for each in state.trips)
        return self._edge(None, state._replace(trips=tuple(trips)), ())

    def _edge(self, choice: Choice | None, state: State, guards: tuple[Guard, ...]) -> Edge:
        """Return the step to `state`, with its variables numbered in a canonical order."""
        sources: list[Source] = [(0, SAME)]
        deadlines, expiring = [], []

        def number(time: Time, span: Span, slack: int | None) -> int:
            """Add the variable `time`. If it is an old one, widen it by `span`."""
            sources.append((max(time, 0), span) if isinstance(time, int) else time)
            if slack is None:
                expiring.append(len(sources) - 1)
            else:
                deadlines.append((len(sources) - 1, slack))
            return len(sources) - 1

        paused = {slot: number(end, SAME, 0) for slot, end in state.paused}
        timers = [
            (slot, timer, time)
            if slot in paused and time == OVERDUE
            else (slot, timer, number(time, SAME, int(slot in paused)))
            for slot, timer, time in sorted(state.timers)
        ]
        trips = []
        for trip in self._needed(sorted(state.trips, key=lambda each: self.rank(each.message))):
            message, first, last, is_due = trip
            link = self._link(state, message)
            if self.kind == "ordered" and (link == _CLOSED or last == NEVER):
                last = NEVER if link == _CLOSED else self.trip(message).last
            if last == LOST or (last == OVERDUE and link == _CLOSED):
                if self.sees_messages:
                    trips.append(Trip(message, NEVER, LOST, False))
                continue
            if last != NEVER and not (last == OVERDUE and link == _HELD):
                span = SAME if is_due and self.has_exact_deadlines else EARLIER
                last = number(last, span, int(link != _OPEN) if is_due or link == _HELD else None)
            trips.append(Trip(message, first and number(first, LATER, 0), last, is_due))
        if any(self.status(*each) in (NEW, FAILING) for each in enumerate(state.locals)):
            deadlines.append((0, 0))
        made = State(*state[:3], tuple(trips), tuple(timers), (*paused.items(),), state.pauses_left)
        return Edge(choice, made, guards, tuple(sources), tuple(deadlines), tuple(expiring))

    def _needed(self, trips: list[Trip]) -> list[Trip]:
        """Return `trips` without the copies that others make needless on a duplicating network."""
        if self.kind != "duplicating":
            return trips
        needless = set()
        for (at, old), (other, new) in combinations(enumerate(trips), 2):
            if old.message == new.message:
                if old.last == LOST or (new.last != LOST and not (old.is_due or new.first)):
                    needless.add(at)
                elif old.last == NEVER:
                    needless.add(other)
        return [trip for at, trip in enumerate(trips) if at not in needless]

    # -- parts -----------------------------------------------------------------------------------

    def _trip(self, message: int) -> Trip:
        ends = [self.tables.names[slot] for slot in self.tables.envelopes.values[message][:2]]
        has_first, has_last = self.limits.ends(*ends)
        is_due = self.must_arrive and has_last
        end = "last" if is_due and self.has_exact_deadlines else "by"
        first = (0, Latency(ends[0], ends[1], "first")) if has_first else NEVER
        last = (0, Latency(ends[0], ends[1], end)) if has_last else NEVER
        return Trip(message, first, last, is_due)

    def _rank(self, message: int) -> tuple[Any, ...]:
        source, target, _, _, text, _ = self.tables.envelopes.values[message]
        _, queue = self.tables.envelopes.queue_of(message)
        return target, source, queue if self.kind == "ordered" else text

    def _status(self, slot: int, local: int) -> str | None:
        return getattr(self.tables.states[slot].values[local], "status", None)

    def _link(self, state: State, message: int) -> int:
        """Return whether the link of `message` is open, held by a pause, or closed by a fault."""
        slot, source = self.rank(message)[:2]
        if self.may_close and (
            self.status(slot, state.locals[slot]) == DOWN
            or self.tables.blocked(state.ledger, source, slot)
        ):
            return _CLOSED
        return _HELD if state.paused and slot in dict(state.paused) else _OPEN


def _window(trip: Trip) -> tuple[Guard, ...]:
    earliest = ((trip.first, 0, 0),) if trip.first else ()
    return (*earliest, (0, trip.last, 0)) if trip.last else earliest


def _spliced(items: tuple[Any, ...], at: int, *new: Any) -> tuple[Any, ...]:
    return (*items[:at], *new, *items[at + 1 :])
