"""`InjectedFaults` counts the faults of a run, and compares them with those of another."""

import pytest

from happysim.model.choice import Choice
from happysim.model.faults import Faults
from happysim.spec.injected_faults import InjectedFaults


def faults(*steps, at=None):
    return InjectedFaults.of_steps((Choice.parse(step, at) for step in steps), at is not None)


def test_the_end_of_a_fault_does_not_count():
    steps = "crash a", "restart a", "partition a | b", "heal", "act a go crashing at sync 1"
    assert faults(*steps).counts == (("crashes", 2), ("partitions", 1))
    assert faults("pause a", "resume a", "slow b 0 s", at=1).counts == (("pauses", 1),)


@pytest.mark.parametrize(("at", "is_same"), [(None, False), (1, True)])
def test_only_untimed_runs_differ_by_number_or_by_the_way_a_message_is_lost(at, is_same):
    assert faults("crash a", at=at).includes(faults("crash a", "crash b")) == is_same
    assert faults("cut a -> b", at=at).includes(faults("drop a -> b M()")) == is_same
    assert not faults("drop a -> b M()", at=at).includes(faults("crash a"))


def test_a_timed_run_may_lose_the_message_that_an_untimed_one_leaves_in_flight():
    assert faults("drop a -> b M()", "crash a", at=1).kinds_beyond(faults()) == {"crashes"}


def test_a_limit_lowers_a_budget_together_with_those_that_need_it():
    declared = Faults(crashes=2, tears=1, drops=1, pauses=1, pause_max=2)
    limits = ("crashes", 0), ("drops", 5), ("pauses", 0), ("clogs", 0)
    assert declared.at_most(limits) == Faults(restarts=2, drops=1)
