"""The solver and the exhaustive search agree on worlds whose disks fail."""

from __future__ import annotations

import pytest

from happysim.model.faults import Faults
from happysim.model.host import Host
from happysim.model.node import Node, durable, on
from happysim.search.check import check
from happysim.search.strategies.bfs import bfs
from happysim.smt.prove import smt
from happysim.spec.property import Property, Sort
from happysim.spec.property_decorators import always
from happysim.spec.verdict import without_doubts
from happysim.worlds.world import World
from properties.support.sizes import sized
from tests.models import faults
from tests.models.broken import faults as broken
from tests.support.tables import slow_case

PROPERTIES = [
    each
    for module in (faults, broken)
    for each in vars(module).values()
    if isinstance(each, Property) and each.sort is Sort.ALWAYS
]


@pytest.mark.slow
@pytest.mark.parametrize("prop", [*PROPERTIES][:: sized(6, 1)], ids=lambda prop: prop.name)
def test_solver_and_search_agree_on_disk_faults(prop: Property) -> None:
    proved, searched = check(prop, by=smt()), check(prop, by=bfs())
    assert not proved.unknown
    assert proved.holds == searched.holds


class Machine(Node):
    """Records durably that a record on its disk is corrupt."""

    record: int = durable(0)
    is_hurt: bool = durable(False)

    def on_start(self, host: Host) -> None:
        if host.damaged:
            self.is_hurt = True


def machines(rots: int, down_max: int = 2) -> World:
    faults = Faults(crashes=2, down_max=down_max, rots=rots)
    return World.of(Machine("a"), Machine("b"), faults=faults)


class Careful(Node):
    """Counts its restarts, and syncs once when it starts and once when it is asked to."""

    restarts: int = durable(-1)
    has_synced: bool = False

    def on_start(self, host: Host) -> None:
        self.restarts += 1
        host.sync()
        host.set_timer("sync")

    @on.timer("sync")
    def sync(self, host: Host) -> None:
        self.has_synced = True
        host.sync()


@pytest.mark.parametrize(
    ("faults", "holds"),
    [
        (Faults(fills=1), True),
        slow_case(Faults(fills=2), False),
        slow_case(Faults(fills=2, frees=0), True),
        slow_case(Faults(fills=1, crashes=1), False),
        slow_case(Faults(fills=1, crashes=1, restarts=1), True),
        slow_case(Faults(fills=1, frees=0, crashes=1), True),
        slow_case(Faults(fills=2, down_max=0), False),
        slow_case(Faults(fills=1, crashes=1, down_max=0), True),
    ],
)
def test_solver_and_search_agree_on_full_disks(faults: Faults, holds: bool) -> None:
    def pair() -> World:
        return World.of(Careful("a"), Careful("b"), faults=faults)

    @always(pair)
    def not_both_have_restarted(world: World) -> bool:
        return not (world["a"].restarts == world["b"].restarts == 1)

    @always(pair)
    def not_both_are_down(world: World) -> bool:
        return world["a"].is_up or world["b"].is_up

    for prop in (not_both_have_restarted, not_both_are_down):
        proved = without_doubts(check(prop, by=smt()))
        searched = without_doubts(check(prop, by=bfs()))
        assert not proved.unknown
        assert proved.holds == searched.holds
        assert prop is not not_both_have_restarted or searched.holds == holds


@pytest.mark.parametrize(
    ("rots", "down_max", "holds"),
    [(1, 2, True), (2, 2, False), slow_case(2, 1, False), slow_case(2, 0, True)],
)
def test_a_proof_counts_disk_faults_and_that_they_end_a_crash(
    rots: int, down_max: int, holds: bool
) -> None:
    @always(machines, rots=rots, down_max=down_max)
    def not_both_are_hurt(world: World) -> bool:
        return not (world["a"].is_hurt and world["b"].is_hurt)

    # With down_max=0 no step is possible, which is a doubt.
    proved = without_doubts(check(not_both_are_hurt, by=smt()))
    searched = without_doubts(check(not_both_are_hurt, by=bfs()))
    assert not proved.unknown
    assert proved.holds == searched.holds == holds
