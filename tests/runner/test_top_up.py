"""New runs for a pass of an earlier session. The `code` of a scenario changes between the two."""

import pytest

from happysim import Node, World, action, always, bfs, explore, reachable, uniform
from happysim.runner import top_up
from happysim.runner.top_up import (
    StaleProof,
    recheck_proofs,
    takes_top_up,
    topped_up,
    with_whole_job,
)
from happysim.runner.worker_searches import Search

# Each search here ends by its number of runs, so this limit is never reached.
SECONDS = 60


@pytest.fixture(autouse=True)
def _no_hurry(monkeypatch):
    for name in "_SECONDS", "_SECONDS_MIN", "_JOB_SECONDS":
        monkeypatch.setattr(top_up, name, SECONDS)


class Counter(Node):
    limit: int
    count: int = 0

    @action(when=lambda node: node.count < node.limit)
    def add(self, host):
        self.count += 1


class Design:
    """A counter that must stay below 3. It counts up to `limit`, which a test may change."""

    def __init__(self):
        self.limit = 2
        self.safe = always(lambda: World.of(Counter("a", self.limit)))(
            lambda world: world["a"].count < 3
        )

    def first_session(self, by, *others, **options):
        """Return a search and its report, which has no violation."""
        scenario = self.safe.scenario
        search = Search(scenario, [self.safe, *others], by, options)
        report = explore(scenario, *search.properties, by=by, **options)
        assert not report.has_failure
        return search, report

    def break_it(self):
        self.limit = 3
        self.safe.scenario.renew()


def test_only_an_undecided_sample_without_a_depth_takes_new_runs():
    assert takes_top_up(*Design().first_session(uniform(runs=2)))
    assert not takes_top_up(*Design().first_session(uniform(runs=2), max_depth=2))
    assert not takes_top_up(*Design().first_session(bfs(), max_worlds=2))
    assert not takes_top_up(*Design().first_session(None))


@pytest.mark.parametrize("is_whole", [False, True])
def test_new_runs_are_counted_and_their_find_names_its_seed(is_whole):
    design = Design()
    search, report = design.first_session(uniform(runs=4))

    def again():
        if is_whole:
            return with_whole_job(search, report, 7)
        return topped_up(search, report, 7, SECONDS)

    passed = again()
    assert passed[design.safe].unknown
    assert passed.runs > report.runs
    design.break_it()
    verdict = again()[design.safe]
    assert verdict.broken
    assert [str(choice) for choice in verdict.schedule] == ["act a add"] * 3
    assert "found by top-up 7 of an earlier pass" in verdict.notes


def test_a_top_up_that_violates_a_proved_property_withdraws_the_report():
    design = Design()
    undecided = always(design.safe.scenario)(lambda world: True)
    search, report = design.first_session(uniform(runs=4), undecided)
    report.verdicts[design.safe] = explore(search.scenario, design.safe, by=bfs())[design.safe]
    assert topped_up(search, report, 1, SECONDS)[design.safe].holds
    design.break_it()
    with pytest.raises(StaleProof):
        topped_up(search, report, 1, SECONDS)


@pytest.mark.parametrize("options", [{}, {"max_depth": 9}])
def test_a_proof_stands_until_a_run_contradicts_it(options):
    design = Design()
    search, report = design.first_session(None, **options)
    recheck_proofs(search, report, 1)
    design.break_it()
    with pytest.raises(StaleProof):
        recheck_proofs(search, report, 1)


def test_a_proof_within_a_depth_is_not_contradicted_by_a_deeper_run():
    design = Design()
    design.break_it()
    for by in None, bfs():
        search, report = design.first_session(by, max_depth=2, beyond_bound=False)
        assert report[design.safe].holds
        recheck_proofs(search, report, 1)


def test_a_goal_that_was_reached_is_not_checked_again():
    design = Design()
    goal = reachable(design.safe.scenario)(lambda world: world["a"].count == 2)
    report = explore(goal.scenario, goal, by=bfs())
    design.limit = "an error in each guard"
    recheck_proofs(Search(goal.scenario, [goal], bfs(), {}), report, 1)
