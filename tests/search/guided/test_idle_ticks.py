"""Guided runs skip the ticks in which a connected object waits for a deadline."""

from __future__ import annotations

import time
from datetime import datetime

from happysim import World, always, check, guided, monitor, reachable, replay
from happysim.content.snapshots.attributes import attributes
from happysim.content.snapshots.snapshot import Snapshot
from happysim.sans_io import connect


class Candidate:
    def __init__(self, name):
        self.term, self.deadline = 0, time.time() + 0.495

    def poll(self):
        if time.time() > self.deadline:
            self.term, self.deadline = self.term + 1, time.time() + 0.495


def candidate():
    return World.of(connect(Candidate, tick="poll", seconds=0.01)("a"))


def test_a_deadline_takes_a_few_steps_of_a_run_and_all_its_ticks_in_the_schedule() -> None:
    prop = always(candidate)(lambda world: world["a"].impl.term < 1)
    verdict = check(prop, by=guided(workers=1), max_worlds=20)
    assert len(verdict.schedule) == 50
    assert check(prop, by=replay(verdict.schedule)).broken


def test_a_goal_is_reached_after_skipped_ticks() -> None:
    prop = reachable(candidate)(lambda world: world["a"].impl.term == 1)
    verdict = check(prop, by=guided(workers=1), max_worlds=20)
    assert (verdict.holds, len(verdict.schedule)) == (True, 50)


def test_a_skip_is_not_reported_as_one_step() -> None:
    @monitor(candidate)
    class WaitsForItsTimeout:
        def __init__(self):
            self.ticks = 0

        def __call__(self, world, name):
            self.ticks += 1
            return world["a"].impl.term == 0 or self.ticks >= 50

    assert check(WaitsForItsTimeout, by=guided(workers=1), max_worlds=10).unknown


class Renewer:
    """Renews only in its sixth tick, which a bisection does not try."""

    def __init__(self, name):
        self.began, self.renewals, self.has_expired = time.time(), 0, False

    def poll(self):
        tick = round(10 * (time.time() - self.began))
        if tick == 6:
            self.renewals += 1
        self.has_expired = tick > 30 and not self.renewals


def test_a_run_that_has_skipped_an_effect_accuses_nobody() -> None:
    world = World.of(connect(Renewer, tick="poll")("a"))
    prop = always(world)(lambda world: not world["a"].impl.has_expired)
    assert check(prop, by=guided(workers=1), max_worlds=20).unknown


class Peer:
    def __init__(self):
        self.term, self.load, self.seen = 3, 0.5, {"b": time.time()}
        self.sent, self.sent_ms = datetime.now(), int(1000 * time.time())


def test_clock_readings_are_masked_and_other_numbers_are_not() -> None:
    found = dict(attributes(Snapshot.of(Peer()), masks=True))
    masked = {"seen": (dict, "b", 0), "sent": 0, "sent_ms": 0}
    assert found == {"term": 3, "load": (float, (0.5).hex()), **masked}
