"""The event queue makes calls in order of time, and breaks ties by order of insertion."""

from __future__ import annotations

from typing import Any

import pytest

from happysim import (
    Host,
    Node,
    Pause,
    ScenarioError,
    Script,
    Simulation,
    Timing,
    World,
    always,
    at,
    on,
    post,
)
from happysim.content.prng import Random
from happysim.sim.adversary.runs import LiveRuns
from happysim.sim.runtime.event_queue import EventQueue, ns_of, seconds_text
from happysim.spec.property import no_handler_raises
from tests.sim.models import Ask, ticking
from tests.support.kernels import kernel

__all__ = ["kernel"]


def test_calls_are_ordered_by_time_and_then_by_insertion() -> None:
    event_queue, made = EventQueue(), []
    for time, name in ((5, "b"), (3, "a"), (5, "c"), (9, "late")):
        event_queue.at(time, lambda name, *_: made.append((event_queue.now, name)), name)
    event_queue.run_until(8)
    assert made == [(3, "a"), (5, "b"), (5, "c")]
    assert event_queue.now == 8
    assert event_queue.step()
    assert made[-1] == (9, "late")
    assert not event_queue.step()


def test_setting_stopped_halts_the_queue_and_its_time() -> None:
    event_queue = EventQueue()

    def stop(*_: object) -> None:
        event_queue.stopped = True

    event_queue.at(2, stop)
    event_queue.at(4, stop)
    event_queue.run_until(10)
    assert event_queue.now == 2
    assert len(event_queue.queue) == 1


def test_many_calls_are_made_in_sorted_order() -> None:
    random, event_queue = Random(1), EventQueue()
    made: list[int] = []
    times = [random.below(50) << random.below(80) for _ in range(2_000)]
    for number, time in enumerate(times):
        event_queue.at(time, lambda number, *_: made.append(number), number)
    wanted = sorted(range(len(times)), key=times.__getitem__)
    assert [entry[3] for entry in event_queue.queue.entries()] == wanted
    while event_queue.step():
        assert event_queue.now == times[made[-1]]
    assert made == wanted


def test_huge_times_are_supported() -> None:
    event_queue = EventQueue()
    never = 10**300
    event_queue.at(never, lambda *_: None)
    event_queue.run_until(2**70)
    assert (event_queue.now, event_queue.next_at, len(event_queue.queue)) == (2**70, never, 1)


class Restless(Node):
    """Takes steps forever while no time passes."""

    way: str = "timer"
    delay: float = 0.0

    def on_start(self, host: Host) -> None:
        if self.way == "timer":
            host.set_timer("again", seconds=self.delay)
        elif self.way == "message":
            host.send(self.name, Ask())

    @on.timer("again")
    def again(self, host: Host) -> None:
        self.on_start(host)

    @on(Ask)
    def asked(self, host: Host, sender: str, ask: Ask) -> None:
        self.on_start(host)


def posting() -> Any:
    while True:
        yield post("n", Ask())


@pytest.mark.parametrize(
    ("world", "who"),
    [
        (World.of(Restless("n")), "n"),
        (World.of(Restless("n", "message")), "n"),
        (World.of(Restless("n", "never"), Script("c", posting)), "c"),
    ],
)
def test_a_run_in_which_no_time_passes_is_ended(
    world: World, who: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("happysim.sim.runtime.event_queue._LIVELOCK_STEPS", 100)
    with pytest.raises(ScenarioError, match=f"{who} has taken 64 steps at 0 s, and no time"):
        Simulation(world).run(1)


def test_a_node_may_take_many_steps_at_once_after_a_pause(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("happysim.sim.runtime.event_queue._LIVELOCK_STEPS", 100)
    simulation = Simulation(ticking(count=1000), faults=[at(0.5, Pause("n1"), lasting=998)])
    assert simulation.run(2000).world["n1"].total == 1000


@pytest.mark.parametrize(
    ("ns", "text"),
    [
        (0, "0"),
        (1, "0.000000001"),
        (1_500_000_000, "1.5"),
        (60 * 10**9, "60"),
        (-5, "-0.000000005"),
    ],
)
def test_times_are_formatted_exactly(ns: int, text: str) -> None:
    assert seconds_text(ns) == text
    assert ns_of(float(text)) == ns


@pytest.mark.slow
def test_live_runs_under_a_timing_are_the_same_on_both_kernels(monkeypatch) -> None:
    prop = always(lambda: World.of(Fanning("a"), Hearing("b"), Hearing("c"), timing=Timing()))(
        lambda world: True
    )

    def steps(name: str) -> list[int]:
        monkeypatch.setenv("HAPPYSIM_KERNEL", name)
        scenario = prop.scenario.afresh()
        runs = LiveRuns(scenario.worlds[""], no_handler_raises(scenario), 1, None)
        return [runs.run([prop]).steps for _ in range(200)]

    pytest.importorskip("happysim.kernel._native")
    assert steps("native") == steps("reference")


class Fanning(Node):
    def on_start(self, host: Host) -> None:
        host.set_timer("ask", seconds=1)

    @on.timer("ask")
    def ask(self, host: Host) -> None:
        host.broadcast(Ask(), to=["b", "c"])
        self.on_start(host)


class Hearing(Node):
    @on(Ask)
    def hear(self, host: Host, sender: str, message: Ask) -> None: ...
