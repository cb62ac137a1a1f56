"""A reason may be reworded without changing what a check does."""

import pytest

from happysim import Node, World, action, always, check, explore, replay, shrink
from happysim.model.raised import Raised
from happysim.spec import stop_reason as stopped
from happysim.spec.verdict import Broken


class Fragile(Node):
    steps: int = 0

    @action(when=lambda self: self.steps < 3)
    def work(self, host):
        self.steps += 1
        assert self.steps < 3
        assert self.steps < 2 or self.name == "n"


@pytest.mark.parametrize("wording", [None, "{0.message} in {0.handler}"])
def test_shrinking_keeps_the_line_that_raised_however_that_is_worded(monkeypatch, wording) -> None:
    if wording:
        monkeypatch.setattr(Raised, "__str__", lambda self: wording.format(self) + ".")
    world = World.of(Fragile("n"), Fragile("n2"))
    (found,) = explore(world).verdicts.values()
    longer = check(found.of, by=replay(["act n2 work", *["act n work"] * 3]))
    assert isinstance(longer, Broken)
    # The other node can fail sooner, but that is another bug.
    assert [str(each) for each in shrink(longer).schedule] == ["act n work"] * 3


@pytest.mark.slow
def test_a_time_limit_is_reported_however_an_interrupt_is_worded(monkeypatch) -> None:
    class Spins(Node):
        @action
        def spin(self, host):
            while self.name:
                pass

    monkeypatch.setitem(stopped.STOPPED, "interrupt", "stopped by the user")
    verdict = check(always(World.of(Spins("n")))(lambda world: True), seconds=0.1)
    assert verdict.reason.startswith(stopped.STOPPED["seconds"])
