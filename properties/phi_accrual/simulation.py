"""Phi accrual under random faults, in virtual time: nodes that monitor each other's heartbeats.

Watchers crash, are partitioned and recover, and messages are lost, duplicated and delayed.
Heartbeats are timestamped on arrival, by a clock that may jump and drift.
`properties/phi_accrual/safety.py` checks the detector alone; here it is a field of a node. Once the
faults have stopped, a majority of the watchers must trust each other and suspect the crashed ones.
"""

from __future__ import annotations

from itertools import combinations
from typing import Any

from happysim import (
    Crash,
    Faults,
    Host,
    Node,
    World,
    at,
    bounded,
    durable,
    eventually,
    message,
    monitor,
    on,
    reachable,
    swarm,
)
from happysim.protocols.phi_accrual import PhiAccrualDetector
from happysim.suites.counters import faults_and_clocks

# Faults are injected during this many seconds at the start of a run.
FAULT_SECONDS = 10.0
BEAT_SECONDS = 0.2
NS = 1_000_000_000


@message
class Beat:
    """A heartbeat, with the sender's incarnation (`life`) and its `number` within that."""

    life: int
    number: int


class Watcher(Node):
    """Sends heartbeats, and has a detector for each peer."""

    life: int = durable(default=0)
    number: int = 0
    detectors: dict[str, PhiAccrualDetector] = {}
    newest: dict[str, tuple[int, int]] = {}
    suspected: set[str] = set()

    def on_start(self, host: Host) -> None:
        self.life += 1
        host.sync()
        host.set_timer("beat", seconds=(0.0, BEAT_SECONDS))

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        """Broadcast a heartbeat, and update the suspected peers."""
        self.number += 1
        host.broadcast(Beat(self.life, self.number))
        now = host.now
        if not self.detectors:
            self.watch(host.peers, now)
        self.suspected = {
            peer for peer, detector in self.detectors.items() if not detector.is_available(now)
        }
        host.set_timer("beat", seconds=BEAT_SECONDS)

    def watch(self, peers: tuple[str, ...], now: int) -> None:
        """Start a detector for each of `peers`, as if it had sent a heartbeat at `now`."""
        for peer in sorted(peers):
            self.detectors[peer] = self.detector()
            self.detectors[peer].heartbeat(now)

    def detector(self) -> PhiAccrualDetector:
        """Return a detector with a short window, which soon forgets a long silence."""
        return PhiAccrualDetector(
            first_interval=round(BEAT_SECONDS * NS),
            min_deviation=round(BEAT_SECONDS * NS / 4),
            window=10,
        )

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        """Record `beat`, unless it is duplicated or reordered."""
        sign = (beat.life, beat.number)
        if sign > self.newest.get(sender, (0, 0)):
            if not self.detectors:
                self.watch(host.peers, host.now)
            self.newest = dict(sorted({**self.newest, sender: sign}.items()))
            self.detectors[sender].heartbeat(host.now)
            self.suspected.discard(sender)


@bounded(
    by=swarm(
        seed=1,
        runs=10,
        until=FAULT_SECONDS,
        calm=60.0,
        # Only about one run in eight draws a crash that lasts long enough to be noticed.
        faults=[at(FAULT_SECONDS / 2, Crash("w1"), lasting=FAULT_SECONDS / 4)],
        menu=faults_and_clocks(),
        arguments={"size": (2, 3, 4, 5)},
    ),
    unknown_passes=True,
)
def random_faults(kind: type[Watcher] = Watcher, size: int = 4) -> World:
    """Watchers w1, w2, ... under random faults."""
    watchers = [kind(f"w{number}") for number in range(1, size + 1)]
    return World.of(*watchers, faults=Faults(crashes=1, unsynced_loss=True))


@monitor(random_faults)
class last_heard_never_goes_back:
    """`last_heard` never decreases until a restart, and intervals are positive, on any clock."""

    def __init__(self) -> None:
        self.known: dict[tuple[str, int, str], Any] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        watcher = world[name]
        for peer, detector in watcher.detectors.items():
            key, heard = (name, watcher.life, peer), detector.last_heard
            before = self.known.get(key, heard)
            self.known[key] = heard
            if heard < before:
                return f"{name} last heard of {peer} at {before}, and now at {heard}"
            if any(interval <= 0 for interval in detector.intervals):
                return f"{name} keeps the intervals {detector.intervals} of {peer}"
        return True


@eventually(random_faults)
def a_majority_suspects_only_crashed_nodes(world: World) -> bool | str:
    """A majority trust each other, and suspect every crashed node."""
    watchers = world.nodes(Watcher)
    down = {watcher.name for watcher in watchers if not watcher.is_up}
    views = {each.name: set(each.suspected) for each in watchers if each.is_up}
    knowing = [name for name, suspected in views.items() if down <= suspected]
    for some in combinations(knowing, len(watchers) // 2 + 1):
        if not any(views[name] & set(some) for name in some):
            return True
    return f"suspected: {views}; down: {sorted(down)}"


@reachable(random_faults)
def a_live_watcher_is_suspected(world: World) -> bool:
    """A live node is suspected, which no detector can avoid if messages may be late."""
    return any(world[name].is_up for each in world.nodes(Watcher) for name in each.suspected)


@reachable(random_faults)
def a_crash_is_noticed(world: World) -> bool:
    return any(not world[name].is_up for each in world.nodes(Watcher) for name in each.suspected)
