"""A simulated run shrinks to a possible run with only the faults that it needs."""

from __future__ import annotations

from dataclasses import replace

import pytest

from happysim import (
    Broken,
    Host,
    Jump,
    Node,
    Partition,
    Property,
    World,
    always,
    at,
    check,
    on,
    simulated,
    swarm,
)
from happysim.model.choice import FAULT_KINDS, Kind
from happysim.search.schedule import initial_world
from happysim.sim.scripted import replay_in_time
from happysim.trace.timed import shrink
from happysim.trace.timed.candidates import Candidates
from happysim.trace.timed.shrink import shrink_in_time
from properties.raft.bugs.safety import same_term_double_vote
from tests.models import bad_nodes
from tests.models.broken.bad_links import a_copy_counts_twice, a_write_comes_late
from tests.models.broken.bad_nodes import (
    a_buffer_is_never_emptied,
    a_log_is_lost_in_a_crash,
    a_read_is_stale_after_a_pause,
    a_slow_disk_falls_behind,
    all_are_suspected_at_once,
)


def found(prop: Property, **options: object) -> Broken:
    verdict = check(prop, **options)
    assert isinstance(verdict, Broken)
    return verdict


def faults_in(broken: Broken) -> list[str]:
    return [str(each) for each in broken.schedule or () if each.kind in FAULT_KINDS]


def check_happens(broken: Broken) -> None:
    """Check that the schedule replays at its times, and fails with its last choice."""
    assert broken.schedule is not None
    world = initial_world(broken.of.scenario, broken.start)
    run = replay_in_time(world, broken.schedule, broken.of)
    assert run.broken is not None
    assert run.schedule == broken.schedule


@pytest.mark.slow
@pytest.mark.parametrize(
    ("prop", "fault", "needed"),
    [
        (a_read_is_stale_after_a_pause, "pause", ["pause n2", "resume n2"]),
        (a_log_is_lost_in_a_crash, "crash", ["crash n2", "restart n2"]),
        (all_are_suspected_at_once, "clock jumps ahead", ["clock n2 by 5 s"]),
        (a_buffer_is_never_emptied, "clock stops", ["clock n2 by 0 s stopped"]),
    ],
)
def test_only_the_fault_that_matters_is_left(prop: Property, fault: str, needed: list[str]) -> None:
    harmless = at(1.0, Jump("n1", 5, wall=True)), at(1.0, Partition(["n1"], ["n2"]), lasting=0.001)
    faults = [*bad_nodes.MENU[fault], *harmless]
    broken = found(prop, by=simulated(1, runs=5, until=bad_nodes.UNTIL, faults=faults))
    assert len(faults_in(broken)) > len(needed)
    small = shrink_in_time(broken)
    assert faults_in(small) == needed
    check_happens(small)
    assert shrink_in_time(small).schedule == small.schedule


@pytest.mark.slow
def test_a_link_fault_is_kept_if_its_effects_are_needed() -> None:
    """A late message needs its clog, and a copy the link that made it."""
    clogged = shrink_in_time(found(a_write_comes_late))
    assert faults_in(clogged) == ["clog n1 -> n3", "release n1 -> n3"]
    copied = shrink_in_time(found(a_copy_counts_twice))
    links = {each.removeprefix("link ").removesuffix(" link") for each in faults_in(copied)}
    copies = [each for each in copied.schedule or () if each.kind is Kind.DUPLICATE]
    assert copies
    assert {f"{each.source} -> {each.node}" for each in copies} <= links


@pytest.mark.slow
def test_random_losses_are_kept_only_if_they_matter() -> None:
    broken = found(same_term_double_vote, by=swarm(seed=1, runs=30, until=8.0))
    small = shrink_in_time(broken)
    check_happens(small)

    def losses(verdict: Broken) -> int:
        return sum(each.kind is Kind.DROP for each in verdict.schedule or ())

    assert losses(small) <= losses(broken)


@pytest.mark.slow
def test_progress_is_called_with_each_better_run() -> None:
    faults = [*bad_nodes.MENU["crash"], at(0.1, Jump("n1", 5, wall=True))]
    broken = found(
        a_log_is_lost_in_a_crash, by=simulated(1, 5, until=bad_nodes.UNTIL, faults=faults)
    )
    heard: list[object] = []
    assert shrink_in_time(broken, progress=heard.append).schedule == heard[-1]


def test_known_limit_a_run_with_a_slow_disk_of_unknown_speed_stays_as_it_is() -> None:
    """No schedule says how long each sync took."""
    broken = found(a_slow_disk_falls_behind)
    assert broken.course is not None
    broken = replace(broken, course=replace(broken.course, plans=()))
    same = shrink_in_time(broken)
    assert same.schedule == broken.schedule
    assert "was not shrunk" in same.notes[-1]
    assert "SlowDisk" in same.notes[-1]
    assert shrink_in_time(replace(broken, schedule=None)).schedule is None


def test_a_run_that_cannot_be_repeated_gets_a_note() -> None:
    broken = found(a_log_is_lost_in_a_crash)
    harmless = replace(broken, schedule=broken.schedule[:1])
    same = shrink_in_time(harmless)
    assert same.schedule == harmless.schedule
    assert "was not shrunk, because its failure did not recur" in same.notes[-1]
    assert not any("not shrunk" in each for each in shrink_in_time(harmless, seconds=0).notes)


class Metronome(Node):
    beats: int = 0

    def on_start(self, host: Host) -> None:
        host.set_timer("beat", seconds=(0.1, 0.2))

    @on.timer("beat")
    def beat(self, host: Host) -> None:
        self.beats += 1
        self.on_start(host)


def test_the_work_on_a_long_run_is_a_multiple_of_its_length(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    efforts, failure = [], Candidates.failure

    def counted(self: Candidates, *arguments: object) -> object:
        efforts.append(self.effort)
        return failure(self, *arguments)

    monkeypatch.setattr(shrink, "_EFFORT_MIN", 0)
    monkeypatch.setattr(Candidates, "failure", counted)
    prop = always(lambda: World.of(Metronome("a")))(lambda world: world["a"].beats < 400)
    broken = found(prop, by=simulated(until=100))
    check_happens(shrink_in_time(broken))
    assert len(efforts) > 2
    assert max(efforts) < 3 * len(broken.schedule)
