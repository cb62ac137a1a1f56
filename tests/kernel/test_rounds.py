"""Multithreaded rounds match the reference kernel, including the order of calls into Python.

These searches are large enough that most states need no call into Python, while a few in between
do. Independent dials run beside a protocol, so the same local step occurs in many states of a
round.
"""

from __future__ import annotations

from dataclasses import replace
from itertools import count

import pytest

from happysim import (
    Faults,
    Node,
    World,
    action,
    always,
    bfs,
    explore,
    message,
    on,
    quiescent,
    step_always,
)
from happysim.kernel import reference
from happysim.kernel.contract import Plan
from happysim.kernel.switch import VARIABLE
from happysim.search.property_checker import PropertyChecker
from properties.support.sizes import sized
from tests.kernel.test_kernels_agree import kernel_named
from tests.support.kernels import needs_native
from tests.support.tables import slow_case

pytestmark = needs_native

DIALS = ("d1", "d2", "d3")


@pytest.fixture(name="kernel", scope="module", autouse=True)
def both_kernels() -> None:
    """Override the `kernel` fixture, because these tests select their own kernels."""


@message
class Add:
    amount: int


class Dial(Node):
    at: int = 0

    @action(when=lambda self: self.at < 3)
    def turn(self, host):
        self.at = host.choose([self.at + 1, 0])


class Adder(Node):
    other: str
    raises: bool
    sent: int = 0
    total: int = 0

    @action(when=lambda self: self.sent < 2)
    def send(self, host):
        self.sent += 1
        host.send(self.other, Add(self.sent))

    @on(Add)
    def add(self, host, sender, request):
        self.total = 2 * self.total + request.amount
        assert not (self.raises and self.total == 5)


def adders(raises=False, symmetric=False):
    nodes = Adder("a", "b", raises), *map(Dial, DIALS), Adder("b", "a", False)
    return World.of(*nodes, faults=Faults(drops=1), symmetric=DIALS if symmetric else ())


def turned(world):
    return sum(world[name].at for name in DIALS)


@always(adders)
def holds(world):
    return world["a"].total + turned(world) < 99


@always(adders)
def breaks(world):
    return (world["a"].total, world["b"].total, turned(world)) != (4, 2, 4)


@step_always(adders)
def breaks_on_the_way_back(before, after):
    return (turned(before), turned(after), after["b"].total) != (6, 4, 4)


@quiescent(adders)
def breaks_at_rest(world):
    return world["a"].total != 5


def found_by(kernel, plan, properties=(holds,), within=None, raises=False, ticks=None):
    """Run a search, and return all its results and its handler calls in order."""
    first = adders(raises, plan.symmetric)
    checker = PropertyChecker(first.tables, properties, within, False, symmetric=plan.symmetric)
    raised, progress = [], []
    checker.raised = lambda index, *_: raised.append(index) or 0

    def tick(found):
        progress.append((found.worlds, found.steps, found.depth, found.waiting))
        if len(progress) == ticks:
            raise KeyboardInterrupt

    found = kernel.explore(first.tables, [first.numbers], checker, plan, tick)
    sampled = [found.path(at)[-2:] for at in range(found.worlds - 1, 0, -sized(397, 97))]
    return {
        "counts": replace(found, path=None, fingerprint_bits=None),
        "paths": [[str(checker.world_of(world)) for world in path] for path in sampled],
        "findings": {prop.name: each.at for prop, each in checker.findings.items()},
        "judged": (checker.evaluations, checker.quiescent_worlds, raised),
        "progress": progress,
        "asked": len(first.tables.journal) if plan.symmetric else first.tables.journal,
    }


SEARCHES = {
    "whole": ({}, {}),
    "fingerprints": ({"fingerprints": True}, {}),
    "so many worlds": ({"worlds": 5_003}, {}),
    "so deep": ({"depth": 11}, {}),
    "interrupted": ({}, {"ticks": 7}),
    "broken": ({}, {"properties": [breaks]}),
    "a step broken": ({}, {"properties": [breaks_on_the_way_back]}),
    "broken at rest": ({}, {"properties": [holds, breaks_at_rest]}),
    "bounded": ({}, {"within": lambda world: turned(world) + world["b"].sent < 8}),
    "raising": ({}, {"raises": True}),
    "symmetric": ({"symmetric": True}, {"within": lambda world: turned(world) < 9}),
}


# Symmetry makes the reference kernel several times slower, and test_orbits.py covers it quickly.
QUICK = [each for each in SEARCHES if each != "symmetric"]
SYMMETRIC = slow_case("symmetric")


@pytest.mark.slow
@pytest.mark.parametrize("search", [*QUICK, SYMMETRIC][:: sized(8, 1)])
def test_any_number_of_threads_matches_the_reference_kernel(search):
    planned, judged = SEARCHES[search]
    plan = Plan(histories=False, **planned)
    wanted = found_by(reference, plan, **judged)
    assert wanted["counts"].worlds > 2_000
    assert bool(wanted["findings"]) == ("broken" in search)
    for threads in sized((1, 3), (1, 2, 3, 16)):
        assert found_by(kernel_named("native"), replace(plan, threads=threads), **judged) == wanted


@pytest.mark.slow
def test_a_step_out_of_the_bounds_is_checked_on_any_number_of_threads():
    @step_always(adders)
    def rarely_broken(before, after):
        return (turned(after), before["a"].total, before["b"].total) != (8, 4, 4)

    found = set()
    for kernel, threads in ((reference, 1), (kernel_named("native"), 3)):
        first = adders()
        checker = PropertyChecker(first.tables, [rarely_broken], lambda w: turned(w) < 8, False)
        checker.checks_cut_off = True
        kernel.explore(
            first.tables, [first.numbers], checker, Plan(histories=False, threads=threads)
        )
        found.add(checker.cut_off[rarely_broken].at)
    assert len(found) == 1


class Pausing:
    """A kernel whose searches pause after every 700 states, and record where they did."""

    def __init__(self, kernel):
        self.kernel, self.pauses = kernel, []

    def explore(self, *arguments):
        search = self.kernel.start(*arguments)
        for wanted in count(700, 700):
            explored = search.advance(wanted)
            if explored.stopped or not explored.waiting:
                return search.finish()
            plan = arguments[3]
            overshoot = 1024 if plan.depth_first or plan.disk else 0
            assert wanted <= explored.expanded <= wanted + overshoot
            self.pauses.append(explored.expanded)


@pytest.mark.slow
@pytest.mark.parametrize("search", [*[*QUICK][:: sized(18, 1)], "depth first", SYMMETRIC])
def test_pauses_change_nothing(search):
    planned, judged = SEARCHES.get(search, ({"depth_first": True}, {}))
    plan, native = Plan(histories=False, **planned), kernel_named("native")
    wanted = found_by(native, plan, **judged)
    for kernel, threads in ((reference, 1), (native, 1), (native, 3)):
        pausing = Pausing(kernel)
        assert found_by(pausing, replace(plan, threads=threads), **judged) == wanted
        assert pausing.pauses


@pytest.mark.slow
def test_pauses_change_nothing_on_a_disk(tmp_path):
    plan = Plan(histories=False, threads=3, disk=str(tmp_path), spill_bytes=30_000)
    pausing = Pausing(kernel_named("native"))
    assert found_by(pausing, plan) == found_by(pausing.kernel, plan)
    assert pausing.pauses


@pytest.mark.parametrize("name", ["reference", "native"])
def test_a_search_that_is_finished_early_is_interrupted_and_keeps_its_paths(name):
    first = adders()
    checker = PropertyChecker(first.tables, [holds], None, False)
    search = kernel_named(name).start(first.tables, [first.numbers], checker, Plan(histories=False))
    assert (search.advance(0).worlds, search.advance(0).expanded) == (1, 0)
    paused = replace(search.advance(1000))
    assert (paused.stopped, paused.waiting > 0) == (None, True)
    assert search.advance(1000) == paused
    explored = search.finish()
    assert (explored.stopped, explored.worlds) == ("interrupt", paused.worlds)
    assert len(explored.path(explored.worlds - 1)) == explored.depth


@pytest.mark.slow
@pytest.mark.parametrize(
    "search", [each for each in SEARCHES if each != "interrupted"][:: sized(5, 1)]
)
def test_a_search_on_a_disk_matches_except_that_it_runs_handlers_earlier(search, tmp_path):
    planned, judged = SEARCHES[search]
    plan, native = Plan(histories=False, threads=1, **planned), kernel_named("native")
    wanted = found_by(native, plan, **judged)
    on_disk = replace(plan, disk=str(tmp_path), spill_bytes=30_000)
    found = found_by(native, on_disk, **judged)
    for what in ("counts", "paths", "findings", "judged"):
        assert found[what] == wanted[what]
    assert found_by(native, replace(on_disk, threads=16), **judged) == found


@pytest.mark.slow
@pytest.mark.parametrize("memory", ["exact", "fingerprint"])
def test_states_claimed_by_an_interrupted_round_are_visited_after_resuming(
    memory, monkeypatch, tmp_path
):
    native, file = kernel_named("native"), tmp_path / "checkpoint"
    monkeypatch.setenv(VARIABLE, "native")
    whole, search = explore(adders, holds, by=bfs(memory)), native.start

    def tick(found):
        if found.worlds > whole.worlds // 2:
            raise KeyboardInterrupt

    def in_rounds(model, starts, checker, plan, _):
        return search(
            model, starts, checker, replace(plan, threads=3), None if plan.resume else tick
        )

    monkeypatch.setattr(native, "start", in_rounds)
    fresh = holds.over(adders)
    assert explore(fresh.scenario, fresh, by=bfs(memory, checkpoint=file)).stopped == "interrupt"
    fresh = holds.over(adders)
    rest = explore(fresh.scenario, fresh, by=bfs(memory, resume=file))
    assert (rest.worlds, rest.steps) == (whole.worlds, whole.steps)


class Late(Node):
    """Writes the first history entry only after the other nodes have generated many states."""

    at: int = 0

    @action(when=lambda self: self.at < 6)
    def count(self, host):
        self.at += 1
        if self.at == 6:
            host.invoke("anything")


def test_states_claimed_by_a_round_are_not_lost_when_states_are_repacked():
    first = World.of(Dial("d0"), Late("late"), *map(Dial, DIALS))
    checker, plan = PropertyChecker(first.tables, [], None), Plan(histories=True, threads=3)
    found = kernel_named("native").explore(first.tables, [first.numbers], checker, plan)
    assert found.worlds == 7 * 4**4
