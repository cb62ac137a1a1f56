"""A proof in the lowering for retries covers all that real runs show, and unsound variants do not.

For fresh seeds: `python -m tests.oracles.test_retries_agree FIRST COUNT`.
"""

import sys
from collections import Counter

import pytest

from happysim.model.waiting.retries import crowds, named_calls
from happysim.model.waiting.retries.crowds import CrowdScheduler
from happysim.model.waiting.retries.named_calls import NamingScheduler
from happysim.model.waiting.retries.rules import RetryRules
from happysim.model.waiting.scheduler import Scheduler
from happysim.model.waiting.tasks import Until
from happysim.search.state_sets.local_graph import LocalGraph
from happysim.search.state_sets.retries.lowered_graph import LoweredGraph
from happysim.step.local_step import DOWN
from properties.support.sizes import sized
from tests.oracles import retries_designs as designs
from tests.oracles.random_retries import Design
from tests.oracles.retries_comparison import SORTS, Comparison, Unsound, module_of
from tests.support.kernels import one_kernel


def compare(seed):
    design = Design(seed)
    # Twelve seeds in a row have each network.
    comparison = Comparison(module_of(design.source).cluster, SORTS[seed // 12 % len(SORTS)])
    comparison.compare()
    return comparison.tally + Counter({design.network: comparison.tally["proofs"]})


@pytest.mark.parametrize("seed", sized([3, 5, 6, 12], range(48)))
def test_a_proof_of_a_random_design_covers_its_real_runs(seed):
    tally = compare(seed)
    assert tally["proofs"] or seed not in (3, 5, 6, 12)


def forget_members_that_wait_again(patch):
    add_member = CrowdScheduler._add_member
    join_crowd = CrowdScheduler._join_crowd
    stepping = set()

    def noting(self, number):
        stepping.add(self)
        return add_member(self, number)

    def join_once(self, number):
        if self not in stepping:
            join_crowd(self, number)

    patch.setattr(CrowdScheduler, "_add_member", noting)
    patch.setattr(CrowdScheduler, "_join_crowd", join_once)


def never_time_out_members(patch):
    patch.setattr(crowds, "timed_causes", lambda wait: [])


def take_a_free_lock(patch):
    patch.setattr(CrowdScheduler, "_acquire", Scheduler._acquire)


def wake_single_runs_first(patch):
    can_go_on = CrowdScheduler._can_go_on

    def unless_another_can(self, index):
        others = [wait for other, wait in self._waiting_for(Until) if other != index]
        return can_go_on(self, index) and not any(wait.wake for wait in others)

    patch.setattr(CrowdScheduler, "_can_go_on", unless_another_can)


def begin_parts_at_once(patch):
    patch.setattr(CrowdScheduler, "_is_unobservable", Scheduler._is_unobservable)


def ignore_obstacles(patch):
    ignored = property(lambda self: "", lambda self, text: None)
    patch.setattr(RetryRules, "obstacle", ignored, raising=False)


def answer_the_first_task(patch):
    pass_answer = NamingScheduler._pass_answer

    def to_first(self, indexes, sender, answer):
        waits = {index: self._tasks[index].wait for index in indexes}
        waiting = [index for index in waits if named_calls.accepts(waits[index], sender, answer)]
        pass_answer(self, waiting[:1], sender, answer)

    patch.setattr(NamingScheduler, "_pass_answer", to_first)


def wait_for_restarts(patch):
    def is_idle_and_up(self, slot, state):
        value = self.tables.states[slot].values[self.number_in_tables(slot, state)]
        return value.status != DOWN and LocalGraph.is_idle(self, slot, state)

    patch.setattr(LoweredGraph, "is_idle", is_idle_and_up)


# Each unsound variant, with a design that shows it, and what is compared.
VARIANTS = [
    (forget_members_that_wait_again, designs.two_sleeps, "states"),
    (never_time_out_members, designs.two_sleeps, "states"),
    (take_a_free_lock, designs.two_blocks, "states"),
    (wake_single_runs_first, designs.signal, "states"),
    (begin_parts_at_once, designs.late_gather, "states"),
    (ignore_obstacles, designs.cancelling, "states"),
    (ignore_obstacles, designs.consuming, "steps"),
    (ignore_obstacles, designs.numbers, "states"),
    (answer_the_first_task, designs.two_readers, "states"),
    (wait_for_restarts, designs.crashing, "quiescent"),
]


@one_kernel
@pytest.mark.parametrize(("variant", "scenario", "sort"), VARIANTS)
def test_an_unsound_variant_is_caught(variant, scenario, sort, monkeypatch):
    comparison = Comparison(scenario, sort, states_max=300)
    comparison.compare()
    assert comparison.tally["declined" if variant is ignore_obstacles else "proofs"] == 2
    variant(monkeypatch)
    with pytest.raises(Unsound):
        comparison.compare()


if __name__ == "__main__":
    first, number = map(int, sys.argv[1:])
    total = Counter()
    for fresh in range(first, first + number):
        try:
            total += compare(fresh)
        except Unsound as error:
            print(f"seed {fresh}: {error}")  # noqa: T201
            total["unsound"] += 1
    print(f"{number} designs, each with two namings: {dict(total)}")  # noqa: T201
    sys.exit(bool(total["unsound"]))
