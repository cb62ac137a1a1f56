"""A state keeps only values, so `is` with a constant is a doubt if it may meet a copy."""

from dataclasses import dataclass

import pytest

from happysim import Node, World, action, always, bfs, check, message, on
from happysim.sim.simulated_strategy import Simulated


@dataclass(frozen=True)
class Lease:
    holder: str


@message
class Offer:
    lease: Lease


NOBODY = Lease("")


class ByDefault(Node):
    lease: Lease = NOBODY
    is_free: bool = False

    @action
    def look(self, host):
        self.is_free = self.lease is NOBODY


class ByAssignment(ByDefault):
    lease: Lease = Lease("a")
    age: int = 0

    @action(when=lambda self: self.age < 30)
    def tick(self, host):
        self.age += 1
        self.lease = NOBODY if self.age == 20 else Lease(str(self.age))


class ByMessage(Node):
    is_free: bool = False

    def on_start(self, host):
        host.send(self.name, Offer(NOBODY))

    @on(Offer)
    def look(self, host, sender, offer):
        self.is_free = offer.lease is NOBODY


class AfterWaiting(Node):
    leases: tuple = (NOBODY,)
    is_free: bool = False

    async def on_start(self, host):
        await host.sleep(1)
        self.is_free = self.leases[0] is NOBODY


class AsSentinel(Node):
    lease: Lease = Lease("a")
    is_free: bool = False

    @action
    def look(self, host):
        self.is_free = {"key": self.lease}.get("other", NOBODY) is NOBODY


class WhileWaiting(Node):
    lease: Lease | None = None
    is_free: bool = False

    async def on_start(self, host):
        self.lease = NOBODY
        await host.sleep(1)
        self.is_free = self.lease is NOBODY


def doubts_on(kind, by):
    prop = always(lambda: World.of(kind("n")))(lambda world: True)
    notes = check(prop, by=by, workers=1).notes
    return [note for note in notes if note.is_doubt and "`is NOBODY`" in note]


@pytest.mark.parametrize("kind", [ByDefault, ByAssignment, ByMessage, AfterWaiting])
def test_a_copy_of_the_constant_is_a_doubt(kind):
    [doubt] = doubts_on(kind, bfs())
    assert "write `== NOBODY`" in doubt.answer


@pytest.mark.parametrize("kind", [ByDefault, AfterWaiting])
def test_a_simulation_begins_with_copies_too(kind):
    assert doubts_on(kind, Simulated(runs=1))


@pytest.mark.parametrize("kind", [AsSentinel, WhileWaiting])
def test_a_constant_that_keeps_its_identity_gets_none(kind):
    assert not doubts_on(kind, bfs())


class Twice(Node):
    shares: bool = True
    current: Lease | None = None
    pending: Lease | None = None
    is_same: bool = False

    def on_start(self, host):
        self.current = Lease("a")
        self.pending = self.current if self.shares else Lease("b")

    @action
    async def compare(self, host):
        mine = self.pending
        await host.sleep(1)
        self.is_same = self.current is mine


@pytest.mark.parametrize("shares", [True, False])
def test_a_record_in_two_fields_is_a_doubt_if_the_node_uses_is(shares):
    never_same = always(lambda: World.of(Twice("n", shares)))(lambda world: not world["n"].is_same)
    notes = check(never_same, by=bfs(), workers=1).notes
    assert any("twice in current and pending" in note for note in notes) == shares
