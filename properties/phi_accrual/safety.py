"""The phi accrual detector: suspicion depends on the newest heartbeat, and grows with silence.

A process sends heartbeats at the times 1, 2, 3, ... and may stop. They carry these times, and
arrive in any order. The watcher's clock may tick at any moment.
"""

from __future__ import annotations

import math
from dataclasses import field

from happysim import (
    Faults,
    Host,
    Node,
    World,
    action,
    always,
    bounded,
    message,
    on,
    reachable,
    step_always,
)
from happysim.protocols.phi_accrual import PhiAccrualDetector


@message
class Beat:
    at: int


class Process(Node):
    """Sends `beats` heartbeats to the watcher."""

    beats: int = 3
    sent: int = 0

    @action(when=lambda self: self.sent < self.beats)
    def beat(self, host: Host) -> None:
        self.sent += 1
        host.send("watcher", Beat(self.sent))


class Watcher(Node):
    """Holds a detector, and the time of the newest heartbeat that it has received."""

    ends_at: int = 14
    detector: PhiAccrualDetector = field(default_factory=PhiAccrualDetector)
    now: int = 0
    newest: int = 0
    heard: int = 0

    @on(Beat)
    def hear(self, host: Host, sender: str, beat: Beat) -> None:
        self.detector.heartbeat(beat.at)
        self.newest = max(self.newest, beat.at)
        self.now = max(self.now, beat.at)
        self.heard += 1

    @action(when=lambda self: self.now < self.ends_at)
    def tick(self, host: Host) -> None:
        self.now += 1


@bounded(max_worlds=50_000)
def a_process_and_a_watcher(
    kind: type[PhiAccrualDetector] = PhiAccrualDetector, beats: int = 3
) -> World:
    """Heartbeats may be reordered, duplicated once, or never delivered."""
    detector = kind(first_interval=1, min_deviation=0.1, acceptable_pause=0.5)
    return World.of(
        Process("process", beats),
        Watcher("watcher", detector=detector),
        faults=Faults(duplicates=1),
    )


class Interrupted(Process):
    """Has a long outage between its second and third heartbeats."""

    @action(when=lambda self: self.sent < self.beats)
    def beat(self, host: Host) -> None:
        self.sent += 1
        host.send("watcher", Beat(self.sent if self.sent <= 2 else self.sent + 30))


def a_process_comes_back(kind: type[PhiAccrualDetector] = PhiAccrualDetector) -> World:
    """The process sends heartbeats at the times 1, 2, 33 and 34."""
    detector = kind(first_interval=1, min_deviation=0.1)
    watcher = Watcher("watcher", ends_at=45, detector=detector)
    return World.of(Interrupted("process", 4), watcher)


def phi_of(world: World) -> float:
    watcher = world["watcher"]
    return float(watcher.detector.phi(watcher.now))


@step_always(a_process_and_a_watcher)
def last_heard_never_goes_back(before: World, after: World) -> bool | str:
    """A reordered heartbeat does not move `last_heard` back."""
    earlier, later = (world["watcher"].detector.last_heard for world in (before, after))
    return earlier is None or later >= earlier or f"last heard went from {earlier} to {later}"


@step_always(a_process_and_a_watcher)
def a_stale_heartbeat_changes_nothing(before: World, after: World) -> bool:
    """A duplicated or reordered heartbeat leaves the detector unchanged."""
    old, new = before["watcher"], after["watcher"]
    is_late = new.heard > old.heard and new.newest == old.newest
    return not is_late or bool(new.detector == old.detector)


@always(a_process_and_a_watcher)
def a_fresh_heartbeat_clears(world: World) -> bool | str:
    """There is no suspicion at the time of the newest heartbeat, whatever arrived after it."""
    watcher = world["watcher"]
    fresh = watcher.heard and watcher.now == watcher.newest
    return not fresh or phi_of(world) < 1 or f"phi is {phi_of(world):.1f}, and it beats"


@always(a_process_and_a_watcher)
def phi_is_a_number(world: World) -> bool:
    return math.isfinite(phi_of(world)) and phi_of(world) >= 0


@always(a_process_and_a_watcher)
def the_silent_are_suspected(world: World) -> bool | str:
    """A process is suspected ten intervals after its last heartbeat, even if it sent only one."""
    watcher = world["watcher"]
    silence = watcher.now - watcher.newest
    gone = watcher.heard and silence >= 10
    return not (gone and watcher.detector.is_available(watcher.now)) or (
        f"phi is {phi_of(world):.1f} after {silence} intervals of silence"
    )


the_silent_are_suspected_again = the_silent_are_suspected.over(a_process_comes_back)


@reachable(a_process_and_a_watcher)
def a_heartbeat_is_overtaken(world: World) -> bool:
    """The first heartbeat arrives after the third."""
    watcher = world["watcher"]
    return watcher.newest == 3 and watcher.heard == 1 and len(world.in_flight) == 2


@reachable(a_process_and_a_watcher)
def a_suspicion_is_taken_back(world: World) -> bool:
    """The process misses two intervals, and then counts as available again."""
    detector = world["watcher"].detector
    return len(detector.intervals) > 2 and detector.intervals[-1] > 1 and phi_of(world) < 1
