"""`converges` means the same to each strategy, and a pass says what it has left undecided."""

import pytest

from happysim import (
    Faults,
    Timing,
    World,
    bfs,
    bounded,
    check,
    explore,
    guided,
    shrink,
    simulated,
    uniform,
)
from happysim.faults import Crash, at
from happysim.invariants import converges
from happysim.proofs import state_sets
from happysim.search.guided import batches, episode, guided_search
from happysim.spec import gate
from happysim.spec.property import PropertyError
from happysim.spec.verdict import without_doubts
from properties.support.sizes import sized
from tests.invariants.test_gossip import Replica, Ring
from tests.invariants.test_updates import Eager, agree, cluster, vacuity
from tests.support.tables import slow_case

STRATEGIES = {
    "bfs": {"by": bfs(), "max_worlds": 300},
    "state_sets": {"by": state_sets()},
    "uniform": {"by": uniform(runs=50)},
    "guided": {"by": guided(runs=sized(30, 200))},
    "simulated": {"by": simulated(runs=20, until=10)},
}


class Contrary(Replica):
    """Once there was a write, each merge changes the value, and never to that of the sender."""

    def merge(self, host, sender, state):
        if state.entry[0]:
            self.entry = 1 + self.entry[0] % 2, self.name


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_values_that_change_forever_and_never_agree_are_found(strategy):
    verdict = check(agree(kind=Contrary, writes=1), **STRATEGIES[strategy])
    assert verdict.reason == "the values keep changing, and never stay equal"


@pytest.mark.parametrize("strategy", ["bfs", "guided", "simulated"])
def test_an_error_of_the_accessor_is_reported(strategy):
    def value(node):
        assert node.entry[1] in ("", node.name), "a merged value"
        return node.entry

    with pytest.raises(PropertyError, match="a merged value"):
        check(converges(cluster, value=value, updates="write"), **STRATEGIES[strategy])


def test_undecided_states_are_counted_and_forbid_a_proof():
    assert without_doubts(check(agree(breaks_ties=False), by=bfs(), max_depth=2)).holds
    # Only the state after both writes has a tie, and a further write would end it.
    verdict = check(agree(None, breaks_ties=False), by=bfs(), max_depth=3)
    assert "from at least 1 state:" in verdict.reason


def test_many_writes_are_followed_to_their_end():
    assert without_doubts(check(agree(None, writes=40), by=bfs(), max_depth=1)).holds


def test_a_simulation_compares_the_survivors_of_a_declared_permanent_crash():
    by = simulated(runs=20, until=10, faults=[at(0.001, Crash("b"))])
    permanent = agree(kind=Ring, names="abc", faults=Faults(crashes=1, restarts=0))
    assert shrink(check(permanent, by=by)).reason.endswith("stays down")
    verdict = check(agree(kind=Ring, names="abc", faults=Faults(crashes=1)), by=by)
    assert "no state could be checked" in " ".join(verdict.notes)


@pytest.mark.parametrize("kind", [Replica, slow_case(Eager), slow_case(Contrary)])
def test_a_timed_counterexample_ends_in_a_dead_state(kind):
    prop = agree(kind=kind, breaks_ties=False, timing=Timing())
    verdict = shrink(check(prop, max_worlds=20_000))
    assert all(step.at is not None for step in verdict.schedule)
    assert verdict.continuation == 0


@pytest.mark.slow
def test_gossip_under_a_timing_is_not_proved_by_runs_that_ignore_it():
    verdict = check(agree(writes=1, timing=Timing()), max_worlds=2000)
    assert verdict.unknown
    assert "may ignore the timing" in " ".join(verdict.notes)
    assert not vacuity(verdict)


class Anonymous(Replica):
    def write(self, host):
        self.entry = 1, ""


def test_symmetric_replicas_are_checked():
    def pair():
        return World.of(Anonymous("a"), Anonymous("b"), symmetric=("a", "b"))

    assert check(converges(pair, value="entry", updates="write"), by=bfs(), max_depth=4).holds


@pytest.mark.slow
@pytest.mark.parametrize(("strategy", "runs"), [(guided, 30), (uniform, 60), (simulated, 4)])
def test_the_count_of_undecided_states_does_not_depend_on_the_workers(strategy, runs, monkeypatch):
    monkeypatch.setattr(guided_search, "_WORK_ALONE", 3000)
    monkeypatch.setattr(episode, "_STEPS_MAX", 2000)
    monkeypatch.setattr(episode, "_FLOODING_WORK", 200)
    monkeypatch.setattr(batches, "_SLICE", 2000)
    prop = agree(None, breaks_ties=False)
    one, two = (explore(prop.scenario, prop, by=strategy(runs=runs, workers=n)) for n in (1, 2))
    assert any("no lasting agreement" in warning for warning in one.warnings)
    assert one.warnings == two.warnings


@pytest.mark.parametrize("strategy", ["bfs", "uniform", "guided", "simulated"])
def test_a_state_without_a_lasting_agreement_is_a_doubt(strategy):
    def passes(updates, **options):
        @bounded(unknown_passes=True)
        def pair():
            return cluster(breaks_ties=False, **options)

        prop = converges(pair, value="entry", updates=updates)
        report = explore(pair, prop, **STRATEGIES[strategy])
        return gate.passes(report, prop), report[prop]

    is_passing, verdict = passes(None)
    (doubt,) = verdict.doubts
    assert not is_passing
    assert 'updates="write"' in doubt
    assert passes("write")[1].broken
    assert passes(None, allows=[doubt.waiver])[0]
