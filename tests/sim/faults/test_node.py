"""Node faults: random and named targets, slowness, pauses, and invalid arguments."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from happysim.errors import ScenarioError
from happysim.model.choice import Kind
from happysim.model.faults import Faults
from happysim.model.host import Host
from happysim.model.message import message
from happysim.model.node import Node, durable, on
from happysim.sim.faults import Fault
from happysim.sim.faults.disk import FillDisk, Wipe
from happysim.sim.faults.network import Clog
from happysim.sim.faults.node import Crash, Drift, FreezeClock, Jump, Pause, Skew, Slow
from happysim.sim.nemesis import At, at, randomly
from happysim.sim.runtime.event_queue import seconds_text
from happysim.sim.scripted import replay_in_time
from happysim.sim.simulate import simulate
from happysim.sim.simulated_strategy import simulated
from happysim.sim.simulation import Simulation
from happysim.sim.swarm import swarm
from happysim.worlds.world import World
from tests.support.watch import Watch, beats


@pytest.mark.slow
@pytest.mark.parametrize("fault", [Skew(), Drift(), Jump(), FreezeClock(), Slow(), Pause()])
def test_a_fault_without_a_node_draws_one_reproducibly(fault: Fault) -> None:
    def run(seed: int) -> list[str]:
        world = World.of(Watch("n1"), Watch("n2"))
        often = [randomly(fault, every=3, lasting=2)]
        done = Simulation(world, seed=seed, faults=often, trace=True).run(60)
        return [str(each) for each in done.schedule]

    assert run(1) == run(1) != run(2)
    assert any(" n1 " in line + " " and "fire" not in line for line in run(1))
    assert any(" n2 " in line + " " and "fire" not in line for line in run(1))


def test_a_run_under_clock_faults_replays_without_time() -> None:
    faults = [randomly(Skew(), every=2, lasting=2), randomly(Slow(), every=2, lasting=2)]
    world = World.of(Watch("n1"), Watch("n2"))
    simulation = Simulation(world, seed=3, faults=faults, trace=True).run(20)
    steps = [each for each in simulation.schedule if not each.kind.is_timed]
    assert world.after(*steps)["n1"].seen == simulation.world["n1"].seen


@pytest.mark.parametrize(
    ("fault", "complaint"),
    [
        (Skew("n9"), "there is no node 'n9'"),
        (Drift("n1", -1), "the rate must be above -1"),
        (Slow("n1", -0.1), "is less than 0"),
        (Jump("n1", (2.0, 1.0)), "is not an amount; give a number, or a range"),
        (Crash(["n1", "n2"]), r"not \['n1', 'n2'\]; for several, write one for each"),
        (Crash("n1", "n2"), "down_max='n2'.*write a Crash for each"),
        (Clog(["n1"], "n2"), r"give the name of one process, not \['n1'\]"),
    ],
)
def test_an_invalid_node_fault_is_rejected_at_once(fault: Fault, complaint: str) -> None:
    with pytest.raises(ScenarioError, match=complaint):
        Simulation(World.of(Watch("n1")), faults=[at(1, fault)])


@pytest.mark.parametrize("run", [simulate, simulated, swarm])
def test_a_fault_after_the_end_of_the_run_is_rejected(run: Callable[..., object]) -> None:
    given = [World.of(Watch("n1"))] if run is simulate else []
    run(*given, until=5, faults=[at(5, Crash("n1"))])
    with pytest.raises(ScenarioError, match="this one never would; give an earlier time"):
        run(*given, until=5, faults=[at(5.5, Crash("n1"))])


def test_faults_may_come_from_a_generator() -> None:
    run = simulate(World.of(Watch("n1")), until=5, faults=(at(n, Crash("n1")) for n in (1, 2)))
    assert run.nemesis.count == 2


def test_drifts_that_together_would_turn_a_clock_back_are_rejected() -> None:
    two = [at(1, Drift("n1", -0.6)), at(2, Drift("n1", -0.6))]
    with pytest.raises(ScenarioError, match="would have a drift of -6/5"):
        Simulation(World.of(Watch("n1")), faults=two).run(3)


# -- faults that overlap -------------------------------------------------------------------------


class Diary(Watch):
    """Counts its starts on its disk."""

    starts: int = durable(0)

    def on_start(self, host: Host) -> None:
        self.starts += 1
        host.sync()
        super().on_start(host)


def ends(*faults: At) -> list[str]:
    """Return the restarts and resumes under `faults`, after checking that the run replays."""
    world = World.of(Diary("n1"), faults=Faults(crashes=2, wipes=1))
    simulation = Simulation(world, faults=faults, trace=True).run(12)
    again = replay_in_time(world, simulation.schedule)
    assert again.world.lines() == simulation.world.lines()
    told = [each for each in simulation.schedule if each.kind in (Kind.RESTART, Kind.RESUME)]
    return [f"{seconds_text(each.at or 0)} {each}" for each in told]


@pytest.mark.parametrize(
    ("first", "second", "wanted"),
    [
        (Crash("n1"), Crash("n1"), ["9 restart n1"]),
        (Pause("n1"), Pause("n1"), ["9 resume n1"]),
        # A disk fault applies at the restart, whichever fault ends last.
        (Crash("n1"), Wipe("n1"), ["9 restart n1 wiped"]),
        (Wipe("n1"), Crash("n1"), ["9 restart n1 wiped"]),
        # Freeing the disk does not restart a node that a crash keeps down.
        (Crash("n1"), FillDisk("n1"), ["9 restart n1"]),
        # A node that crashes while paused is not paused after its restart.
        (Pause("n1"), Crash("n1"), ["5 restart n1"]),
        (Crash("n1"), Pause("n1"), ["9 restart n1"]),
        # A busy node can be paused.
        (Slow("n1", 1.5), Pause("n1"), ["5 resume n1"]),
    ],
)
def test_a_node_recovers_when_the_last_overlapping_fault_ends(
    first: Fault, second: Fault, wanted: list[str]
) -> None:
    assert ends(at(1.5, first, lasting=7.5), at(3, second, lasting=2)) == wanted


def test_the_end_of_a_fault_does_not_undo_a_later_crash() -> None:
    simulation = Simulation(World.of(Watch("n1")), faults=[at(1, Crash("n1"), lasting=3)]).run(2)
    simulation.restart("n1")
    simulation.crash("n1")
    assert not simulation.run(5).world["n1"].is_up


# -- slow and paused nodes -----------------------------------------------------------------------


@message
class Tick:
    number: int


class Worker(Node):
    """Records when it handled each event, and answers ticks."""

    done: list[tuple[int, int]] = []

    def on_start(self, host: Host) -> None:
        host.set_timer("late", seconds=0.15)

    @on(Tick)
    def work(self, host: Host, sender: str, tick: Tick) -> None:
        self.done.append((host.now // 1_000_000, tick.number))
        host.send(sender, tick)

    @on.timer("late")
    def late(self, host: Host) -> None:
        self.done.append((host.now // 1_000_000, -1))


class Asker(Node):
    """Sends three ticks at 100 ms, and notes when each came back."""

    answers: list[tuple[int, int]] = []

    def on_start(self, host: Host) -> None:
        host.set_timer("go", seconds=0.1)

    @on.timer("go")
    def go(self, host: Host) -> None:
        for number in range(3):
            host.send("worker", Tick(number))

    @on(Tick)
    def answered(self, host: Host, sender: str, tick: Tick) -> None:
        self.answers.append((host.now // 1_000_000, tick.number))


def asked(*faults: object, seconds: float = 2) -> Simulation:
    world = World.of(Worker("worker"), Asker("asker"))
    return Simulation(world, faults=faults, trace=True).run(seconds)  # type: ignore[arg-type]


def test_a_slow_node_handles_events_in_sequence_and_replies_late() -> None:
    world = asked(at(0.05, Slow("worker", 0.1))).world
    plain = asked().world
    order = [number for _, number in plain["worker"].done if number >= 0]
    first = min(time for time, number in plain["worker"].done if number >= 0)
    # Each starts when the one before is done; the timer of 150 ms waits for its turn.
    started = {number: time for time, number in world["worker"].done}
    assert [started[number] for number in order] == pytest.approx(
        [first, first + 100, first + 200 + (100 if started[-1] < started[order[2]] else 0)], abs=1
    )
    assert started[-1] > 190
    delay = plain["asker"].answers[0][0] - plain["worker"].done[0][0]
    answers = {number: time for time, number in world["asker"].answers}
    for number in order:
        assert started[number] + 100 <= answers[number] <= started[number] + 102 + delay


def test_every_timer_of_a_slow_node_fires_late_and_none_is_lost() -> None:
    _, times = beats(at(0.5, Slow("n1", 1.7)), seconds=12)
    # Each beat takes 1.7 s and the next is set at its start.
    assert times == pytest.approx([1, 2.7, 4.4, 6.1, 7.8, 9.5, 11.2])


def test_a_resumed_node_handles_its_waiting_messages_and_timers() -> None:
    simulation = asked(at(0.05, Pause("worker"), lasting=1))
    done = simulation.world["worker"].done
    assert {time for time, _ in done} == {1050}
    # The order is kept: the ticks arrived before the timer was due.
    *arrived, due = [number for _, number in done]
    assert (sorted(arrived), due) == ([0, 1, 2], -1)


def test_a_timer_that_was_due_when_its_node_crashed_in_a_pause_can_be_set_again() -> None:
    faults = [at(0.5, Pause("n1")), at(1.5, Crash("n1"), lasting=0.5)]
    assert beats(*faults, seconds=5)[1] == [3, 4, 5]


def test_a_slow_node_that_crashes_in_a_handler_starts_afresh() -> None:
    faults = [at(0.05, Slow("n1", 3.0), lasting=1), at(1.5, Crash("n1"), lasting=1)]
    _, times = beats(*faults, seconds=6)
    assert times == [1, 3.5, 4.5, 5.5]
