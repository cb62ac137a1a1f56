"""If some runs become quiescent and others go on forever, but can stop, there is nothing to say."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    Property,
    World,
    bfs,
    bounded,
    check,
    dfs,
    message,
    on,
    quiescent,
    unlimited,
)
from happysim.spec.policy import Policy


@message
class IsItOpen: ...


@message
class Answer:
    is_open: bool


class Shop(Node):
    is_open: bool = False

    def on_start(self, host: Host) -> None:
        host.set_timer("opens", seconds=3600)

    @on.timer("opens")
    def opens(self, host: Host) -> None:
        self.is_open = True

    @on(IsItOpen)
    def tell(self, host: Host, sender: str, question: IsItOpen) -> None:
        host.reply(Answer(self.is_open))


class Buyer(Node):
    """Retries until the shop is open, or until `patience` runs out."""

    patience: int = 0
    asked: int = 0
    is_in: bool = False

    def on_start(self, host: Host) -> None:
        host.send("shop", IsItOpen())

    @on(Answer)
    def hear(self, host: Host, sender: str, answer: Answer) -> None:
        self.is_in = answer.is_open
        if self.patience:
            self.asked += 1
        if not self.is_in and self.asked <= self.patience:
            host.reply(IsItOpen())


def shopping(buyers: int = 1, symmetric: bool = False, **options: Any) -> World:
    names = [f"b{number}" for number in range(buyers)]
    faults = Faults(**options.pop("faults", {}))
    nodes = [Buyer(name, **options) for name in names]
    return World.of(Shop("shop"), *nodes, faults=faults, symmetric=names if symmetric else ())


@bounded(within=lambda world: world["shop"].is_open or not world["b0"].is_in)
def in_hours() -> World:
    return shopping()


@quiescent(shopping)
def everyone_is_in(world: World) -> bool:
    return world["b0"].is_in


@pytest.mark.parametrize("by", [bfs(), dfs(), bfs(reduce=True), bfs(memory="fingerprint")])
def test_a_cycle_with_an_exit_is_not_reported(by: Policy) -> None:
    verdict = check(everyone_is_in, by=by)
    assert (verdict.holds, verdict.all_runs_end) == (True, False)
    assert verdict.notes == ("1 quiescent state was checked",)


@pytest.mark.parametrize(
    "prop",
    [
        everyone_is_in.over(shopping, buyers=2),
        everyone_is_in.over(shopping, buyers=2, symmetric=True),
        everyone_is_in.over(in_hours),
    ],
    ids=["two", "two that are alike", "within a bound"],
)
def test_a_cycle_is_seen_however_states_are_counted(prop: Property) -> None:
    verdict = check(prop)
    assert verdict.holds
    assert not verdict.all_runs_end


@pytest.mark.parametrize("faults", [{}, {"crashes": unlimited, "crashable": ("shop",)}])
def test_endless_faults_alone_are_not_a_cycle(faults: dict[str, Any]) -> None:
    prop = everyone_is_in.over(shopping, patience=2, faults=faults)
    verdict = check(quiescent(prop.scenario)(lambda world: True))
    assert verdict.holds
    assert verdict.all_runs_end
