"""`sys.exit(0)` in the code under test does not end a check as a success."""

import sys

import pytest

from happysim import (
    HappysimError,
    Node,
    World,
    action,
    always,
    bfs,
    check,
    explore,
    on,
    simulated,
    uniform,
)

POLICIES = pytest.mark.parametrize("by", [bfs(), uniform(1), simulated(1, until=5)], ids=str)


class Leaving(Node):
    leaves: bool = True

    def on_start(self, host):
        host.set_timer("leave", 1)

    @on.timer("leave")
    def leave(self, host):
        if self.leaves:
            sys.exit(0)


class Guarded(Node):
    @action(when=lambda self: sys.exit(0))
    def go(self, host): ...


@POLICIES
def test_a_handler_that_exits_has_raised(by):
    (verdict,) = explore(lambda: World.of(Leaving("a")), by=by).verdicts.values()
    assert verdict.broken
    assert "SystemExit" in verdict.reason


@POLICIES
def test_a_property_that_exits_is_an_error(by):
    prop = always(lambda: World.of(Leaving("a", False)))(lambda world: sys.exit(0))
    with pytest.raises(HappysimError, match="raised SystemExit"):
        check(prop, by=by)


@pytest.mark.parametrize(
    ("scenario", "within"),
    [
        (lambda: World.of(Guarded("a")), None),
        (lambda: World.of(Leaving("a")), lambda world: sys.exit(0)),
    ],
    ids=["guard", "bound"],
)
def test_any_other_code_that_exits_is_an_error(scenario, within):
    with pytest.raises(HappysimError, match="raised SystemExit"):
        explore(scenario, within=within)
