"""A liveness check of a growing state ends near its budget, and accuses nothing that it cut."""

from __future__ import annotations

import pytest

from happysim import (
    Node,
    Timing,
    World,
    eventual_synchrony,
    eventually,
    explore,
    leads_to,
    on,
    portfolio,
)
from happysim.front.reporting.rows import all_runs
from happysim.search.liveness import probe_limit
from happysim.search.liveness.probe_limit import CutShort, ProbeLimit
from happysim.search.liveness.stuck_search import StuckSearch
from happysim.spec import budget as budgets
from happysim.spec.budget import SECOND, Budget
from happysim.spec.scenario import Bounds
from tests.models.growing_journal import journal


@pytest.fixture(autouse=True)
def small_probes(monkeypatch):
    monkeypatch.setattr(probe_limit, "_WORK_MIN", SECOND // 50)


def is_backed_up(**options):
    def scenario():
        return journal(**options)

    @leads_to(scenario, when=lambda world: bool(world["journal"].lines), fair=eventual_synchrony())
    def first_line_is_backed_up(world):
        return bool(world["archive"].lines)

    return first_line_is_backed_up


def first_probes(prop):
    search = StuckSearch(prop.scenario, prop, Bounds(), 1, ProbeLimit(work_max=SECOND // 4))
    while not search.probes:
        assert search.run() == []
    return search


def test_a_probe_gets_to_a_slow_timer_without_thousands_of_writes():
    search = first_probes(is_backed_up(batch=20))
    assert search.undecided == 0


def test_a_probe_that_is_cut_short_is_undecided_and_raises_no_suspicion():
    search = first_probes(is_backed_up(batch=20, has_users=False))
    assert search.limit.is_reached
    assert search.undecided == 1
    assert search.suspicion is None


@pytest.mark.parametrize("is_timed", [False, True])
def test_a_check_ends_near_its_budget_if_each_probe_would_outlast_it(is_timed):
    prop = is_backed_up(batch=5, has_users=False, is_timed=is_timed)
    budget = Budget(0.3, must_yield=True)
    by = portfolio(workers=1)
    report = explore(prop.scenario, prop, by=by, budget=budget, beyond_bound=False)
    assert report[prop].unknown
    assert budget.limit <= budget.work < 2 * budget.limit


class Poller(Node):
    polls: int = 0

    def on_start(self, host):
        host.set_timer("poll", seconds=1)

    @on.timer("poll")
    def poll(self, host):
        self.polls += 1
        host.set_timer("poll", seconds=1)


class ClockPoller(Poller):
    polled_at: float = 0.0

    @on.timer("poll")
    def poll(self, host):
        self.polled_at = host.now_seconds
        host.set_timer("poll", seconds=1)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("node", "timing", "seconds"), [(Poller, None, 0.2), (ClockPoller, Timing(), 0.08)]
)
def test_a_stall_that_the_budget_cannot_confirm_gives_a_warning(node, timing, seconds):
    def scenario():
        return World.of(node("a"), timing=timing)

    @eventually(scenario, fair=eventual_synchrony())
    def impossible(world):
        return False

    budget = Budget(seconds, must_yield=True)
    report = explore(scenario, impossible, by=portfolio(workers=1), budget=budget)
    assert report[impossible].unknown
    [warning] = [warning for warning in report.warnings if "may be stuck" in warning]
    assert "the budget ran out" in warning


@pytest.mark.slow
def test_a_sample_saves_a_part_of_its_budget_unless_a_proof_is_wanted():
    def runs(wants_proof):
        prop = is_backed_up(batch=1)
        budget = Budget(0.5, wants_proof=wants_proof, must_yield=True)
        by = portfolio(workers=1)
        return all_runs(explore(prop.scenario, prop, by=by, budget=budget, beyond_bound=False))

    assert 0 < runs(wants_proof=False) < runs(wants_proof=True)


def test_the_cap_on_time_cuts_a_probe_of_slow_handlers():
    budget = Budget()
    limit = ProbeLimit(budget)
    limit.spend(steps=1, calls=1, surcharge=0)
    budget.cap_seconds = 1e-9
    with pytest.raises(CutShort):
        limit.spend(steps=1, calls=1, surcharge=0)


def test_the_limit_of_a_job_does_not_depend_on_when_it_runs():
    budget = Budget(10)
    limit = ProbeLimit(budget).for_jobs()
    budget.work = budget.limit - 1
    limit.spend(steps=0, calls=0, surcharge=4 * SECOND)
    with pytest.raises(CutShort):
        limit.spend(steps=0, calls=0, surcharge=4 * SECOND)


def test_the_search_for_a_doubt_also_follows_a_search_that_the_cap_has_cut(monkeypatch):
    monkeypatch.setattr(budgets, "CAP_FACTOR", 0)
    prop = is_backed_up()
    budget = Budget(must_yield=True)
    monkeypatch.setattr(budget.hard_cap, "readings", lambda: (budget.work / 100, 0.0))
    report = explore(prop.scenario, prop, by=portfolio(workers=1), budget=budget)
    assert budget.is_capped
    assert not any("ended early" in note for note in report[prop].notes)
