"""What no run can try in a world with programs is a doubt, also in a sample."""

from __future__ import annotations

import asyncio

from happysim import (
    Faults,
    Node,
    Script,
    World,
    always,
    call,
    check,
    durable,
    no_deadlock,
    on,
    program,
    remote,
    simulated,
    uniform,
)
from happysim.faults import Crash, at
from happysim.invariants import converges


async def naps():
    await asyncio.sleep(1)


class SyncsTwice(Node):
    syncs: int = durable(0)

    def on_start(self, host):
        while self.syncs < 2:
            self.syncs += 1
            host.sync()


def test_a_crash_in_the_first_start_of_a_node():
    def doubts(**options):
        faults = Faults(crashes=1, crashable=("n",), **options)
        world = World.of(SyncsTwice("n"), program("p", naps), faults=faults)
        return check(always(world)(lambda now: now["n"].syncs == 2), by=uniform(runs=2)).doubts

    assert [doubt.answer for doubt in doubts()] == ["write Faults(start_crashes=False)"]
    assert not doubts(start_crashes=False)


def test_a_simulation_without_the_declared_crashes():
    def waivers(*plans):
        world = World.of(program("p", naps), faults=Faults(crashes=1))
        prop = always(world)(lambda now: now["p"].name == "p")
        return [doubt.waiver for doubt in check(prop, by=simulated(until=2, faults=plans)).doubts]

    assert waivers() == ["unused:crashes"]
    assert not waivers(at(0.5, Crash("p"), lasting=0.1))


class WaitsBesideAHeartbeat(Node):
    is_ready: bool = False

    async def on_start(self, host):
        host.set_timer("beat", seconds=1)
        await host.until(lambda: self.is_ready)

    @on.timer("beat")
    def beat(self, host):
        host.set_timer("beat", seconds=1)


def test_a_wait_for_a_condition_while_other_steps_go_on():
    world = World.of(WaitsBesideAHeartbeat("n"), program("p", naps))
    assert "endless-runs" in [doubt.waiver for doubt in check(no_deadlock(world)).doubts]


class Replica(Node):
    value: int = 0

    @remote
    def write(self, host):
        self.value = 1
        host.broadcast(Replica.copy())

    @remote
    def copy(self, host):
        self.value = 1


def writes():
    yield call("a", Replica.write())


def test_converges_where_a_client_waits_forever():
    def waivers(drops):
        faults = Faults(drops=drops, droppable=("a", "writer") if drops else ())
        nodes = Replica("a"), Replica("b"), Script("writer", writes), program("p", naps)
        verdict = check(converges(World.of(*nodes, faults=faults), value="value", of=Replica))
        return [doubt.waiver for doubt in getattr(verdict, "doubts", ())]

    assert waivers(drops=1) == ["only-quiescent"]
    assert not waivers(drops=0)
