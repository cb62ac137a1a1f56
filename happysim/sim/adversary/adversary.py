"""An adversary that knows no protocol: it strikes right after unusual steps.

A step's *signature* is its process, its message class or timer, and the kind of its effects. Its
*surprise* is the time since the last such step, as a share of the run's *unit* of time, up to 1.
Trouble starts and ends after a step with a probability proportional to that. So a rare step is hit
as often as all heartbeats together, and a window of one message's flight is not hard to hit.

An *effect* is a surprising step that the run did not have while it was healthy. Most runs begin
with one trouble and add more only after its effects, because many at once leave no lease standing.

Otherwise the cluster is healthy and messages are quick. Each run draws its own mix of everything,
and some switch off actions and kinds of call, because an ordinary `release` or `close` keeps
undoing progress (Groce et al., "Swarm testing", 2012).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from fractions import Fraction
from typing import Any, TypeVar

from happysim.model.actions import action_name
from happysim.model.choice import Choice, Kind
from happysim.model.clock import Clock, clock_start
from happysim.model.timing import Timing
from happysim.sim.adversary.timed_run import Bounds, TimedClient, TimedRun, Trip
from happysim.sim.runtime.cluster import Process
from happysim.sim.runtime.event_queue import NS, EventQueue
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.segment import (
    STALL_LATENCIES,
)
from happysim.worlds.tables.rows import CRASH, RESET

_T = TypeVar("_T")
_ALMOST_1 = 1 - 2**-53
_OFF_SHARES = 0, 0, 0, 0.3, 0.6
# An action that is switched off waits for so many units, which few runs last.
_OFF_UNITS = 2000


class Effect(Enum):
    """What trouble does to a message."""

    LOSE = auto()
    HOLD = auto()  # until the trouble ends
    LAG = auto()  # by a constant time
    RACE = auto()  # until just before or after a timer of its receiver or sender


@dataclass(eq=False)
class Trouble:
    """An `effect` on the messages of `links`, or only on those of the class `only`."""

    links: set[tuple[str, str]]
    only: type | None
    effect: Effect
    lag: int
    until: int
    held: list[Trip] = field(default_factory=list)
    repairs: list[Choice] = field(default_factory=list)


def one_of(options: Sequence[_T], draw: Callable[[], float]) -> _T:
    """Draw one of `options`."""
    return options[int(draw() * len(options))]


def duration_near(scales: Sequence[int], draw: Callable[[], float]) -> int:
    """Draw a time near one of `scales`, a multiple or a part of one, or a difference of two."""
    scale = one_of((scales[-1], one_of(scales, draw)), draw)
    near = scale * (1 + draw() / 4), scale * (1 - draw() / 8), scale * (1 + 2 * draw())
    return int(one_of((*near, scale * draw(), abs(scale - one_of(scales, draw)) * 1.05), draw))


class Adversary(TimedRun):
    """Makes the decisions of one run. `scales` are the model's durations, up to the run's unit."""

    def __init__(self, bounds: Bounds, draw: Callable[[], float], scales: Sequence[int]) -> None:
        self.draw, self.scales, self.unit = draw, scales, scales[-1]
        self._timer_ends: dict[str, tuple[float, float]] = {}
        super().__init__(bounds, draw, EventQueue())
        self.strikes = 0
        self.troubles: list[Trouble] = []
        # The messages that the current step has sent.
        self.sent: list[Trip] = []
        self.clock_steps = self._set_clocks()
        self.draw_style()

    def pick(self, options: Sequence[_T]) -> _T:
        """Draw one of `options`."""
        return options[int(self.draw() * len(options))]

    def draw_style(self) -> None:
        """Draw how often each thing happens from now on."""
        pick = self.pick
        # Moves per unit of time, without and with trouble, and the chance of one after an effect.
        self.onset, self.rate = pick((2, 6, 15)), pick((0, 0, 0, 1, 4))
        self.follow_up = pick((0.15, 0.3, 0.6))
        # The chance of an action or a call after a surprise, and after an effect.
        self.is_idle = self.draw() < 0.35
        self.eagerness = 0 if self.is_idle else pick((0, 0.05, 0.3, 1))
        self.curiosity = pick((0, 0.1, 0.3, 1))
        self._weights = 3, pick((1, 3, 6)), pick((0, 1, 2)), pick((0, 0, 1, 5)), pick((0, 0, 1, 5))
        self._effects = pick(([*Effect], [*Effect], [Effect.LOSE], [Effect.LOSE, pick([*Effect])]))
        self.quick = pick((0, 1000, 1000, self.scales[0] // 100, self.scales[0] // 10))
        self._is_sluggish = self.draw() < 0.15
        self._repeat_chance = pick((0, 0.02, 0.1, 0.4))
        self._paces: dict[str, tuple[int, float]] = {}
        self.switch_off(pick(_OFF_SHARES))
        ends = (0, 1), (0.4, 0.6), (0.4, 0.6), (0.9, 0.9), (0.1, 0.1), (0.5, 0.5)
        self._timer_ends = {each.name: pick(ends) for each in self.nodes}

    def _set_clocks(self) -> list[Choice]:
        """Put each clock at an end of its ranges, often one against all others."""
        timing, steps = self.bounds.declared.timing or Timing(), []
        if not (timing.drift or timing.drifts or timing.offset != (0, 0)):
            return []
        least, most = timing.offsets
        offsets = least, least + Fraction(self.duration(), NS) if most is None else most
        odd_one = self.pick((self.pick(self.nodes), None))
        is_fast, is_ahead = self.below(2), self.below(2)
        for live in self.nodes:
            flips = [live is odd_one] * 2 if odd_one else [self.below(2), self.below(2)]
            drift = 1 / (1 + timing.drift_of(live.name) * (1, -1)[is_fast ^ flips[0]]) - 1
            ahead = round(offsets[is_ahead ^ flips[1]] * NS)
            if drift or ahead:
                live.timers.clock = Clock(ahead, drift)
                steps.append(clock_start(live.name, Fraction(ahead, NS), drift))
        return steps

    def start(self) -> None:
        """Start the cluster, and plan the end of the faults that are in force."""
        self.cluster.start()
        for live in self.nodes:
            if not live.is_up:
                self.event_queue.at(self.duration(), self._restart, live)
        for each in self.network_faults():
            if each.kind in (Kind.HEAL, Kind.MEND):
                trouble = Trouble(set(), None, Effect.HOLD, 0, self.duration(), repairs=[each])
                self.troubles.append(trouble)
                self.event_queue.at(trouble.until, self._end, trouble)

    # -- times -----------------------------------------------------------------------------------

    def duration(self) -> int:
        return duration_near(self.scales, self.draw)

    def _near_timer(self, live: Process) -> int | None:
        """Draw a time just before or just after a pending timer of `live`, if it has one."""
        if not isinstance(live, LiveNode) or not live.timers.deadlines:
            return None
        clock, due = live.timers.clock, self.pick([*live.timers.deadlines.values()])
        due = due if clock is None else clock.when(due, self.now) or 0
        return max(self.now, due + self.pick((-1, -1 - 4 * self.quick, 1)))

    def begin_wait(self) -> None:
        """Let a part of the time until the next event pass, if properties should see that."""

    def timer_draw(self, name: str) -> Callable[[], float]:
        def draw() -> float:
            (least, most), drawn = self._timer_ends[name], self.draw()
            return 0.0 if drawn < least else _ALMOST_1 if drawn > most else self.draw()

        return draw

    def switch_off(self, share: float) -> None:
        """Avoid a new random `share` of the actions and of the clients' options from now on."""
        self._off_share, self._off = share, dict[object, bool]()

    def is_off(self, name: object) -> bool:
        if name not in self._off:
            self._off[name] = self.draw() < self._off_share
        return self._off[name]

    def _actions(self, live: LiveNode) -> list[str]:
        """Return the enabled steps of `live` whose action is not switched off."""
        return [each for each in live.enabled() if not self.is_off(action_name(each))]

    def time_to_act(self, live: Process, step: str) -> int:
        key, now = action_name(step) if step else live.name, self.event_queue.now
        if step and self.is_off(key):
            return now + _OFF_UNITS * self.unit
        if key not in self._paces:
            period = self.pick((self.unit // 16, self.unit // 4, self.unit, 4 * self.unit))
            self._paces[key] = period, self.pick((0, 0, 0.5, 0.9))
            if self.is_idle:
                self._paces[key] = self.pick((2, 20)) * self.unit, 0
        period, promptness = self._paces[key]
        if self.draw() < promptness:
            return now + int(self.draw() * self.quick)
        return now + 1 + int(2 * self.draw() * period)

    def time_to_repeat(self, trip: Trip) -> int | None:
        if self.draw() >= self._repeat_chance:
            return None
        return self.now + self.pick((self.quick, self.duration(), self.duration()))

    # -- messages --------------------------------------------------------------------------------

    def on_send(self, trip: Trip) -> None:
        self.sent.append(trip)
        for trouble in self.troubles:
            if trip.route.ends in trouble.links and trouble.only in (None, trip.kind):
                self._disturb(trip, trouble)
                return
        self.send_outside_trouble(trip)

    def send_outside_trouble(self, trip: Trip) -> None:
        """Decide the fate of the new message `trip`, which no trouble affects."""
        if self._is_sluggish and trip.last < trip.first + self.unit and self.draw() < 0.5:
            self.deliver_at(trip, int(trip.last))
        else:
            self.deliver_at(trip, trip.first + int(self.draw() * self.quick))

    def on_stall(self, trips: list[Trip]) -> None:
        trip = self.pick(trips)
        if trip.at is not None and self.draw() < 2 / 3:
            longest = self.pick((STALL_LATENCIES * (self.quick + trip.route.low), self.duration()))
            # Not all at the end of their latency, where the first to be sent would always win.
            room = min(longest, trip.last - trip.at)
            self.deliver_at(trip, trip.at + int(self.pick((1, self.draw())) * room))

    def _disturb(self, trip: Trip, trouble: Trouble) -> None:
        effect, route = trouble.effect, trip.route
        if effect is Effect.LAG:
            self.deliver_at(trip, self.now + trouble.lag)
        elif effect is Effect.RACE:
            end = self.pick((route.target, route.target, self.processes[route.source]))
            self.deliver_at(trip, self._near_timer(end) or self.now + trouble.lag)
        else:
            trouble.held.append(trip)
            if effect is Effect.LOSE or (trip.last < trouble.until and not self.bounds.must_arrive):
                self.lose(trip, trouble.until)
            else:
                self.deliver_at(trip, trouble.until)

    # -- moves -----------------------------------------------------------------------------------

    def strike(self, live: Process, source: str, chief: Process, is_even: bool) -> None:
        """Make a move after a step of `live`, in which it may have heard from `source`.

        `chief` is the node that seems to lead. If `is_even`, the run's style does not weigh the
        kinds of moves.
        """
        pick, has_trouble = self.pick, bool(self.troubles)
        coming = [each.route.target for each in self.sent if each.at is not None]
        receiver = pick(coming) if coming else live
        near = pick((live, live, receiver, chief, chief, chief))
        peer = self.processes.get(source, receiver) if near is live else live
        neighbours = [each.target for each in self.links if each.source == near.name]
        other = pick(neighbours or self.nodes)
        if peer in neighbours and self.draw() < 0.5:
            other = peer
        troubles, isolations, ends, crashes, pauses = (2, 3, 1, 3, 2) if is_even else self._weights
        moves: list[Callable[[Process, Process], None]] = []
        moves += [self._start_trouble] * troubles + [self._isolate] * isolations
        moves += [self._end_trouble] * (ends if has_trouble else 0)
        moves += [self._crash] * (crashes if self.can_pay(CRASH) else 0)
        moves += [self._pause] * (pauses if self.pauses_left else 0)
        if self.can_pay(RESET):
            moves += [self._reset] * troubles
        self.strikes += 1
        move = pick(moves)
        if is_even and has_trouble and self.draw() < 0.25:
            # The trouble may have left a wrong lease, which shows once its holder is cut off.
            move, near = self._isolate, pick((live, chief))
        if move in (self._crash, self._pause):
            near = pick((live, live, receiver, receiver, receiver, near))
            if not has_trouble and self.draw() < 0.4:
                pick((self._start_trouble, self._isolate))(near, other)
        if move == self._reset and self.draw() < 0.5:
            near = live
            other = receiver
        move(near, other)

    def prompt(self) -> None:
        """Take an enabled action or make a client's call at once, if there is one."""
        if self.event_queue.stopped:
            return
        ready: list[tuple[Any, str]] = []
        for live in self.processes.values():
            if isinstance(live, TimedClient):
                if live.is_ready:
                    ready.append((live, ""))
            elif isinstance(live, LiveNode) and live.guards and live.gate is None:
                ready += [(live, step) for step in self._actions(live)]
        if ready:
            live, step = self.pick(ready)
            if step:
                live.run_action(step)
            else:
                period, _ = self._paces.get(live.name, (self.unit, 0))
                self._paces[live.name] = period, self.pick((0, 0.9))
                live.ask()

    def _start_trouble(self, live: Process, other: Process) -> None:
        pick, one, two = self.pick, live.name, other.name
        among = self.processes.values() if self.draw() < 0.3 else self.nodes
        names = [each.name for each in among if each is not live]
        side = [one]
        if (shape := self.draw()) < 0.4 and names:
            names = [two if two != one else pick(names)]
        elif shape < 0.55:
            side += [each for each in names if self.draw() < 0.3]
            names = [each for each in names if each not in side]
        out, back = pick(((True, True), (True, True), (True, False), (False, True)))
        links = {(a, b) for a in side for b in names if out}
        links |= {(b, a) for a in side for b in names if back}
        only = None
        if self.sent and self.draw() < 0.2:
            trip = pick(self.sent)
            only = trip.kind
            links = pick(({trip.route.ends}, {*links, trip.route.ends}, {*self.bounds.latencies}))
        until = self.now + pick((self.duration(), self.duration() + self.unit, 4 * self.unit))
        if self.draw() < 0.2:
            until = self._near_timer(pick((live, other))) or until
        lag = self.duration() // pick((1, 1, 4))
        self._begin(Trouble(links, only, pick(self._effects), lag, until), side)

    def _isolate(self, live: Process, other: Process) -> None:
        """Cut `live` off for longer than any timer. The first trouble often cuts just one link."""
        side, others = [live.name], [each.name for each in self.nodes]
        if not self.troubles and self.draw() < 0.5:
            others = [other.name]
        elif len(others) > 3 and self.draw() < (0.15 if self.troubles else 0.5):
            # A node of another class, such as a client, may be on the same side.
            unlike = [e.name for e in self.nodes if e.kind is not getattr(live, "kind", None)]
            side.append(self.pick(unlike or others))
        self.cut_off(side, others, self.now + int(self.unit * (1.2 + 2 * self.draw())))

    def cut_off(
        self, side: list[str], others: Collection[str], until: int, cuts_all: bool = False
    ) -> None:
        """Lose the messages between `side` and the `others`, or all, until the time `until`."""
        links = {e for a in side for b in others if b not in side for e in ((a, b), (b, a))}
        if cuts_all:
            links = {(a, b) for a, b in self.bounds.latencies if a != b}
        self._begin(Trouble(links, None, Effect.LOSE, 0, until), side)

    def _begin(self, trouble: Trouble, side: list[str]) -> None:
        """Start `trouble`, which is around the processes `side`."""
        if len(self.troubles) >= 3:
            self._end(self.troubles[-1])
        self.troubles.insert(0, trouble)
        self.event_queue.at(trouble.until, self._end, trouble)
        if self.tables.faults.blocks_links and self.draw() < (
            0.7 if self.bounds.must_arrive else 0.05
        ):
            self._cut(trouble, side)
        if not (trouble.only or self.draw() < 0.5):
            return
        for trip in self.sent:
            if trip.route.ends in trouble.links and trip.at is not None:
                self._disturb(trip, trouble)

    def _cut(self, trouble: Trouble, side: list[str]) -> None:
        """Back `trouble` with the declared cuts, or a partition, if possible around `side`."""
        if self.draw() < 0.5 or not self.tables.faults.partitions:
            for link in sorted(trouble.links):
                if self.try_network_fault(Choice(Kind.CUT, what=" -> ".join(link))):
                    trouble.repairs.append(Choice(Kind.MEND, what=" -> ".join(link)))
        splits = [item for item in self.network_faults().items() if item[0].kind is Kind.PARTITION]
        if splits and not trouble.repairs:
            budgets = self.tables.fault_budgets
            sides = [(each, budgets.sides(budgets.values[after].cut)) for each, after in splits]
            around = [each for each, both in sides if {*side} in map(set, both)]
            self.try_network_fault(self.pick(around or [each for each, _ in splits]))
            trouble.repairs.append(Choice(Kind.HEAL))
        if trouble.repairs:
            trouble.links.clear()

    def _end_trouble(self, *_: Any) -> None:
        if self.troubles:
            self._end(self.pick(self.troubles))

    def _end(self, trouble: Trouble, *_: Any) -> None:
        if trouble in self.troubles:
            self.troubles.remove(trouble)
            for each in trouble.repairs:
                self.try_network_fault(each)
            for trip in trouble.held:
                if trip.at is not None:
                    self.deliver_at(trip, self.now + int(self.draw() * self.quick))

    def _crash(self, live: Process, _: Process) -> None:
        if isinstance(live, LiveNode) and self.try_crash(live):
            if self.draw() < 0.7 and not self.event_queue.stopped:
                self._restart(live)
            else:
                self.event_queue.at(self.now + self.duration(), self._restart, live)

    def _reset(self, live: Process, other: Process) -> None:
        self.try_reset(live.name, other.name)

    def _restart(self, live: LiveNode, *_: Any) -> None:
        self.try_restart(live)
        if self.draw() < 0.3:
            self._end_trouble()

    def _pause(self, live: Process, other: Process) -> None:
        longest = min(self.bounds.declared.pause_max_ns, 3 * self.unit)
        near = (self._near_timer(other) or self.now + longest) - self.now
        if isinstance(live, LiveNode):
            ns = self.pick((longest, longest, near, self.duration()))
            # A short pause matters most if it holds up a timer.
            if ns < self.unit and self.draw() < 0.4 and (at := self._near_timer(live)):
                self.event_queue.at(at, self.try_pause, live, ns)
            else:
                self.try_pause(live, ns)

    def wake(self, live: LiveNode, life: int, _: None) -> None:
        super().wake(live, life, None)
        if (
            live.guards
            and live.gate is None
            and self.draw() < 0.5
            and (steps := self._actions(live))
        ):
            live.run_action(self.pick(steps))
