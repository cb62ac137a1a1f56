"""Static types of worlds, properties and verdicts. See `nodes.py` for how this is checked."""

# pyright: reportUnnecessaryTypeIgnoreComment=true
from typing import assert_type

from happysim import (
    Broken,
    Faults,
    Node,
    Property,
    Report,
    World,
    always,
    bfs,
    bounded,
    check,
    eventually,
    explore,
    leads_to,
    linearizable,
    monitor,
    must_break,
    no_deadlock,
    patient,
    reachable,
    smt,
    step_always,
    unlimited,
)
from happysim.objects import Register


class Store(Node):
    writes: list[int] = []
    holder: str | None = None
    term: int = 0


@bounded(by=bfs(), within=lambda world: world["a"].term < 3)
def stores(count: int = 1) -> World:
    return World.of(Store("a"), faults=Faults(crashes=count, drops=unlimited))


def views(world: World) -> None:
    assert_type(world.now_seconds, float)
    for store in world.nodes(Store):
        assert_type(store, Store)
        assert_type(store.is_up, bool)
        assert_type(store.timers, tuple[str, ...])
        _ = store.wirtes  # type: ignore[attr-defined]
    for node in world.nodes():
        assert_type(node.name, str)
    assert_type(world.node(Store, "a"), Store)
    _ = world.node(Store, "a").wirtes  # type: ignore[attr-defined]
    world.node(int, "a")  # type: ignore[type-var]
    typed: Store = world["a"]
    terms: set[int] = {node.term for node in world.nodes()}
    assert typed.term in terms
    assert sorted(world["a"].writes)[0] < max(1, world["a"].term)
    assert world["a"].holder is None
    # Still checked, so the line above has not made it unreachable.
    world.nodes(int)  # type: ignore[type-var]


@always(stores)
def compares_fields(world: World) -> bool:
    return world["a"].term + 1 >= world["a"].writes[0]


@always(stores, count=2)
def explains(world: World) -> bool | str:
    return world["a"].holder is None or "held"


@reachable(stores)
def asserts(world: World) -> None:
    assert world["a"].term == 1


@step_always(stores)
def grows(before: World, after: World) -> bool:
    return after["a"].term >= before["a"].term


@eventually(stores, fair=patient("retry"))
def is_held(world: World) -> bool:
    return world["a"].holder == "c"


@leads_to(stores, when=lambda world: world["a"].term > 0, fair="strong")
def is_written(world: World) -> bool:
    return 1 in world["a"].writes


@monitor(stores)
class watches:
    def __call__(self, world: World, name: str) -> bool:
        return True


def two_worlds(before: World, after: World) -> bool:
    return True


def counts(world: World) -> int:
    return 1


def properties() -> None:
    assert_type(compares_fields, Property)
    assert_type(must_break(explains.over(stores, count=0)), Property)
    assert_type(no_deadlock(stores, done=lambda world: world["a"].term == 1), Property)
    assert_type(linearizable(stores, Register()), Property)
    assert_type(stores(2), World)
    always(stores)(two_worlds)  # type: ignore[arg-type]
    always(stores)(counts)  # type: ignore[arg-type]
    always(two_worlds)  # type: ignore[arg-type]
    leads_to(stores, lambda world: True, fair="stong")  # type: ignore[arg-type]
    bounded(by="bfs")  # type: ignore[arg-type]
    stores("two")  # type: ignore[arg-type]


def verdicts() -> None:
    verdict = check(grows, by=smt())
    if verdict.broken:
        assert_type(verdict.reason, str)
        stores().after(*verdict.schedule)
        _ = verdict.shedule  # type: ignore[attr-defined]
    if isinstance(verdict, Broken):
        assert_type(len(verdict.schedule), int)
    report = explore(stores, grows, max_depth=3)
    assert_type(report, Report)
    assert_type(report[grows].holds, bool)
    check(stores)  # type: ignore[arg-type]
