"""`Restore` brings back any earlier state of a simulated disk."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import (
    Faults,
    Host,
    Node,
    ScenarioError,
    Simulation,
    World,
    at,
    bfs,
    check,
    durable,
    on,
    program,
    randomly,
    shrink,
    simulated,
)
from happysim.faults import (
    Crash,
    LoseUnsynced,
    Restore,
    RollBack,
    Rot,
    TearWrites,
    Upgrade,
    Wipe,
)
from happysim.search.schedule import follow
from happysim.trace.file.record import trace_of
from happysim.trace.file.storage import read, save
from happysim.trace.replay import replay
from happysim.worlds.tables.renumber import loosened, renumber
from tests.models.broken import restores


def test_each_earlier_state_is_drawn() -> None:
    plan = at(3.5, Restore(), lasting=0.1)
    runs = [Simulation(restores.machine(), seed=seed, faults=[plan]).run(4) for seed in range(60)]
    assert {run.world["m"].last for run in runs} == {0, 1, 2, 3}


def test_it_breaks_what_a_rollback_does_not_and_its_trace_replays(tmp_path: Path) -> None:
    by = simulated(faults=[at(4.5, RollBack(), lasting=1)], until=10, runs=5)
    passed = check(restores.tickets_are_unique, by=by)
    assert not passed.broken
    assert any("only one sync" in note for note in passed.notes)
    assert check(restores.tickets_are_unique, by=bfs()).holds

    by = simulated(faults=[at(4.5, Restore(), lasting=1)], until=10, runs=20)
    verdict = check(restores.a_ticket_is_issued_twice, by=by)
    for found in (verdict, shrink(verdict)):
        assert replay(read(save(trace_of(found), tmp_path)), Path.cwd()).broken
    assert len(shrink(verdict).schedule) == 4


class Journal(Node):
    lines: list[int] = durable([])

    def on_start(self, host: Host) -> None:
        host.set_timer("write", seconds=1)

    @on.timer("write")
    def write(self, host: Host) -> None:
        self.lines.append(host.choose([1, 2]))
        if self.lines[-1] == 1:
            host.sync()
            self.lines.append(3)
        host.set_timer("write", seconds=1)


class ShortJournal(Journal):
    @classmethod
    def migrate(cls, fields: dict[str, Any]) -> dict[str, Any]:
        return {"lines": fields["lines"][-2:]}


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_a_search_numbers_the_backups_alike(seed: int) -> None:
    budgets = dict.fromkeys(["crashes", "restores", "wipes", "rots", "tears"], 1)
    faults = Faults(**budgets, unsynced_loss=True, upgrades=(("j", ShortJournal),))
    world = World.of(Journal("j"), faults=faults)
    others = [Crash(), Wipe(), Rot(), Upgrade(to=ShortJournal)]
    plans = [randomly(fault, every=20, lasting=1) for fault in others]
    plans += [at(0, fault, lasting=60) for fault in (LoseUnsynced(), TearWrites())]
    plans.append(randomly(Restore(), every=5, lasting=0.1))
    run = Simulation(world, seed=seed, faults=plans, trace=True).run(60)
    assert any("restores" in choice.budgets for choice in run.schedule)
    end = follow(renumber(world, loosened(world.tables), loose=True), run.schedule).worlds[-1]
    assert end._local_state(0).backups == run.disk("j").backups
    assert end["j"].lines == run.world["j"].lines


def test_a_program_is_rejected() -> None:
    async def main() -> None: ...

    with pytest.raises(ScenarioError, match="'app' is a program"):
        Simulation(World.of(program("app", main)), faults=[at(1, Restore())])
