"""The portfolio finds the bugs of an exhaustive search and deeper ones, on either kernel."""

from __future__ import annotations

import re
from typing import Any

import pytest

from happysim import (
    Broken,
    Faults,
    Host,
    Node,
    Property,
    ScenarioError,
    World,
    action,
    always,
    bfs,
    check,
    durable,
    explore,
    on,
    portfolio,
    quiescent,
    reachable,
    replay,
    step_always,
)
from happysim.front.reporting.state_growth import growth_in
from happysim.kernel import reference
from happysim.kernel.switch import VARIABLE
from happysim.search.checked_search import CheckedSearch
from happysim.search.runs.mixed_runs import MixedRuns
from happysim.search.stages import endless_runs
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.scenario import Bounds
from properties.chain.bugs import craq
from properties.raft.bugs import safety as raft
from tests.support.kernels import one_kernel
from tests.support.tables import slow_case

EAGER = Portfolio(head_start=100)


class Dial(Node):
    most: int = 1000
    jams_at: int = -1
    at: int = 0

    @action(when=lambda self: self.at < self.most)
    def turn(self, host: Host) -> None:
        assert self.at != self.jams_at, "jammed"
        self.at += 1


def dials(count: int = 8, most: int = 1000, jams_at: int = -1) -> World:
    return World.of(*(Dial(f"d{n}", most, jams_at) for n in range(count)))


def below(limit: int, **arguments: int) -> Property:
    return always(dials, **arguments)(lambda world: world["d0"].at < limit)


def turns(world: World) -> int:
    return sum(each.at for each in world.nodes(Dial))


def told(*properties: Property, **options: Any) -> Any:
    report = explore(properties[0].scenario, *properties, **options)
    verdicts = [(str(v), v.notes, getattr(v, "schedule", None)) for v in report.verdicts.values()]
    return verdicts, report.worlds, report.steps, report.depth, report.stopped, report.runs


def test_the_default_finds_a_bug_too_deep_for_an_exhaustive_search() -> None:
    prop = below(38, count=4)  # C(41, 4) = 101,270 states are shallower
    verdict = check(prop, max_worlds=100_000)
    assert isinstance(verdict, Broken)
    assert not verdict.shortest
    assert re.match("found in guided run ", verdict.notes[0])
    assert check(prop, by=replay(verdict.schedule or ())).broken


def test_a_search_that_ends_soon_makes_no_run() -> None:
    assert told(below(5)) == told(below(5), by=bfs())


def test_a_pass_has_the_counts_of_the_exhaustive_search() -> None:
    prop = below(9, count=4, most=5)
    *mixed, runs = told(prop, by=EAGER)
    assert (*mixed, 0) == told(prop, by=bfs())
    assert (mixed[1], runs > 0) == (6**4, True)


def test_a_shortest_schedule_replaces_that_of_a_run_if_the_search_continues() -> None:
    wrong, right = below(8, count=4, most=8), below(9, count=4, most=8)
    assert "shortest" not in str(check(wrong, by=EAGER))
    assert told(wrong, right, by=EAGER)[:-1] == told(wrong, right, by=bfs())[:-1]


@pytest.mark.slow
@pytest.mark.parametrize("tick", [7, 10**9])
@pytest.mark.parametrize(
    "limits",
    [(2, 9, 2000), *(slow_case(each) for each in ((2, 9), (5, 6)))],
)
@one_kernel
def test_no_result_depends_on_the_kernel_or_on_when_it_reports_progress(
    monkeypatch: pytest.MonkeyPatch, tick: int, limits: tuple[int, ...]
) -> None:
    properties = [below(limit) for limit in limits]
    properties.append(step_always(dials)(lambda _, after: after["d7"].at < 3))
    wanted = told(*properties, by=EAGER, max_worlds=4000)
    monkeypatch.setenv(VARIABLE, "reference")
    monkeypatch.setattr(reference, "_WORLDS_PER_TICK", tick)
    assert told(*properties, by=EAGER, max_worlds=4000) == wanted
    assert wanted[-1] > 0


@pytest.mark.parametrize(
    "prop", [slow_case(raft.vote_lost_in_a_crash), craq.a_read_goes_back_behind_two_writes]
)
def test_both_kernels_count_the_same_work(monkeypatch: pytest.MonkeyPatch, prop: Property) -> None:
    def measure() -> Any:
        mixed = after_runs(prop, 3000)
        return mixed.work, mixed.runs, mixed.explored.steps

    wanted = measure()
    monkeypatch.setenv(VARIABLE, "reference")
    assert measure() == wanted


class Diary(Node):
    """A binary tree of states. `settings` makes each of them costly to copy."""

    settings: tuple[int, ...] = ()
    lines: str = ""

    @action
    def write(self, host: Host) -> None:
        self.lines += host.choose("xy")


def diary(size: int) -> World:
    return World.of(Diary("d", tuple(range(size))), faults=Faults(crashes=1))


def test_large_states_get_their_runs_after_few_states() -> None:
    prop, counts = always(diary, size=4000)(lambda world: len(world["d"].lines) < 20), [0]
    report = explore(prop.scenario, prop, progress=lambda found: counts.append(found.worlds))
    assert report[prop].notes[0].startswith("found in ")
    assert max(counts) < 1000


@pytest.mark.slow
def test_an_early_finding_of_a_run_is_replaced_by_a_shortest_one() -> None:
    # C(21, 4) = 5,985 states lie within 17 steps, and each is evaluated.
    prop = always(dials, count=4)(lambda world: turns(world) < 17)
    report = explore(prop.scenario, prop)
    assert report.runs > 0
    assert told(prop)[:-1] == told(prop, by=bfs())[:-1]


@pytest.mark.slow
def test_a_search_that_max_worlds_keeps_small_makes_no_run() -> None:
    prop = always(diary, size=4000)(lambda world: True)
    assert told(prop, max_worlds=200) == told(prop, by=bfs(), max_worlds=200)


@pytest.mark.slow
def test_no_result_depends_on_the_steps_that_an_earlier_search_cached() -> None:
    prop = always(World.of(*(Dial(name) for name in "abcdef")))(lambda world: turns(world) >= 0)
    cold = told(prop, by=Portfolio(head_start=1000), max_worlds=1500)
    assert told(prop, by=Portfolio(head_start=1000), max_worlds=1500) == cold
    assert cold[-1] > 0


@pytest.mark.slow
def test_a_symmetric_search_stays_symmetric() -> None:
    world = World.of(*(Dial(name, 7) for name in "abcd"), symmetric=list("abcd"))
    right, wrong = (always(world)(lambda w, most=most: turns(w) <= most) for most in (28, 23))
    report = explore(world, right, by=EAGER)
    assert (report.worlds, report.in_full, report.runs > 0) == (330, 8**4, True)  # C(11, 4)
    assert str(check(wrong, by=EAGER)) == "Broken (in 24 steps)"


def test_a_growing_field_is_named_even_if_runs_went_ahead() -> None:
    prop = below(2000, count=2)
    assert explore(prop.scenario, prop, by=Portfolio(head_start=600), max_worlds=3000).runs
    # C(77, 2) = 2,926 states lie within 75 steps.
    assert growth_in(prop.scenario).startswith("Dial.at has grown to 75,")


def test_runs_keep_to_within_and_go_beyond_max_depth() -> None:
    prop = always(dials, count=5)(lambda world: turns(world) < 15)
    assert check(prop, by=EAGER, within=lambda world: turns(world) < 7, beyond_bound=False).holds
    assert check(prop, by=EAGER, max_depth=7).broken


def test_a_handler_that_raises_in_a_run_is_reported() -> None:
    assert "jammed" in str(check(below(2000, jams_at=12), by=EAGER, max_worlds=4000))


def test_a_violation_found_by_a_run_is_reported_at_once() -> None:
    class Listener(list[str]):
        def __call__(self, explored: object) -> None:
            self.append("progress")

        def found(self, prop: Property, verdict: Any) -> None:
            self.append(str(verdict()))

    heard, prop = Listener(), below(9)
    report = explore(dials, prop, below(2000), by=EAGER, max_worlds=4000, progress=heard)
    assert [each for each in heard if each != "progress"] == [str(report[prop])]


def test_an_unknown_verdict_says_what_was_covered(monkeypatch: pytest.MonkeyPatch) -> None:
    # A search for endless runs would follow, and here a run takes 8,000 steps to end.
    monkeypatch.setattr(endless_runs, "_needs_search", lambda *_: False)
    holds, at_rest = below(2000), quiescent(dials)(lambda world: False)
    far = reachable(dials)(lambda world: world["d0"].at == 2000)
    # C(13, 8) = 1,287 states lie within 5 choices, and 3,003 within 6.
    report = explore(dials, holds, at_rest, far, by=EAGER, max_worlds=3000)
    runs = r"(\d+) guided runs of up to \d+ steps; new states were still"
    for prop, complete in (
        (holds, "no violation in any run of up to 5 steps, nor in"),
        (at_rest, "no violation in any run of up to 4 steps, nor in"),
        (far, "no run of up to 5 steps reaches it, nor do"),
    ):
        said = re.search(f"; {complete} {runs}", str(report[prop]))
        assert said
        assert int(said[1]) == report.runs


def test_it_ends_after_its_seconds() -> None:
    report = explore(dials, prop := below(2000), by=portfolio(seconds=1e-9))
    assert report.stopped == "seconds"
    assert "the time ran out" in str(report[prop])


@pytest.mark.parametrize("seconds", [0, -1, "3", True, float("nan")])
def test_an_invalid_time_limit_is_rejected(seconds: Any) -> None:
    with pytest.raises(ScenarioError, match=r"portfolio\(seconds=.*give a number above 0"):
        portfolio(seconds)


# -- long runs -------------------------------------------------------------------------------------


class Ticker(Node):
    ticks: int = durable(0)
    starts: int = durable(0)

    def on_start(self, host: Host) -> None:
        self.starts += 1
        host.set_timer("tick", 1.0)

    @on.timer("tick")
    def tick(self, host: Host) -> None:
        self.ticks += 1
        host.set_timer("tick", 1.0)


def ticking(crashes: int = 0) -> World:
    return World.of(Ticker("t"), faults=Faults(crashes=crashes))


@always(ticking, crashes=1)
def is_young_or_never_fell(world: World) -> bool:
    return bool(world["t"].ticks < 60 or world["t"].starts == 1)


def after_runs(prop: Property, work: int) -> MixedRuns:
    mixed = MixedRuns(CheckedSearch(prop.scenario, [prop], Bounds(history=True)), seed=1)
    while not mixed.found and mixed.work < work:
        mixed.run()
    return mixed


@pytest.mark.slow
@one_kernel
def test_a_bug_after_many_timeouts_and_a_crash_is_found() -> None:
    crowd = World.of(*(Ticker(name) for name in "tuvw"), faults=Faults(crashes=1))
    verdict = check(is_young_or_never_fell.over(crowd), max_worlds=3_000_000)
    assert verdict.broken
