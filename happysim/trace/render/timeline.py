"""The data of a timeline plot: each process's events and the network faults, by time.

`plot.py` draws it. An untimed run uses its step numbers as times.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import groupby

from happysim.model.choice import Choice, Kind
from happysim.search.schedule import Run
from happysim.sim.runtime.event_queue import NS
from happysim.trace.render.time_axis import TimeAxis
from happysim.trace.render.timed_facts import senders_of
from happysim.worlds.world import World

# An axis needs a length, even if all steps are at the time 0.
_END_MIN = 1e-9


@dataclass(frozen=True)
class Moment:
    """An event of one process, such as a timer, a crash or a change of its clock."""

    time: float
    kind: Kind
    text: str


@dataclass(frozen=True)
class Message:
    """A delivered message, with the time and lane of its sending and of its arrival."""

    sent: float
    source: int
    time: float
    target: int
    text: str


@dataclass
class Lane:
    """The events of one process, and the spans in which it was down, paused or leader."""

    name: str
    down: list[tuple[float, float]] = field(default_factory=list)
    paused: list[tuple[float, float]] = field(default_factory=list)
    leads: list[tuple[float, float]] = field(default_factory=list)
    moments: list[Moment] = field(default_factory=list)


@dataclass
class Timeline:
    """A run as lanes, messages and timed network faults.

    `last` is the time and lane of its last step; the lane is None for a network fault. `cycle_from`
    is the start of the cycle that repeats forever, if there is one.
    """

    lanes: list[Lane]
    messages: list[Message]
    environment: list[tuple[float, str]]
    end: float
    last: tuple[float, int | None]
    cycle_from: float | None


def axis_of(run: Run) -> TimeAxis:
    """Return the time axis for a plot of `run`."""
    times = _times(run)
    return TimeAxis([*times, max(times[-1], _END_MIN)], is_timed=run.kind.has_times)


def timeline(run: Run, place: Callable[[float], float] = float) -> Timeline:
    """Return the timeline of `run`. `place` maps each time to a position in the plot."""
    unplaced = _times(run)
    times, end = [*map(place, unplaced)], place(max(unplaced[-1], _END_MIN))
    lanes = [Lane(name) for name in run.worlds[0].tables.names]
    places = {lane.name: at for at, lane in enumerate(lanes)}
    last = times[-1], places.get(run.schedule[-1].node) if run.schedule else None
    made = Timeline(lanes, [], [], end, last, times[-1 - run.cycle] if run.cycle else None)
    network: list[tuple[float, Choice]] = []
    for time, choice, sent in zip(times[1:], run.schedule, senders_of(run), strict=True):
        at = places.get(choice.node)
        if at is None:
            network.append((time, choice))
        elif choice.kind is Kind.DELIVER:
            begin = times[sent or 0]
            made.messages.append(Message(begin, places[choice.source], time, at, choice.what))
        else:
            lanes[at].moments.append(Moment(time, choice.kind, _text_of(choice)))
        if at is not None and choice.crashing:
            lanes[at].moments.append(Moment(time, Kind.CRASH, f"crash {choice.crashing}"))
    made.environment = _together(network)
    states = [*zip(times, run.worlds, strict=False)]
    for lane in lanes:
        lane.down = _spans([(time, _is_down(world, lane.name)) for time, world in states], end)
        lane.leads = _spans([(time, _leads(world, lane.name)) for time, world in states], end)
        own = (e for e in lane.moments if e.kind in (Kind.PAUSE, Kind.RESUME, Kind.CRASH))
        lane.paused = _spans([(each.time, each.kind is Kind.PAUSE) for each in own], end)
    return made


def _text_of(choice: Choice) -> str:
    """Return the label of `choice` on the lane of its process."""
    word = "" if choice.kind in (Kind.FIRE, Kind.ACT, Kind.INVOKE) else choice.kind.value
    return f"{word} {choice.what}".strip()


def _together(network: Sequence[tuple[float, Choice]]) -> list[tuple[float, str]]:
    """Return the labels of network faults. Simultaneous faults of one kind share a label."""
    return [
        (time, f"{kind.value} {', '.join(each.what for _, each in group)}".strip())
        for (time, kind), group in groupby(network, key=lambda each: (each[0], each[1].kind))
    ]


def _times(run: Run) -> list[float]:
    """Return the time of the initial state, and that of each step of `run`."""
    schedule = run.schedule
    if not run.kind.has_times:
        return [*range(len(schedule) + 1)]
    times = [0.0]
    for choice in schedule:
        times.append(times[-1] if choice.at is None else choice.at / NS)
    return times


def _spans(values: Sequence[tuple[float, bool]], end: float) -> list[tuple[float, float]]:
    """Return the intervals up to `end` in which a condition holds, from its `values` over time."""
    found: list[tuple[float, float]] = []
    since = None
    for time, now in values:
        if now and since is None:
            since = time
        elif not now and since is not None:
            found.append((since, time))
            since = None
    return found if since is None else [*found, (since, end)]


def _is_down(world: World, name: str) -> bool:
    return any(node.name == name and not node.is_up for node in world.nodes())


def _leads(world: World, name: str) -> bool:
    for node in world.own_nodes():
        if node.name == name and node.is_up:
            if hasattr(node, "is_leader"):
                return bool(node.is_leader)
            return str(getattr(node, "role", "")) in ("leader", "Role.LEADER")
    return False
