"""A critical section without a wait is a doubt, however its flag is set and cleared."""

from contextlib import nullcontext

import pytest

from happysim import Node, World, action, bfs, check
from happysim.invariants import mutual_exclusion


class Holder(Node):
    holding: int = 0
    is_done: bool = False

    @action(when=lambda self: not self.is_done)
    def go(self, host):
        self.is_done = True


class Slow(Holder):
    @action(when=lambda self: not self.is_done)
    async def go(self, host):
        try:
            self.holding, self.is_done = 1, True
            await host.sleep(1)
        finally:
            self.holding -= 1


class Counts(Holder):
    def work(self):
        self.holding += 1
        self.holding -= 1


class Unpacks(Holder):
    def work(self):
        self.holding, self.is_done = 1, True
        self.holding = 0


class SetsInBranch(Holder):
    def work(self):
        if not self.is_done:
            self.holding = 1
        self.holding = 0


class SetsInTry(Holder):
    def work(self):
        try:
            self.holding = 1
        finally:
            self.holding = 0


class ClearsInWith(Holder):
    def work(self):
        self.holding = 1
        with nullcontext():
            self.holding = 0


class ClearsInBranch(Holder):
    def work(self):
        self.holding = 1
        if not self.is_done:
            self.holding = 0
            return
        self.is_done = False


class WaitsInBranch(Holder):
    async def _work(self, host):
        self.holding = 1
        if not self.is_done:
            await host.sleep(1)
            self.holding = 0


class Toggles(Holder):
    def work(self):
        if self.is_done:
            self.holding = 1
        else:
            self.holding = 0


class Returns(Holder):
    def work(self):
        if self.is_done:
            self.holding = 1
            return
        self.holding = 0


def verdict_on(kind):
    def scenario():
        return World.of(kind("a"), Slow("b"))

    return check(mutual_exclusion(scenario, holds="holding"), by=bfs())


@pytest.mark.parametrize(
    "kind", [Counts, Unpacks, SetsInBranch, SetsInTry, ClearsInWith, ClearsInBranch]
)
def test_a_brief_hold_is_a_doubt(kind):
    assert f"skipped:{kind.__name__}.work" in [doubt.waiver for doubt in verdict_on(kind).doubts]


@pytest.mark.parametrize("kind", [Holder, Toggles, Returns, WaitsInBranch])
def test_a_flag_that_outlasts_its_step_is_not_a_doubt(kind):
    assert verdict_on(kind).holds
