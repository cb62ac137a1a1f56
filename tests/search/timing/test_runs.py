"""Guided runs and followed plans obey the timing, and shrinking keeps what a violation needs."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice

import pytest

from happysim import (
    Node,
    Timing,
    World,
    always,
    check,
    guided,
    on,
    reachable,
    replay_in_time,
    shrink,
    shrink_in_time,
)
from happysim.content.random_streams import floats
from happysim.model.choice import Choice, Kind
from happysim.search.timing.adversary import Adversary
from happysim.search.timing.plans import Follower, Manner, plan_of
from happysim.search.timing.validation import forbidden_by_timing
from happysim.spec.run_rules import TIMED
from properties.support.sizes import sized
from tests.models.leases import clock_lease, lease, one_holder
from tests.sim.adversary.test_runs import COMBINATIONS, chat
from tests.support.kernels import one_kernel

pytestmark = one_kernel

NS = 10**9


@pytest.mark.parametrize(("network", "timing", "faults"), COMBINATIONS)
def test_runs_and_edited_plans_obey_the_timing(network, timing, faults):
    never = reachable(chat, network=network, timing=timing, faults=faults)(lambda world: False)
    [world] = never.scenario.given_worlds.values()
    follower, draw = Follower(world, never, TIMED), floats(1, "runs")
    steps = follower.steps
    adversary = Adversary(steps, draw)
    for _ in range(sized(1, 5)):
        first = follower.first(adversary.clocks())
        *_, last = islice(adversary.run(first.moment, None), sized(40, 120))
        schedule = steps.schedule_of(last)
        assert forbidden_by_timing(world, schedule) is None
        *_, again = follower.follow(first, plan_of(last), Manner(is_patient=True))
        assert (again.moment.states, again.moment.now) == (last.states, last.now)
        edited = [each for each in plan_of(last) if draw() < 0.7]
        *_, end = first, *follower.follow(first, edited, Manner(draw() < 0.5, draw() < 0.5))
        assert forbidden_by_timing(world, steps.schedule_of(end.moment)) is None


def timed(*lines):
    pairs = (line.split(" ", 1) for line in lines)
    return [Choice.parse(text, round(float(seconds) * NS)) for seconds, text in pairs]


ASK = "act a ask"
LEND = "deliver a -> lender Ask()"


@pytest.mark.parametrize(
    ("arguments", "lines", "why"),
    [
        ({}, [f"1 {ASK}", f"0 {LEND}"], "the time is already 1 s"),
        ({}, [f"0 {ASK}", "8 fire a trust"], "does not fire before 9 s"),
        ({}, [f"0 {ASK}", f"9.1 {LEND}"], "timer trust of a must fire by 9"),
        ({"latency": 1}, [f"0 {ASK}", f"1.1 {LEND}"], "given the latency"),
        ({}, ["0 pause a"], "allows no further pause of a"),
        ({"pause": 2}, ["0 pause a", "3 resume a"], "must end by 2 s"),
        ({"pause": 2}, ["0 pause a", f"1 {ASK}"], "a is paused"),
        ({"drift": 0.1}, ["0 clock a starts by 0 s drifting 1/5"], "drifts more than"),
        ({}, ["0 clock a starts by 1 s"], "offset of a's clock"),
        ({}, ["0 crash a"], "do not allow this fault"),
    ],
)
def test_the_checker_names_the_rule_that_a_step_breaks(arguments, lines, why):
    schedule = timed(*lines)
    found = forbidden_by_timing(lease(**arguments), schedule)
    assert found.number == len(lines)
    assert why in found.why


def test_for_liveness_a_message_must_arrive():
    schedule, world = timed(f"0 {ASK}", "9 fire a trust"), lease(latency=1)
    assert forbidden_by_timing(world, schedule) is None
    assert "must arrive by 1 s" in forbidden_by_timing(world, schedule, is_of_liveness=True).why


def test_a_reading_must_be_that_of_the_clock():
    schedule = timed(f"0 {ASK}", f"1 {LEND} reading 5")
    assert "the clock of lender shows 1 s" in forbidden_by_timing(clock_lease(), schedule).why


@pytest.mark.parametrize(
    ("arguments", "others"),
    [
        ({"trust": 11, "drift": 0.01}, []),
        ({"trust": 9.5, "drift": 0.03}, [Kind.CLOCK] * 2),
        ({"forgets": True, "drift": 0.01}, [Kind.CRASH, Kind.RESTART]),
        ({"pause": 5}, [Kind.PAUSE]),
    ],
    ids=str,
)
def test_shrinking_keeps_only_the_clocks_and_faults_that_are_needed(arguments, others):
    prop = one_holder.over(lease, **arguments)
    found = check(prop)
    shrunk = shrink(found)
    usual = Kind.ACT, Kind.DELIVER, Kind.FIRE
    assert [each.kind for each in shrunk.schedule if each.kind not in usual] == others
    assert len(shrunk.schedule) <= 7 + len(others)
    assert shrink_in_time(found).schedule == shrunk.schedule
    assert replay_in_time(lease(**arguments), shrunk.schedule, prop).broken


def test_a_schedule_that_does_not_violate_cannot_be_shrunk():
    found = check(one_holder.over(lease, trust=11))
    with pytest.raises(ValueError, match="does not violate one_holder in time"):
        shrink(replace(found, schedule=found.schedule[:2]))


@pytest.mark.slow
@pytest.mark.parametrize("seed", sized([1], [1, 2, 3]))
def test_a_shrunk_run_has_only_the_latency_that_it_needs(seed):
    def slowest(**arguments):
        broken = shrink(check(one_holder.over(lease, **arguments), by=guided(seed=seed)))
        steps = {(each.kind, each.source or each.node): each.at / 1e9 for each in broken.schedule}
        sent = {each.node: each.at / 1e9 for each in broken.schedule if each.kind is Kind.ACT}
        asks = [steps[Kind.DELIVER, name] - at for name, at in sent.items()]
        grant = next(e for e in broken.schedule if e.source == "lender")
        return max(*asks, grant.at / 1e9 - sent[grant.node])

    assert slowest(trust=11) < 0.1
    assert 1 <= slowest(from_grant=True, latency=5) < 1.1


class Watched(Node):
    def on_start(self, host):
        self.beat(host)

    @on.timer("beat")
    def beat(self, host):
        host.set_timer("beat", seconds=1)
        host.set_timer("timeout", seconds=3)

    @on.timer("timeout")
    def time_out(self, host): ...


def test_a_plan_that_waits_for_a_timer_that_is_always_reset_ends():
    prop = always(lambda: World.of(Watched("a"), timing=Timing()))(lambda world: True)
    follower = Follower(prop.scenario.worlds[""], prop, TIMED)
    clocks, plan = follower.plan_for([Choice(Kind.FIRE, "a", what="timeout")])
    points = follower.follow(follower.first(clocks), plan, Manner())
    assert len([*islice(points, 10_000)]) < 10_000


def test_the_schedules_that_a_shrinker_reports_are_counterexamples():
    prop, reported = one_holder.over(clock_lease, skew=3), []
    shrink(check(prop, by=guided(seed=2)), progress=reported.append)
    assert reported
    for schedule in reported:
        assert forbidden_by_timing(prop.scenario.worlds[""], schedule) is None
