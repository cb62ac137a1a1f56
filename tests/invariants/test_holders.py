"""`mutual_exclusion` misses no holder in silence, and takes no two locks for one."""

from copy import copy
from enum import Enum

import pytest

from happysim import HappysimError, Node, World, action, bfs, check
from happysim.invariants import mutual_exclusion


class Holder(Node):
    held: object = None
    wanted: object = True

    @action(when=lambda self: self.held is None)
    def take(self, host):
        self.held = copy(self.wanted)


def verdict_of(mine, theirs):
    world = World.of(Holder("a", wanted=mine), Holder("b", wanted=theirs))
    return check(mutual_exclusion(world, holds="held"), by=bfs())


@pytest.mark.parametrize("form", [list, tuple, dict.fromkeys])
def test_collections_with_nothing_in_common_may_be_different_locks(form):
    with pytest.raises(HappysimError, match=r"give set\(\.\.\.\)"):
        verdict_of(form("x"), form("y"))
    assert verdict_of(form("x"), form("xy")).broken


def test_zero_may_be_a_token_if_others_have_none():
    with pytest.raises(HappysimError, match="is not None"):
        verdict_of(0, 1)


class Patient(Node):
    holds: bool = False
    count: int = 0

    async def on_start(self, host):
        self.holds = True
        try:
            await host.sleep(1)
        finally:
            self.holds = False


class Quick(Patient):
    async def on_start(self, host):
        await host.sleep(1)
        self.holds = True
        try:
            self.count += 1
        finally:
            self.holds = False


class Hesitant(Patient):
    async def on_start(self, host):
        self.holds = True
        if self.count == 0:
            self.holds = False


@pytest.mark.parametrize("holds", ["holds", lambda node: node.holds])
def test_a_critical_section_without_a_wait_is_a_doubt(holds):
    def verdict(other, **options):
        world = World.of(Patient("a"), other, **options)
        return check(mutual_exclusion(world, holds=holds), by=bfs())

    (doubt,) = verdict(Quick("b")).doubts
    assert doubt.waiver == "skipped:Quick.on_start"
    assert verdict(Quick("b"), allows=[doubt.waiver]).holds
    (doubt,) = verdict(Hesitant("b")).doubts
    assert doubt.waiver == "skipped:Hesitant.on_start"


class WithToken(Patient):
    async def on_start(self, host):
        await host.sleep(1)
        self.holds = self.count + 1
        self.count += 1
        self.holds = None


def test_a_token_that_is_set_and_cleared_without_a_wait_is_a_doubt():
    world = World.of(Patient("a"), WithToken("b"))
    (doubt,) = check(mutual_exclusion(world, holds="holds"), by=bfs()).doubts
    assert doubt.waiver == "skipped:WithToken.on_start"


class SeldomWaits(Patient):
    async def on_start(self, host):
        await host.sleep(1)
        self.holds = True
        if self.count:
            await host.sleep(1)
        self.holds = False


def test_a_critical_section_that_may_skip_its_wait_is_a_doubt():
    world = World.of(Patient("a"), SeldomWaits("b"))
    (doubt,) = check(mutual_exclusion(world, holds="holds"), by=bfs()).doubts
    assert doubt.waiver == "skipped:SeldomWaits.on_start"


class Phase(Enum):
    IDLE = 0
    INSIDE = 1


class Staged(Node):
    phase: object = "idle"
    ticket: int = 0

    async def on_start(self, host):
        self.phase = "idle"
        self.phase = "asking"
        self.phase = "idle"
        self.ticket = 1
        self.phase = "inside"
        await host.sleep(1)
        self.phase = "idle"

    @property
    def is_inside(self):
        return self.phase in ("inside", Phase.INSIDE)


class Asks(Staged):
    async def on_start(self, host):
        self.phase = Phase.IDLE
        self.phase = "asking"
        self.phase = "idle"


class ByText(Staged):
    def on_start(self, host):
        self.ticket = 1
        self.phase = "inside"
        self.phase = "idle"


class ByEnum(Staged):
    def on_start(self, host):
        self.ticket = 1
        self.phase = Phase.INSIDE
        self.phase = Phase.IDLE


class ByHelper(Staged):
    def on_start(self, host):
        self.ticket = 1
        self.phase = "inside"
        self._leave()

    def _leave(self):
        self.phase = "idle"


@pytest.mark.parametrize("kind", [ByText, ByEnum, ByHelper, Asks])
@pytest.mark.parametrize(
    "holds",
    [
        "is_inside",
        lambda node: node.phase not in ("idle", "asking", Phase.IDLE),
        lambda node: node.ticket > 0 and node.is_inside,
    ],
)
def test_the_accessor_decides_which_values_mark_the_critical_section(kind, holds):
    verdict = check(mutual_exclusion(World.of(Staged("a"), kind("b")), holds=holds), by=bfs())
    waivers = [doubt.waiver for doubt in getattr(verdict, "doubts", ())]
    assert waivers == ([] if kind is Asks else [f"skipped:{kind.__name__}.on_start"])
