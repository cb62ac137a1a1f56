"""`Faults(restores=...)` restarts a node with any earlier state of its disk."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Atlas,
    Faults,
    Host,
    Node,
    ScenarioError,
    Timing,
    World,
    action,
    always,
    bfs,
    check,
    dfs,
    durable,
    eventually_always,
    explore,
    ghost,
    guided,
    program,
    replay,
    show,
    shrink,
    smt,
    uniform,
    weakly_fair,
)
from happysim.proofs import state_sets
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay as replay_trace


class Meter(Node):
    reading: int = durable(0)
    highest: int = ghost(0)
    syncs: bool = True

    @action(when=lambda self: self.highest < 3)
    def tick(self, host: Host) -> None:
        self.reading += 1
        self.highest = max(self.highest, self.reading)
        if self.syncs:
            host.sync()


class Tenths(Meter):
    @classmethod
    def migrate(cls, fields: dict[str, Any]) -> dict[str, Any]:
        return {"reading": 10 * fields["reading"]}


def meter(syncs: bool = True, is_timed: bool = False, **faults: Any) -> World:
    return World.of(
        Meter("m", syncs=syncs),
        faults=Faults(**{"crashes": 1, "restores": 1} | faults),
        timing=Timing(latency=(0, 1)) if is_timed else None,
    )


@always(meter)
def loses_at_most_one(world: World) -> bool:
    return not world["m"].reading or world["m"].highest - world["m"].reading <= 1


TICKS = ["act m tick"] * 3
SHORTEST = [*TICKS, "crash m", "restart m restored from backup 2"]


def restored_readings(world: World, name: str = "m") -> list[int]:
    down = world.step(f"crash {name}")
    restores = [choice for choice in down.choices() if "restores" in choice.budgets]
    return [down.step(choice)[name].reading for choice in restores]


@pytest.mark.parametrize("syncs", [True, False])
def test_each_earlier_state_can_come_back(syncs: bool) -> None:
    assert restored_readings(meter(syncs).after(*TICKS)) == [0, 1, 2]


def test_a_backup_outlives_a_restore_and_a_wipe() -> None:
    down = meter(crashes=2, restores=2, wipes=1).after(*TICKS, "crash m")
    assert restored_readings(down.step("restart m restored from backup 2")) == [0, 2, 3]
    assert restored_readings(down.step("restart m wiped")) == [1, 2, 3]


def test_the_budget_limits_the_restores() -> None:
    assert restored_readings(meter(crashes=2).after(*SHORTEST)) == []


def test_a_backup_from_before_an_upgrade_is_migrated() -> None:
    down = meter(crashes=2, upgrades=(("m", Tenths),)).after(*TICKS, "crash m")
    assert restored_readings(down.step("restart m as Tenths")) == [0, 10, 20]


def test_an_atlas_spares_a_quorum_of_the_disks() -> None:
    faults = Faults(crashes=1, restores=1, atlas=Atlas(2, by="node"))
    world = World.of(*map(Meter, "abc"), faults=faults)
    restored = [restored_readings(world.step(f"act {name} tick"), name) for name in "abc"]
    assert restored == [[0], [], []]


@pytest.mark.parametrize(
    "by", [bfs(), dfs(), state_sets(), smt(), uniform(runs=2000), guided(runs=2000)], ids=str
)
def test_each_strategy_restores(by: Any) -> None:
    verdict = shrink(check(loses_at_most_one, by=by))
    assert list(map(str, verdict.schedule)) == SHORTEST


def test_timed_and_liveness_searches_restore() -> None:
    assert check(loses_at_most_one.over(meter, is_timed=True), workers=1).broken

    @eventually_always(meter, fair=[weakly_fair("act"), weakly_fair("restart")])
    def catches_up(world: World) -> bool:
        return world["m"].reading == 3

    assert check(catches_up.over(meter, restores=0), by=bfs()).holds
    assert check(catches_up, by=bfs()).broken


def test_a_restore_is_drawn_saved_and_replayed(tmp_path: Path) -> None:
    verdict = check(loses_at_most_one, by=replay(SHORTEST))
    assert "restart restored from backup 2" in show(verdict)
    assert "(backups)" not in show(verdict)
    assert replay_trace(read(save(trace_of(verdict), tmp_path)), Path.cwd()).broken


class Chooser(Node):
    friend: str | None = durable(None)

    @action
    def befriend(self, host: Host) -> None:
        self.friend = host.choose(host.peers)


def test_symmetry_renames_the_nodes_in_backups() -> None:
    faults = Faults(crashes=1, restores=1)
    world = World.of(*map(Chooser, "abc"), faults=faults, symmetric=[("a", "b", "c")])
    reduced = explore(world, by=bfs())
    assert reduced.worlds < reduced.in_full == explore(world, by=bfs(), symmetry=False).worlds


def test_a_pass_with_stale_disks_alone_names_its_limit() -> None:
    verdict = check(loses_at_most_one.over(meter, restores=0, stales=1), by=bfs())
    (note,) = verdict.notes
    assert verdict.holds
    assert "only one sync (Faults(restores=1)" in note
    assert not note.is_caveat


def test_a_program_cannot_be_restored() -> None:
    async def main() -> None: ...

    with pytest.raises(ScenarioError, match="'app' is a program"):
        World.of(program("app", main), faults=Faults(crashes=1, restores=1))
