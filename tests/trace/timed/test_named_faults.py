"""A run shrinks, is saved, replays and is drawn, whatever a user calls its faults."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from happysim import (
    Choice,
    Kind,
    Link,
    Node,
    World,
    always,
    at,
    check,
    constant,
    message,
    on,
    replay_in_time,
    shrink_in_time,
    simulated,
)
from happysim.faults import Degrade, Fault, Pause
from happysim.search.schedule import follow
from happysim.trace.file.format import dumps
from happysim.trace.file.parser import loads
from happysim.trace.file.record import trace_of
from happysim.trace.render.diagram import diagram
from happysim.trace.timed.fault_episodes import episodes_of
from happysim.trace.timed.strict import replay_trace
from tests.support.tables import slow_case

ROOT = Path(__file__).resolve().parents[3]


@message
class Sample:
    number: int


class Sensor(Node):
    taken: int = 0

    def on_start(self, host):
        host.set_timer("sample", seconds=1)

    @on.timer("sample")
    def sample(self, host):
        self.taken += 1
        host.send("log", Sample(self.taken))
        host.set_timer("sample", seconds=1)


class Log(Node):
    latest: int = 0

    @on(Sample)
    def store(self, host, sender, sample):
        self.latest = sample.number


def plant():
    return World.of(Sensor("sensor"), Log("log"))


@always(plant)
def log_keeps_up(world):
    return world["sensor"].taken - world["log"].latest < 3


@dataclass
class Unplug(Fault):
    name: str
    link: tuple[str, str] = ("sensor", "log")

    def begin(self, simulation):
        simulation.cut([self.link], self.name)
        return lambda: simulation.mend([self.link], self.name)


@dataclass
class Remark(Fault):
    kind: Kind
    text: str
    node: str = ""

    def begin(self, simulation):
        simulation.note(self.kind, self.text, self.node)
        return lambda: None


def faults_after_shrinking(fault, *other_plans) -> list[str]:
    plans = [at(0.2, Pause("log"), lasting=0.1), at(2.5, fault, lasting=5), *other_plans]
    found = check(log_keeps_up, by=simulated(runs=1, until=9, faults=plans))
    shrunk = shrink_in_time(found)
    for verdict in found, shrunk:
        assert replay_trace(loads(dumps(trace_of(verdict))), ROOT).broken
        assert "sensor" in diagram(follow(plant(), verdict.schedule))
    return [str(step) for step in shrunk.schedule if step.kind.is_timed]


@pytest.mark.slow
@pytest.mark.parametrize(
    "name",
    [
        "uplink",
        "log -> sensor",
        "log | sensor",
        "east -> west",
        "x (links: none)",
        " a @ ? ",
    ],
)
def test_a_cut_lists_the_links_that_its_name_does_not_give(name):
    assert faults_after_shrinking(Unplug(name)) == [f"cut {name} (links: sensor -> log)"]


@pytest.mark.parametrize("name", ["", "two\nlines"])
def test_a_name_that_does_not_fit_in_a_line_is_quoted(name):
    assert faults_after_shrinking(Unplug(name)) == [f"cut {name!r} (links: sensor -> log)"]


def test_cuts_of_different_links_may_share_a_name():
    needless = at(2.7, Unplug("cable", ("log", "sensor")), lasting=0.5)
    assert faults_after_shrinking(Unplug("cable"), needless) == ["cut cable (links: sensor -> log)"]


def test_a_mend_of_some_links_belongs_to_the_cut_of_its_name():
    cut = Choice.parse("cut rack (links: a -> b, b -> a)")
    mend = Choice.parse("mend rack (links: a -> b)")
    assert [episode.choices for episode in episodes_of([cut, mend])] == [(cut, mend)]


@pytest.mark.parametrize(
    "name", ["restored", *map(slow_case, ["is recorded", "comes again", "two\nlines"])]
)
def test_the_name_of_a_link_is_not_taken_for_another_fault(name):
    fault = Degrade(Link(constant(4), name=name), "sensor", "log")
    assert faults_after_shrinking(fault) == [f"link sensor -> log {name!r}"]


@pytest.mark.parametrize(
    "remark",
    [
        slow_case(Remark(Kind.CLOG, "busy switch")),
        Remark(Kind.LINK, "flaps"),
        slow_case(Remark(Kind.SLOW, "compaction", "log")),
        Remark(Kind.PAUSE, "collects garbage", "log"),
        Remark(Kind.CLOCK, "leap second", "log"),
        Remark(Kind.DISK, "two\nlines", "log"),
        slow_case(Remark(Kind.DISK, "all are scrubbed")),
        slow_case(Remark(Kind.SLOW, "rush hour")),
        slow_case(Remark(Kind.CLOG, "busy port", "log")),
        slow_case(Remark(Kind.CLOG, "east -> west")),
        Remark(Kind.LINK, "east -> west flaps"),
    ],
    ids=lambda remark: remark.text,
)
def test_a_caption_changes_nothing(remark):
    assert faults_after_shrinking(Unplug("sensor -> log"), at(1.5, remark)) == ["cut sensor -> log"]


@pytest.mark.slow
def test_an_older_schedule_without_the_links_of_its_cut_replays():
    found = check(log_keeps_up, by=simulated(runs=1, until=9, faults=[at(2.5, Unplug("uplink"))]))
    older = [replace(e, what="uplink") if e.kind is Kind.CUT else e for e in found.schedule]
    assert replay_in_time(plant, older, log_keeps_up).broken
