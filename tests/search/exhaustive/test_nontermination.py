"""If some runs become quiescent and others go on forever, the verdict says so."""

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


FOR_EVER = "some runs never become quiescent, because they can repeat: "


@pytest.mark.parametrize("by", [bfs(), dfs(), bfs(reduce=True), bfs(memory="fingerprint")])
def test_a_run_that_never_becomes_quiescent_is_reported(by: Policy) -> None:
    verdict = check(everyone_is_in, by=by)
    assert verdict.holds
    assert "; some runs never become quiescent)" in str(verdict)
    assert verdict.notes[0] == "1 quiescent state was checked"
    assert verdict.notes[1] in {
        FOR_EVER + "deliver shop -> b0 Answer(is_open=False), deliver b0 -> shop IsItOpen()",
        FOR_EVER + "deliver b0 -> shop IsItOpen(), deliver shop -> b0 Answer(is_open=False)",
    }


@pytest.mark.parametrize(
    "prop",
    [
        everyone_is_in.over(shopping, buyers=2),
        everyone_is_in.over(shopping, buyers=2, symmetric=True),
        everyone_is_in.over(in_hours),
    ],
    ids=["two", "two that are alike", "within a bound"],
)
def test_an_endless_run_is_reported_however_states_are_counted(prop: Property) -> None:
    verdict = check(prop)
    assert verdict.holds
    assert any(note.startswith(FOR_EVER) for note in verdict.notes)


@pytest.mark.parametrize("faults", [{}, {"crashes": unlimited, "crashable": ("shop",)}])
def test_endless_faults_alone_are_not_reported(faults: dict[str, Any]) -> None:
    prop = everyone_is_in.over(shopping, patience=2, faults=faults)
    verdict = check(quiescent(prop.scenario)(lambda world: True))
    assert verdict.holds
    assert not any(note.startswith(FOR_EVER) for note in verdict.notes)
