"""A large cluster tries a sample of its partitions and partial broadcasts, and says so."""

from __future__ import annotations

from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    ScheduleError,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    eventually,
    message,
    on,
    portfolio,
    quiescent,
    reachable,
    replay,
)
from happysim.model.crash_point import all_omissions, some_omissions
from happysim.model.splits import sides_of
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay as replay_trace

NAMES = [f"n{number}" for number in range(30)]
PRIMES = [NAMES[at] for at in (2, 3, 5, 7, 11, 13)]


@message
class Alarm: ...


class Sensor(Node):
    alerts: tuple[str, ...] = ()
    has_heard: bool = False

    @action(when=lambda self: bool(self.alerts))
    def alert(self, host: Host) -> None:
        for name in self.alerts:
            host.send(name, Alarm())
        self.alerts = ()

    @on(Alarm)
    def hear(self, host: Host, sender: str, alarm: Alarm) -> None:
        self.has_heard = True


def field(heals: int = 1, is_timed: bool = False, is_symmetric: bool = False) -> World:
    return World.of(
        Sensor("n0", alerts=("n2",)),
        *map(Sensor, NAMES[1:]),
        faults=Faults(partitions=1, heals=heals),
        timing=Timing(latency=(0, 1)) if is_timed else None,
        symmetric=[NAMES[-3:]] if is_symmetric else (),
    )


UNLISTED = f"partition {' '.join(PRIMES)} | {' '.join(e for e in NAMES if e not in PRIMES)}"


@always(field)
def primes_are_not_apart(world: World) -> bool:
    return f"partition {world.partition}" != UNLISTED


def has_heard(world: World) -> bool:
    return world["n2"].has_heard


def test_twelve_nodes_have_every_split() -> None:
    assert len(set(sides_of(range(12)))) == 2**11 - 1


def test_the_sample_has_each_size_and_splits_any_four_nodes_in_every_way() -> None:
    sides = [frozenset(side) for side in sides_of(range(30))]
    assert {len(side) for side in sides} == set(range(1, 30))
    for first, *others in combinations(range(0, 30, 3), 4):
        ways = {tuple((first in side) == (other in side) for other in others) for side in sides}
        assert len(ways) == 8


@pytest.mark.parametrize("by", [bfs(), portfolio(workers=1)], ids=["bfs", "portfolio"])
def test_an_invariant_that_cannot_see_partitions_is_decided(by: Any) -> None:
    assert check(always(field)(lambda world: not has_heard(world)), by=by).broken
    assert check(always(field)(lambda world: not world["n1"].has_heard), by=by).holds


@pytest.mark.parametrize(
    "prop",
    [
        primes_are_not_apart,
        primes_are_not_apart.over(field, is_timed=True),
        primes_are_not_apart.over(field, is_symmetric=True),
        reachable(field)(lambda world: not primes_are_not_apart.function(world)),
        eventually(field)(lambda world: has_heard(world) or primes_are_not_apart.function(world)),
    ],
    ids=["always", "timed", "symmetric", "reachable", "eventually"],
)
def test_a_property_that_can_see_them_is_only_sampled(prop: Any) -> None:
    verdict = check(prop, by=bfs())
    assert verdict.unknown
    assert "Faults(splits=...)" in verdict.reason


@pytest.mark.slow
@pytest.mark.parametrize("is_timed", [False, True])
def test_a_partition_outside_the_sample_replays(is_timed: bool, tmp_path: Path) -> None:
    assert UNLISTED not in map(str, field().choices())
    prop = primes_are_not_apart.over(field, is_timed=is_timed)
    verdict = check(prop, by=replay([UNLISTED]))
    path = save(trace_of(verdict), tmp_path)
    assert replay_trace(read(path), Path.cwd()).broken


def test_it_blocks_messages_and_uses_the_budget() -> None:
    apart = field().after("act n0 alert", UNLISTED)
    assert [str(choice) for choice in apart.choices() if not choice.in_outage] == ["heal"]
    with pytest.raises(ScheduleError):
        apart.after("heal", UNLISTED)
    with pytest.raises(ScheduleError):
        field().step("partition n1 n2 | n0")


def test_a_lasting_partition_breaks_liveness() -> None:
    prop = eventually(field, heals=0)(has_heard)
    assert check(prop, by=bfs()).broken
    assert check(prop, by=replay(["act n0 alert", UNLISTED])).broken


def broadcast() -> World:
    faults = Faults(crashes=1, restarts=0, partial_sends=1, crashable=("n0",))
    return World.of(Sensor("n0", alerts=(*NAMES[1:],)), *map(Sensor, NAMES[1:]), faults=faults)


def test_a_partial_broadcast_to_many_nodes_is_found_and_any_other_replays() -> None:
    prop = quiescent(broadcast)(lambda world: world["n1"].has_heard == has_heard(world))
    assert len(check(prop, by=bfs()).schedule) == 2
    after = broadcast().step("act n0 alert crashing at return without send 2, 3, 5, 7, 11")
    assert len(after.in_flight) == 29 - 5


def test_a_pass_with_some_partial_broadcasts_is_only_a_sample() -> None:
    verdict = check(always(broadcast)(lambda world: not has_heard(world)), by=bfs(), max_depth=2)
    assert "only some were tried" in verdict.reason


def test_each_sampled_omission_is_possible() -> None:
    links = [[1, 4], [2], [3, 5, 6]]
    assert set(some_omissions(links, is_symmetric=False)) < set(all_omissions(links))
