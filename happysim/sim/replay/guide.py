"""An index of a recorded run's latencies, timer firings and faults, for a guided replay.

The new run may differ, because code changed or a fault was removed. So a lookup uses the same
message sent at the same time if there is one, and otherwise the most similar message.
"""

from __future__ import annotations

import re
from bisect import bisect_left, bisect_right, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise

from happysim.model import fault_steps as steps
from happysim.model.choice import FAULT_KINDS, OF_HANDLERS, Choice, Kind
from happysim.model.clock import is_clock_start
from happysim.model.draws import Draw
from happysim.model.message_class import message_class
from happysim.model.tcp.notices import NOTICE_NAMES
from happysim.model.tcp.text import split_connection
from happysim.sim.replay.fault_events import crashes_apart
from happysim.sim.replay.floating_crash import FloatingCrash
from happysim.sim.replay.recorded_draws import RecordedDraws, Site
from happysim.worlds.world import World

_CALL = re.compile(r" (?:as|to) call (\d+)$")


@dataclass(frozen=True)
class Trip:
    """A recorded message with its send and arrival times. `came` is None if it was lost."""

    source: str
    target: str
    text: str
    sent: int
    came: int | None


@dataclass
class Guide:
    """Supplies the timings and choices of a recorded `schedule` in place of random draws.

    `later` holds the events that would have followed its last choice. `trips` holds the messages
    that are known to have arrived or been lost. `floating` is a crash located by a count of steps
    instead of a time, which is in neither `schedule` nor `later`. `slow_syncs` gives, by node, the
    range of seconds that a sync takes while its disk is slow, which a schedule does not record.

    If it `is_open_ended`, the run goes on after the last choice with random timers and the declared
    latencies, so that it is fair. It `is_on_track` until it takes a step that was not recorded.
    """

    schedule: Sequence[Choice]
    trips: Iterable[Trip] = ()
    later: Sequence[Choice] = ()
    floating: FloatingCrash | None = None
    slow_syncs: Mapping[str, tuple[float, float]] = field(default_factory=dict)
    is_open_ended: bool = False
    is_on_track: bool = True
    # Whether connected objects keep their own clocks, as in a trace of an earlier version.
    counts_ticks: bool = False
    clock_starts: Sequence[Choice] = ()
    # For each site of a draw whose line has been edited: the site under which it was recorded.
    renamed_sites: Mapping[Site, Site] = field(default_factory=dict)
    _firings: dict[tuple[str, str], list[int]] = field(default_factory=dict)
    _fired: Counter[tuple[str, str, int]] = field(default_factory=Counter)
    # By node and time: the steps that the replay has taken.
    _taken: Counter[tuple[str, int]] = field(default_factory=Counter)
    _picks: dict[tuple[str, int], list[str]] = field(default_factory=dict)
    _late: dict[tuple[str, str, str], list[Trip]] = field(default_factory=dict)
    _copies: Counter[tuple[str, str, str, int]] = field(default_factory=Counter)
    _exact: dict[tuple[str, str, str, int], list[int | None]] = field(default_factory=dict)
    # (send time, latency) pairs, indexed by message text, by class, by link, and overall.
    _latencies: dict[tuple[str, ...], list[tuple[int, int]]] = field(default_factory=dict)

    # By node and time: each step with a crash inside it that is still to come, and that crash.
    _inside: dict[tuple[str, int], list[tuple[Choice, Choice]]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.schedule, self.later = crashes_apart(self.schedule), crashes_apart(self.later)
        self.clock_starts = [*filter(is_clock_start, self.schedule)]
        for step, crash in pairwise((*self.schedule, *self.later)):
            if crash.crashing and (step.node, step.at) == (crash.node, crash.at):
                self._inside.setdefault((crash.node, crash.at or 0), []).append((step, crash))
        for choice in self.schedule:
            at = choice.at or 0
            if choice.kind in (Kind.FIRE, Kind.ACT):
                self._firings.setdefault((choice.node, choice.what), []).append(at)
            if choice.kind is Kind.DUPLICATE:
                self._copies[choice.source, choice.node, choice.what, at] += 1
            if choice.choosing:
                self._picks.setdefault((choice.node, at), []).append(choice.choosing)
        for choice in self.later:
            if choice.kind is Kind.DELIVER:
                trip = Trip(choice.source, choice.node, choice.what, 0, choice.at)
                link = trip.source, trip.target, message_class(trip.text)
                self._late.setdefault(link, []).append(trip)
        self.trips = list(self.trips)
        for trip in self.trips:
            key = (trip.source, trip.target, trip.text, trip.sent)
            self._exact.setdefault(key, []).append(trip.came)
        self._index_latencies(self.trips)

    def ignore_stalls(self) -> None:
        """On `tcp()`: do not lend the delay of a broken connection to a message that is similar."""
        self._late.clear()
        self._index_latencies(without_stalls(self.trips, self.schedule))

    def _index_latencies(self, trips: Iterable[Trip]) -> None:
        self._latencies.clear()
        for trip in trips:
            if trip.came is not None:
                for like in _similarity_keys(trip.source, trip.target, trip.text):
                    insort(self._latencies.setdefault(like, []), (trip.sent, trip.came - trip.sent))

    @property
    def faults(self) -> Iterator[tuple[Choice, int]]:
        """Yield each fault in order, with the number of earlier steps in the same nanosecond."""
        before, last = 0, -1
        for choice in (*self.schedule, *self.later):
            before = before if choice.at == last else 0
            last = choice.at or 0
            if choice.kind not in FAULT_KINDS:
                before += 1
            elif not is_clock_start(choice):
                yield choice, before

    @cached_property
    def has_link_faults(self) -> bool:
        """Whether a recorded latency may be that of a fault, which no timing bounds."""
        return any(each.kind is Kind.LINK for each in self.schedule)

    def is_over(self, now: int) -> bool:
        """Return whether an open-ended run has left the recorded one behind at the time `now`."""
        return self.is_open_ended and (not self.schedule or now > (self.schedule[-1].at or 0))

    def time_of_call(self, client: str, number: int) -> int | None:
        """Return when `client` makes its call `number`, if a trace of version 0.4 puts that off."""
        calls = (each for each in self.later if (each.kind, each.node) == (Kind.INVOKE, client))
        return next((each.at for each in calls if call_number(each) == number), None)

    def note_step(self, node: str, now: int) -> None:
        """Note that the process `node` takes a step at the time `now`."""
        self.is_on_track = self.is_on_track and (not now or (node, now) in self._step_times)
        if self.is_on_track:
            self._taken[node, now] += 1

    def repeats_step(self, node: str, now: int) -> bool:
        """Return whether all steps so far were recorded, and one of `node` at the time `now`."""
        return self.is_on_track and (node, now) in self._step_times

    @cached_property
    def _step_times(self) -> set[tuple[str, int | None]]:
        return {(choice.node, choice.at) for choice in self.schedule}

    def runs_handler(self, node: str, at: int) -> bool:
        """Return whether `node` has a recorded step at the time `at` that is not a fault."""
        return (node, at) in self._handler_steps

    def has_step_before(self, node: str, action: str, now: int) -> bool:
        """Return whether `node` has another recorded step to take at `now`, before `action`."""
        if not (self.is_on_track and self.runs_handler(node, now)):
            return False
        left = self._handler_steps[node, now][self._taken[node, now] :]
        return bool(left) and (left[0].kind, left[0].what) != (Kind.ACT, action)

    @cached_property
    def _handler_steps(self) -> dict[tuple[str, int | None], list[Choice]]:
        steps: dict[tuple[str, int | None], list[Choice]] = {}
        for step in self.schedule:
            if step.kind in OF_HANDLERS and step.kind not in FAULT_KINDS:
                steps.setdefault((step.node, step.at), []).append(step)
        return steps

    def crashes_inside(self, node: str, now: int) -> list[tuple[Choice, Choice]]:
        """Return each recorded step at time `now` inside which `node` crashed, with its crash."""
        return self._inside.get((node, now), [])

    def next_firing(self, node: str, what: str, now: int) -> int | None:
        """Return when `node` next fired the timer or took the action `what` in the recorded run.

        The time is at or after `now`, and `note_firing` has not used it up. It is None if there is
        no such step.
        """
        firings = self._firings.get((node, what), [])
        at = bisect_left(firings, now) + self._fired[node, what, now]
        at = min(at, bisect_right(firings, now))
        return firings[at] if at < len(firings) else None

    def note_firing(self, node: str, what: str, now: int) -> None:
        """Note that the timer or sleep `what` of `node` ends at `now`, and may begin again."""
        self._fired[node, what, now] += 1

    def last_step(self, now: int, end: int) -> int:
        """Return the time of the last recorded step before `end`, or `now` if that is later."""
        at = bisect_left(self.schedule, end, key=lambda choice: choice.at or 0)
        return max(now, self.schedule[at - 1].at or 0) if at else now

    def picks(self, node: str, now: int) -> str:
        """Consume the `host.choose` results recorded for the next handler of `node` at time `now`.

        Return them as text, or "" if there are none.
        """
        waiting = self._picks.get((node, now))
        return waiting.pop(0) if waiting else ""

    @cached_property
    def draws(self) -> RecordedDraws:
        """The random draws of programs that are still to be repeated."""
        return RecordedDraws(((step.at or 0, step) for step in self.schedule), self.renamed_sites)

    def value_of(self, program: str, wanted: Draw, now: int) -> int | None:
        """Use up the recorded value for the draw `wanted` at the time `now`, or return None."""
        return self.draws.take(program, wanted, now)

    def left_at_mend(self, source: str, target: str, text: str, now: int) -> bool:
        """Return whether this message left when a cut healed after `now`, in the recorded run."""
        later_times = (at for at in self._mend_times if at >= now)
        return any((source, target, text, at) in self._exact for at in later_times)

    @cached_property
    def _mend_times(self) -> list[int]:
        return [choice.at or 0 for choice in self.schedule if choice.kind is Kind.MEND]

    def trip(self, source: str, target: str, text: str, now: int) -> tuple[bool, int | None]:
        """Return whether the same message was recorded at time `now`, and the latency to use.

        A latency of None means that the recorded message was lost or, if there is no exact match,
        that no similar message was recorded.
        """
        known = self._exact.get((source, target, text, now))
        if known:
            came = known.pop(0)
            return True, None if came is None else came - now
        sort = message_class(text)
        late = self._late.get((source, target, sort))
        others = self._latencies.get((source, target, "", sort)) or self._latencies.get(
            (), [(0, 0)]
        )
        if late and others[-1][0] < now and (late[0].came or 0) > now:
            # It is sent after every message that arrived, so match one that was still in flight.
            return False, (late.pop(0).came or 0) - now
        return False, self.latency_like(source, target, text, now)

    def latency_like(self, source: str, target: str, text: str, now: int) -> int | None:
        """Return the latency of the recorded message most like one that is sent `now`, if any."""
        for like in _similarity_keys(source, target, text):
            trips = self._latencies.get(like)
            if trips:
                at = bisect_left(trips, (now, 0))
                near = trips[max(0, at - 1) : at + 1]
                return min(near, key=lambda trip: (abs(trip[0] - now), trip))[1]
        return None

    def copies(self, source: str, target: str, text: str, now: int) -> int:
        """Return the recorded number of duplicates of a message sent at time `now`."""
        return self._copies[source, target, text, now]


def call_number(choice: Choice) -> int | None:
    """Return the number of the client's call that the step `choice` is about, if any."""
    match = _CALL.search(split_connection(choice.what)[0])
    return None if match is None else int(match[1])


def _similarity_keys(source: str, target: str, text: str) -> tuple[tuple[str, ...], ...]:
    return (source, target, text), (source, target, "", message_class(text)), (source, target), ()


def without_waits(
    trips: Iterable[Trip], schedule: Sequence[Choice], world: World
) -> Iterator[Trip]:
    """Yield the recorded messages `trips` with only their network latency, not that of faults.

    A message that was held back counts as sent when that ended, and one from a slow node when its
    handler finished. A message that waited for its receiver is omitted, because its arrival time is
    unknown. `world` is the initial state of `schedule`.
    """
    held, lags = list(_delay_periods(_with_holds(schedule, world))), _lags(schedule)
    for trip in trips:
        if trip.came is not None and _lag_at(lags, trip.target, trip.came):
            continue
        sent: int | None = trip.sent + _lag_at(lags, trip.source, trip.sent)
        for source, target, begin, end in held:
            if trip.came is None or target != trip.target or trip.came < end:
                continue
            if source == trip.source and begin <= trip.sent < end:
                sent = end
            elif not source and trip.came == end:
                sent = None
        if sent is not None:
            yield replace(trip, sent=sent)


def without_stalls(trips: Iterable[Trip], schedule: Sequence[Choice]) -> Iterator[Trip]:
    """Yield the `trips` on `tcp()` that no reset or crash in `schedule` can have delayed."""
    breaks: dict[tuple[str, str], list[int]] = {}
    for choice in schedule:
        if choice.is_crash:
            breaks.setdefault((choice.node, ""), []).append(choice.at or 0)
        elif isinstance(fault := choice.fault, steps.Reset):
            for link in (fault.node, fault.peer), (fault.peer, fault.node):
                breaks.setdefault(link, []).append(choice.at or 0)
    for trip in trips:
        times = *breaks.get((trip.source, ""), ()), *breaks.get((trip.source, trip.target), ())
        is_hit = any(trip.sent <= at <= (trip.came or 0) for at in times)
        if not is_hit and message_class(trip.text) not in NOTICE_NAMES:
            yield trip


def _lags(schedule: Iterable[Choice]) -> dict[str, list[tuple[int, int]]]:
    """Return each node's handler delays, as `(start time, nanoseconds)` pairs."""
    found: dict[str, list[tuple[int, int]]] = {}
    for choice in schedule:
        if isinstance(fault := choice.fault, steps.Slow):
            found.setdefault(fault.node, []).append((choice.at or 0, fault.lag_ns))
    return found


def _lag_at(lags: Mapping[str, Sequence[tuple[int, int]]], node: str, now: int) -> int:
    return next((lag for since, lag in reversed(lags.get(node, ())) if since <= now), 0)


def _with_holds(schedule: Iterable[Choice], world: World) -> Iterator[Choice]:
    """Yield `schedule` with each cut of a reliable link as a clog, and its mend as a release.

    On `tcp()`, the links to a node are also clogged while it is down.
    """
    tables = world.tables
    nodes = world.node_classes if tables.declared.is_ordered or tables.declared.programs else {}
    for choice in schedule:
        if nodes and isinstance(fault := choice.fault, steps.OfCut):
            hold = steps.Clog if isinstance(fault, steps.Cut) else steps.Release
            for link in fault.links(nodes, tables.names):
                if tables.declared.is_reliable(*link):
                    yield Choice.of(hold(*link), choice.at)
        else:
            yield choice
        if tables.network.has_connections:
            yield from _holds_while_down(choice, tables.names)


def _holds_while_down(choice: Choice, names: Sequence[str]) -> Iterator[Choice]:
    if choice.kind is Kind.RESTART:
        yield from (Choice.of(steps.Release(name, choice.node), choice.at) for name in names)
    if choice.is_crash:
        yield from (Choice.of(steps.Clog(name, choice.node), choice.at) for name in names)


def _delay_periods(schedule: Iterable[Choice]) -> Iterator[tuple[str, str, int, int]]:
    """Yield `(source, target, begin, end)` for each period that delayed messages or copies.

    An empty source means that the target was paused.
    """
    since: dict[tuple[bool, str, str], list[int]] = {}
    for choice in schedule:
        if choice.kind not in FAULT_KINDS:
            continue
        match choice.fault:
            case steps.Pause(target) | steps.Resume(target):
                source = ""
                begins = choice.kind is Kind.PAUSE
            case steps.Clog(source, target) | steps.Release(source, target):
                begins = choice.kind is Kind.CLOG
            case steps.Echo(source, target, is_on):
                begins = is_on
            case _:
                continue
        at = choice.at or 0
        begun = since.setdefault((choice.kind is Kind.LINK, source, target), [])
        if begins:
            begun.append(at)
        elif begun:
            begin = begun.pop()
            if not begun:
                yield source, target, begin, at
