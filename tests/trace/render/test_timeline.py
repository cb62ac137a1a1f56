"""The picture of a run on its time axis: what it shows, and when it cannot be drawn."""

from __future__ import annotations

import sys
from dataclasses import replace
from itertools import combinations
from pathlib import Path
from typing import Any

import pytest

from happysim import Clog, Crash, Partition, Pause, Simulation, Swizzle, at, randomly
from happysim._files import OutputError
from happysim.model.choice import Kind
from happysim.search.schedule import Run, follow
from happysim.spec.scenario import scenario_of
from happysim.trace.render.plot import PlotError, plot
from happysim.trace.render.timeline import Message, Moment, axis_of, timeline
from tests.sim.models import ticking


def run() -> Run:
    faults = [
        at(1.5, Crash("n1"), lasting=1.0),
        at(3.5, Pause("n1"), lasting=0.25),
        at(4.5, Partition(["source"], ["n1"])),
    ]
    simulation = Simulation(ticking(), faults=faults, trace=True).run(10)
    (world,) = scenario_of(ticking()).loosened().given_worlds.values()
    return follow(world, simulation.schedule)


def test_a_timeline_has_messages_and_spans_at_their_times() -> None:
    made = timeline(run())
    assert axis_of(run()).is_timed
    assert [lane.name for lane in made.lanes] == ["source", "n1"]
    assert made.lanes[1].down == [(1.5, 2.5)]
    assert made.lanes[1].paused == [(3.5, 3.75)]
    assert made.lanes[1].moments[0] == Moment(1.5, Kind.CRASH, "crash")
    assert made.lanes[0].moments[0] == Moment(1.0, Kind.FIRE, "next")
    ticks = {1: 1.0, 3: 3.0, 4: 4.0}
    assert made.messages == [
        Message(sent, 0, sent + 0.01, 1, f"Tick(number={number})") for number, sent in ticks.items()
    ]
    assert made.environment == [(4.5, "cut source | n1")]


def test_a_run_without_times_is_drawn_by_its_steps() -> None:
    found = follow(ticking(), ["fire source next", "deliver source -> n1 Tick(number=1)"])
    made = timeline(found)
    assert not axis_of(found).is_timed
    assert made.messages == [Message(1, 0, 2, 1, "Tick(number=1)")]


def test_a_fault_on_several_links_is_labelled_once() -> None:
    simulation = Simulation(
        ticking(to=("n1", "n2")), trace=True, faults=[at(1.5, Swizzle(("n1",)))]
    )
    (world,) = scenario_of(ticking(to=("n1", "n2"))).loosened().given_worlds.values()
    time, told = timeline(follow(world, simulation.run(1.9).schedule)).environment[0]
    assert (time, told.count("clog"), told.count("n1 -> "), told.count("-> n1")) == (1.5, 1, 2, 2)


@pytest.mark.slow
def test_no_text_of_a_picture_lies_on_another(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pytest.importorskip("matplotlib", reason="matplotlib is not installed")
    drawn: list[Any] = []
    monkeypatch.setattr("matplotlib.pyplot.close", drawn.append)
    often = [randomly(fault, every=0.7, lasting=0.4) for fault in (Clog(), Crash(), Partition())]
    world = ticking(count=9, to=("n1", "n2"))
    schedule = Simulation(world, seed=1, faults=often, trace=True).run(10).schedule
    (first,) = scenario_of(world).loosened().given_worlds.values()
    plot(follow(first, schedule), tmp_path / "p.png", title="many")
    monkeypatch.undo()
    (figure,) = drawn
    boxes = [text.get_window_extent() for text in figure.axes[0].texts]
    assert len(boxes) > 20
    assert not [pair for pair in combinations(boxes, 2) if pair[0].overlaps(pair[1])]
    assert {text.get_text() for text in figure.legends[0].get_texts()} >= {"crash", "timer"}


def test_a_ring_marks_the_step_that_broke_the_property(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    pytest.importorskip("matplotlib", reason="matplotlib is not installed")
    drawn: list[Any] = []
    monkeypatch.setattr("matplotlib.pyplot.close", drawn.append)
    found = follow(ticking(), ["fire source next", "deliver source -> n1 Tick(number=1)"])
    plot(replace(found, wrong="a tick came\ntoo soon"), tmp_path / "p.png")
    monkeypatch.undo()
    axes = drawn[0].axes[0]
    (ring,) = (each for each in axes.collections if each.get_label() == "broken by this step")
    assert ring.get_offsets().tolist() == [[1.0, 1.0]]  # the end, on the lane of n1
    assert axes.get_title(loc="left") == "broken: a tick came ..."


def test_a_plot_is_the_same_file_each_time(tmp_path: Path) -> None:
    pytest.importorskip("matplotlib", reason="matplotlib is not installed")
    for name in ("one.svg", "two.svg"):
        plot(run(), tmp_path / name, title="ticks")
    assert (tmp_path / "one.svg").read_bytes() == (tmp_path / "two.svg").read_bytes()


def test_a_plot_that_cannot_be_drawn_says_why(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(sys.modules, "matplotlib", None)
    with pytest.raises(PlotError, match=r"needs matplotlib: .* matplotlib"):
        plot(run(), tmp_path / "p.png")
    monkeypatch.undo()
    pytest.importorskip("matplotlib", reason="matplotlib is not installed")
    with pytest.raises(OutputError, match="there is no folder"):
        plot(run(), tmp_path / "no" / "p.png")
    with pytest.raises(PlotError, match="cannot be drawn"):
        plot(run(), tmp_path / "p.unknown")
