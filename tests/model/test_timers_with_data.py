"""Timers that carry data: in searches, simulations, proofs, traces and diagrams."""

from __future__ import annotations

import pickle
from pathlib import Path

import pytest

from happysim import (
    Broken,
    Host,
    Node,
    Simulation,
    World,
    always,
    check,
    message,
    on,
    reachable,
    show,
    smt,
)
from happysim.content.names import Name
from happysim.errors import ProtocolError, ScheduleError
from happysim.model.choice import Choice, Kind
from happysim.model.timer import DataTimer
from happysim.model.timing import Timing
from happysim.search.schedule import follow
from happysim.sim.scripted import replay_in_time
from happysim.smt.realise import Realised, realise_schedule
from happysim.trace.divergence.stale_names import stale_name
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import record
from happysim.trace.replay import replay


@message
class Job:
    number: int


class Scheduler(Node):
    """Takes each job back when its lease has run out."""

    expired: list[int] = []

    def on_start(self, host: Host) -> None:
        for number in (1, 2):
            host.set_timer("lease", Job(number), seconds=3 - number)

    @on.timer("lease")
    def expire(self, host: Host, job: Job) -> None:
        self.expired.append(job.number)


def two_jobs() -> World:
    return World.of(Scheduler("s"))


@always(two_jobs)
def jobs_expire_in_order(world: World) -> bool | str:
    return world["s"].expired != [2, 1] or "2 came first"


FIRST, SECOND = "fire s lease Job(number=1)", "fire s lease Job(number=2)"


def test_a_search_lets_each_fire_at_any_moment_with_its_data() -> None:
    world = two_jobs()
    assert [str(choice) for choice in world.choices()] == [FIRST, SECOND]
    assert world["s"].timers == ("lease Job(number=1)", "lease Job(number=2)")
    assert world.after(SECOND, FIRST)["s"].expired == [2, 1]
    assert not world.after(SECOND, FIRST).choices()


def test_a_counterexample_is_drawn_and_its_trace_replayed() -> None:
    found = check(jobs_expire_in_order)
    assert isinstance(found, Broken)
    assert "fire lease Job(number=2)" in show(found)
    assert "cancelled" not in show(found)
    run = follow(two_jobs(), found.schedule or (), jobs_expire_in_order)
    home = f"{__name__}:jobs_expire_in_order"
    text = dumps(record(run, prop=home, scenario=f"{__name__}:two_jobs"))
    assert replay(loads(text, "t.trace"), Path()).exact


def test_in_a_simulation_each_fires_after_its_own_delay() -> None:
    simulation = Simulation(two_jobs(), trace=True).run(5)
    assert [str(choice) for choice in simulation.schedule] == [SECOND, FIRST]
    assert [choice.at for choice in simulation.schedule] == [10**9, 2 * 10**9]
    again = replay_in_time(two_jobs(), simulation.schedule, jobs_expire_in_order)
    assert again.broken is not None


def test_a_solver_takes_the_same_steps() -> None:
    assert check(jobs_expire_in_order, by=smt()).broken

    @reachable(two_jobs)
    def a_third_expires(world: World) -> bool:
        return len(world["s"].expired) > 2

    assert check(a_third_expires, by=smt()).broken


def test_bounds_on_a_timer_hold_whatever_its_data() -> None:
    bounds = {"lease": (5, 7)}
    found = realise_schedule(two_jobs(), [SECOND, FIRST], Timing(timers=bounds))
    assert isinstance(found, Realised)
    assert [choice.at // 10**9 for choice in found.schedule] == [5, 5]
    run = replay_in_time(two_jobs(), found.schedule, jobs_expire_in_order, timers=bounds)
    assert run.broken is not None


def test_a_timer_is_known_by_its_name_and_not_by_its_data() -> None:
    assert stale_name("fire s lease Job(number=9)", two_jobs()) == ""
    assert "the timer hold Job(number=1)" in stale_name("fire s hold Job(number=1)", two_jobs())


class Canceller(Node):
    forgets: tuple[object, ...] = ()

    def on_start(self, host: Host) -> None:
        host.set_timer("go", 0.1)

    @on.timer("go")
    def go(self, host: Host) -> None:
        for data in ("a", ["b"]):
            host.set_timer("t", data, seconds=1)
        host.set_timer("t", 1)
        host.cancel_timer("t", *self.forgets)

    @on.timer("t")
    def ring(self, host: Host, data: object = None) -> None: ...


@pytest.mark.parametrize(
    ("forgets", "left"),
    [((), ()), (("a",), ("t", "t ['b']")), ((None,), ("t", "t 'a'", "t ['b']"))],
)
def test_a_timer_is_cancelled_by_its_name_or_by_its_data(
    forgets: tuple[object, ...], left: tuple[str, ...]
) -> None:
    world = World.of(Canceller("n", forgets))
    assert world.after("fire n go")["n"].timers == left
    assert Simulation(world).run(0.5).world["n"].timers == left


def test_a_timer_with_data_fires_no_earlier_than_the_bounds_for_its_name_allow() -> None:
    schedule = [
        Choice(Kind.FIRE, "n", what=what, at=at) for what, at in (("go", 10**8), ("t 'a'", 10**9))
    ]
    world = World.of(Canceller("n", ("b",)))
    with pytest.raises(ScheduleError, match=r"timer t 'a' has 4\.1 s left"):
        replay_in_time(world, schedule, timers={"go": (0, 1), "t": (5, 7)})


class Wrong(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("t", Job(1))  # type: ignore[call-overload]

    @on.timer("t")
    def ring(self, host: Host) -> None: ...


def test_data_without_a_delay_is_rejected_with_advice() -> None:
    with pytest.raises(ProtocolError, match=r"set_timer\(name, data, seconds=\.\.\.\)"):
        World.of(Wrong("n"))


def test_a_number_without_a_delay_is_the_delay_and_the_error_says_so() -> None:
    class Numbered(Node):
        def on_start(self, host: Host) -> None:
            host.set_timer("t", 7)

        @on.timer("t")
        def ring(self, host: Host, job: int) -> None: ...

    with pytest.raises(ProtocolError, match="the second argument of set_timer is the delay"):
        check(always(World.of(Numbered("n")))(lambda world: True))


class Peer(Node):
    """Sets a timer for each of its peers."""

    doubted: set[str] = set()

    def on_start(self, host: Host) -> None:
        for peer in host.peers:
            host.set_timer("doubt", peer, seconds=1)

    @on.timer("doubt")
    def doubt(self, host: Host, peer: str) -> None:
        self.doubted.add(peer)


def test_symmetry_reduction_renames_nodes_in_the_data() -> None:
    names = ("n1", "n2", "n3")

    def peers(symmetric: bool = True) -> World:
        return World.of(*map(Peer, names), symmetric=[names] if symmetric else ())

    @always(peers)
    def holds(world: World) -> bool:
        return all(node.name not in node.doubted for node in world.nodes(Peer))

    # Each of six timers has fired or not. Up to symmetry, these are the 16 digraphs on 3 nodes.
    assert check(holds).holds
    from happysim import explore  # noqa: PLC0415 - beside what it counts

    assert explore(peers, holds).worlds == 16
    assert explore(peers, holds, symmetry=False).worlds == 2**6


def test_a_timer_travels_between_processes_with_its_data() -> None:
    timer = DataTimer("lease", (Name, "n1"))
    copy = pickle.loads(pickle.dumps(timer))
    assert (copy, copy.name, copy.data) == (timer, "lease", (Name, "n1"))


def expiries_after(start, run) -> list[int]:
    """Return the jobs that have expired in `run`, for a node whose `on_start` is `start`."""

    class Starting(Scheduler):
        def on_start(self, host: Host) -> None:
            start(host)

    return run(lambda: World.of(Starting("s")))


def searched(scenario) -> list[int]:
    return scenario().after(FIRST)["s"].expired


def simulated(scenario) -> list[int]:
    return Simulation(scenario()).run(3).world["s"].expired


@pytest.mark.parametrize("run", [searched, simulated])
def test_data_may_be_a_keyword_but_needs_a_delay(run) -> None:
    assert expiries_after(lambda host: host.set_timer("lease", 2, data=Job(1)), run) == [1]
    assert expiries_after(lambda host: host.set_timer("lease", data=Job(1), seconds=2), run) == [1]
    with pytest.raises(ProtocolError, match="a timer with data needs a delay"):
        expiries_after(lambda host: host.set_timer("lease", data=7), run)
