"""A verdict states its assumptions about links, which an untimed search ignores."""

from __future__ import annotations

import random
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Link,
    Network,
    Node,
    World,
    always,
    check,
    constant,
    duplicating,
    explore,
    message,
    on,
    ordered,
    pct,
    quiescent,
    smt,
    unordered,
)
from happysim.model.network import Delivery


@message
class Hello: ...


class Greeter(Node):
    heard: bool = False

    def on_start(self, host: Host) -> None:
        host.broadcast(Hello())

    @on(Hello)
    def hello(self, host: Host, sender: str, hello: Hello) -> None:
        self.heard = True


def greeting(delivery: Delivery, faults: Faults | None = None, **link: float) -> World:
    network = Network(default=Link(constant(0.01), **link), delivery=delivery)  # type: ignore[arg-type]
    return World.of(Greeter("a"), Greeter("b"), network=network, faults=faults)


@always(greeting, delivery=unordered())
def nothing(world: World) -> bool:
    return True


@quiescent(greeting, delivery=unordered())
def everyone_is_greeted(world: World) -> bool:
    return all(node.heard or not world.faults_left for node in world.nodes(Greeter))


LOSES = "assuming that no link loses a message"
TWICE = "assuming that no link duplicates a message"
CASES: list[tuple[Any, dict[str, Any], tuple[str, ...]]] = [
    (everyone_is_greeted, {"loss": 0.1}, (LOSES,)),
    (everyone_is_greeted, {"corrupt": 0.1}, (LOSES,)),
    (everyone_is_greeted, {}, ()),
    (nothing, {"loss": 0.1}, ()),
    (nothing, {"loss": 0.1, "delivery": ordered()}, (LOSES,)),
    (nothing, {"loss": 0.1, "delivery": ordered(), "faults": Faults(drops=1)}, ()),
    (nothing, {"duplicate": 0.1}, (TWICE,)),
    (nothing, {"duplicate": 0.1, "delivery": duplicating()}, ()),
    (nothing, {"duplicate": 0.1, "faults": Faults(duplicates=1)}, ()),
]


@pytest.mark.parametrize(("prop", "arguments", "assumed"), CASES)
def test_ignored_link_behaviour_is_reported_if_it_matters(
    prop: Any, arguments: dict[str, Any], assumed: tuple[str, ...]
) -> None:
    verdict = check(prop.over(greeting, **{"delivery": unordered(), **arguments}))
    assert verdict.holds == (not assumed)
    assert not assumed or verdict.doubts
    assert tuple(note for note in verdict.notes if "assuming" in note) == assumed


def test_random_searches_and_proofs_report_it_too_but_a_search_without_properties_does_not() -> (
    None
):
    prop = nothing.over(greeting, delivery=ordered(), loss=0.1)
    assert LOSES in check(prop, by=pct(seed=1, runs=2)).notes
    unordered_twice = nothing.over(greeting, delivery=unordered(), duplicate=0.1)
    assert TWICE in check(unordered_twice, by=smt()).notes
    assert explore(prop.scenario).notes == ()


def test_a_random_scenario_is_reported_as_an_assumption() -> None:
    def drawn(seed: int | None) -> World:
        return World.of(Greeter("a", heard=random.Random(seed).random() < 2), Greeter("b"))

    said = "assuming that the scenario's random draws are representative"
    assert check(nothing.over(drawn, seed=None)).notes == (said,)
    assert check(nothing.over(drawn, seed=1)).notes == ()
