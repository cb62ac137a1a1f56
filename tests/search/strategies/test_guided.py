"""`guided()`, on its own and in the portfolio."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from multiprocessing import active_children

import pytest

from benchmarks.planted.deep_bugs import BUGS
from happysim import (
    DeterminismError,
    Faults,
    Node,
    PropertyError,
    ScenarioError,
    World,
    action,
    always,
    check,
    durable,
    explore,
    guided,
    monitor,
    reachable,
    replay,
    shrink,
)
from happysim.search.checked_search import CheckedSearch
from happysim.search.guided import batches, episode, guided_search
from happysim.search.guided.model import Model
from happysim.search.liveness import graph_search
from happysim.search.strategies.portfolio import Portfolio
from happysim.spec.scenario import Bounds
from tests.external.support import election, one_wins
from tests.search.guided.protocols import (
    CountsOldEntries,
    Dial,
    dials,
    gossip,
    leader_completeness,
)
from tests.support.kernels import needs_native, one_kernel
from tests.support.tables import slow_case

pytestmark = one_kernel


class Counter(Node):
    count: int = durable(0)

    @action
    def add(self, host):
        self.count += 1


def below(limit, **arguments):
    return always(dials, **arguments)(lambda world: world["d0"].at < limit)


def outcome(*properties, **options):
    report = explore(properties[0].scenario, *properties, **options)
    verdicts = [(str(v), v.notes, getattr(v, "schedule", None)) for v in report.verdicts.values()]
    return verdicts, report.worlds, report.steps, report.depth, report.stopped, report.runs


@pytest.fixture
def forks(monkeypatch):
    """Let the workers inherit the patches, even if an earlier test has left a thread."""
    monkeypatch.setattr("happysim.cluster.forked_workers.can_fork", lambda: hasattr(os, "fork"))


@pytest.fixture
def short_episodes(monkeypatch, forks):
    monkeypatch.setattr(episode, "_STEPS_MAX", 400)
    monkeypatch.setattr(episode, "_FLOODING_WORK", 200)
    monkeypatch.setattr(guided_search, "_WORK_ALONE", 3000)
    monkeypatch.setattr(batches, "_SLICE", 2000)


@pytest.mark.slow
@needs_native
def test_the_default_finds_figure_8_from_the_initial_state():
    prop = leader_completeness(kind=CountsOldEntries)
    verdict = check(prop, max_worlds=4_000_000)
    assert verdict.notes[0].startswith("found in guided run ")
    assert check(prop, by=replay(verdict.schedule)).broken


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["abd.no_write_back", "chain.resends_only_unacked", "shards.late_discard"]
)
def test_it_checks_histories_and_quiescent_states(name):
    verdict = check(BUGS[name], by=guided(workers=1), max_worlds=1_000_000)
    assert check(BUGS[name], by=replay(verdict.schedule)).broken


@pytest.mark.slow
def test_most_seeds_reach_a_bug_at_a_high_count_and_it_shrinks():
    verdicts = [check(below(30), by=guided(seed, workers=1)) for seed in range(1, 17)]
    found = [each for each in verdicts if each.broken]
    assert len(found) >= 9
    assert len(shrink(found[0], prove_worlds=0).schedule) == 30


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2, 3])
def test_a_partition_is_placed_where_a_property_needs_it(seed):
    @reachable(gossip, partitions=1)
    def cut_off_with_news(world):
        return len(world["c"].log) == 2 and not world["b"].seen and world.partition == "b | a c"

    assert check(cut_off_with_news, by=guided(seed, runs=50_000, workers=1)).holds


def test_runs_keep_to_the_state_constraint():
    verdict = check(below(5), by=guided(), within=lambda world: world["d0"].at < 5, max_worlds=3000)
    assert verdict.unknown
    assert "no initial state" in str(check(below(5), by=guided(), within=lambda world: False))


@pytest.mark.slow
def test_a_property_may_begin_to_read_messages_or_the_history_late():
    crowded = always(gossip)(lambda world: world["a"].seen < 4 or len(world.in_flight) < 6)
    answered = always(gossip)(lambda world: world["a"].seen < 4 or not world.history.completed)
    for prop in crowded, answered:
        assert check(prop, by=replay(check(prop, by=guided()).schedule)).broken


def turns_in_a_row(limit):
    @monitor(dials)
    class Impatient:
        def __init__(self):
            self.turns = 0

        def __call__(self, world, name):
            self.turns = self.turns + 1 if name == "d0" else 0
            return self.turns < limit

    return Impatient


def test_a_monitor_guides_the_runs():
    # A random run turns one of four dials 25 times in a row with a probability of 1e-15.
    assert check(turns_in_a_row(25), by=guided()).broken


@pytest.mark.slow
def test_the_default_gives_a_monitor_guided_runs_before_its_graph_is_large():
    prop = turns_in_a_row(25)
    report = explore(prop.scenario, prop, by=Portfolio(workers=1))
    assert "guided run" in report[prop].notes[0]
    assert report.worlds < graph_search.HEAD_START // 4


@pytest.mark.slow
def test_a_young_graph_search_goes_on_to_a_shortest_violation_of_a_monitor():
    # The runs start at about depth 8, and find it at once.
    verdict = check(turns_in_a_row(10), by=Portfolio(workers=1))
    assert (len(verdict.schedule), verdict.shortest) == (10, True)


class Safe(Node):
    """Opens after a code of 12 digits. Only the difference of two numbers shows the progress."""

    is_open: bool = False
    presses: int = 0
    last_wrong: int = 0

    @property
    def entered(self):
        return self.presses - self.last_wrong

    @action
    def press(self, host):
        is_right = host.choose(range(6)) == self.entered % 6
        self.presses += 1
        self.last_wrong = self.last_wrong if is_right else self.presses
        self.is_open = self.entered == 12


@pytest.mark.slow
def test_the_users_novelty_leads_where_the_default_sees_nothing():
    prop = always(World.of(Safe("safe")))(lambda world: not world["safe"].is_open)
    assert check(prop, by=guided(runs=3000)).unknown
    assert check(prop, by=guided(runs=3000, novelty=lambda world: world["safe"].entered)).broken


@pytest.mark.parametrize(
    ("novelty", "message"),
    [(lambda world: 1 / 0, "novelty raised ZeroDivisionError"), (lambda world: print, "a tuple")],
)
def test_a_faulty_novelty_is_an_error(novelty, message):
    with pytest.raises(PropertyError, match=message):
        check(below(5), by=guided(novelty=novelty))


@pytest.mark.parametrize("bad", [{"seed": "1"}, {"runs": 0}, {"workers": 0}, {"novelty": 3}])
def test_bad_arguments_are_rejected(bad):
    with pytest.raises(ScenarioError, match=rf"guided\({next(iter(bad))}="):
        guided(**bad)


def test_unknown_says_whether_new_states_were_still_turning_up():
    endless = explore(dials, prop := below(2000), by=guided(runs=4))
    assert str(endless[prop]) == (
        f"Unknown (no violation in 4 guided runs of up to {endless.depth - 1} steps; "
        "new states were still turning up)"
    )
    assert "no new kind of state in the last 2,000" in str(check(below(9, most=2), by=guided()))


@pytest.mark.parametrize("crashes", [0, 1])
def test_higher_counts_are_not_new_kinds_of_state(crashes):
    def counters():
        return World.of(Counter("a"), Counter("b"), faults=Faults(crashes=crashes))

    verdict = check(always(counters)(lambda world: True), by=guided(runs=1000))
    assert "hardly any new kind of state in the last" in str(verdict)


@pytest.mark.slow
@pytest.mark.usefixtures("short_episodes")
@pytest.mark.parametrize(
    "limits",
    [
        {"runs": 150},
        *(slow_case({"max_worlds": n}) for n in (800, 1500)),
    ],
)
def test_no_result_depends_on_the_workers(limits):
    properties, runs = (below(9), below(2000)), limits.get("runs")
    bounds = {"max_worlds": limits.get("max_worlds")}
    alone = outcome(*properties, by=guided(runs=runs, workers=1), **bounds)
    assert (alone[1] if runs is None else alone[-1]) == next(iter(limits.values()))
    assert outcome(*properties, by=guided(runs=runs, workers=3), **bounds) == alone
    with ThreadPoolExecutor(2) as pool:
        assert outcome(*properties, by=guided(runs=runs, executor=pool), **bounds) == alone


@pytest.mark.slow
@pytest.mark.usefixtures("short_episodes")
def test_no_result_of_the_portfolio_depends_on_the_workers():
    def made(workers):
        return outcome(
            below(2000), by=Portfolio(head_start=100, workers=workers), max_worlds=40_000
        )

    assert made(1) == made(3)


def sampler_of(prop, workers):
    search = CheckedSearch(prop.scenario, [prop], Bounds())
    return closing(guided(workers=workers).sampler(search))


def test_no_worker_starts_in_the_first_seconds_of_work(monkeypatch):
    monkeypatch.setattr(guided_search, "results", None)
    with sampler_of(below(2000), workers=2) as runs:
        assert len([*runs.advance(0, at_least=50_000)]) > 1


@pytest.mark.usefixtures("forks")
@pytest.mark.parametrize("workers", [1, 2])
def test_a_finding_of_the_second_episode_does_not_wait_for_the_first_to_end(monkeypatch, workers):
    def run(self):
        made = real(self)
        return made._replace(hits=()) if self.search.tables is prop.scenario.tables else made

    real, prop = episode.Episode.run, below(3)
    monkeypatch.setattr(episode.Episode, "run", run)  # The first episode is unlucky,
    monkeypatch.setattr(Model, "is_done", False)  # and would go on for millions of steps.
    monkeypatch.setattr(guided_search, "_WORK_ALONE", 1)
    monkeypatch.setattr(batches, "_SLICE", 2000)
    assert check(prop, by=guided(workers=workers), max_worlds=50_000).broken


@pytest.mark.usefixtures("short_episodes")
def test_workers_end_with_a_search_that_ends_before_their_runs(monkeypatch):
    monkeypatch.setattr(episode, "_STEPS_MAX", 10**6)
    children, prop = [], below(9, count=4, most=5)
    report = explore(
        prop.scenario,
        prop,
        by=Portfolio(head_start=500, workers=2),
        progress=lambda _: children.extend(active_children()),
    )
    assert (report.worlds, report[prop].holds) == (6**4, True)
    assert children or not hasattr(os, "fork")
    assert not active_children()


@pytest.mark.usefixtures("short_episodes")
def test_state_outside_the_fields_is_noticed_in_a_worker():
    kept = []

    class Hoarder(Dial):
        def turn(self, host):
            self.at += 1
            kept.extend([self.at] * (self.at > 12))

    prop = always(World.of(Hoarder("d")))(lambda world: world["d"].at >= 0)
    with pytest.raises(DeterminismError):
        check(prop, by=guided(workers=2), max_worlds=3000)


def test_coverage_counts_what_the_runs_did():
    prop = always(gossip, crashes=1)(lambda world: True)
    report = explore(prop.scenario, prop, by=guided(runs=200), coverage=True)
    assert not report.coverage.never
    assert all(report.handlers.values())


def test_external_nodes_are_searched():
    assert check(one_wins.over(election, order="hasty"), by=guided(runs=20_000)).broken


@pytest.mark.slow
def test_the_default_makes_guided_runs_before_it_has_expanded_its_head_start():
    # 2,000 of these states are visited when about 400 are expanded.
    report = explore(
        (prop := below(2000, count=20)).scenario,
        prop,
        by=Portfolio(head_start=1000),
        max_worlds=2000,
    )
    assert "guided runs" in str(report[prop])


def test_the_time_limit_holds_before_workers_start():
    report = explore(dials, below(2000), by=guided(workers=1), seconds=1e-9)
    assert (report.stopped, report.runs) == ("seconds", 0)


def test_the_portfolios_workers_apply_to_monitors_too(monkeypatch):
    asked = []

    def results(job, count, workers, **options):
        asked.append(workers)
        raise KeyboardInterrupt

    monkeypatch.setattr(guided_search, "results", results)
    monkeypatch.setattr(episode, "_STEPS_MAX", 20)
    monkeypatch.setattr(graph_search, "HEAD_START", 200)
    check(turns_in_a_row(99), by=Portfolio(workers=3), max_worlds=2000)
    assert asked == [3]
