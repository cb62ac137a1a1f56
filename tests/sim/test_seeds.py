"""Different seeds give different simulated runs, and the seed of a run repeats it."""

import re
from dataclasses import replace

import pytest

from happysim import Fault, Node, World, always, at, bounded, check, on, simulated, swarm
from happysim.spec.suite import with_own_seed
from happysim.suites import Case
from happysim.trace.whole_scenario_search import search_simulated


class Dice(Node):
    roll: int = -1

    def on_start(self, host):
        host.set_timer("roll", seconds=1)

    @on.timer("roll")
    def throw(self, host):
        self.roll = host.choose(range(50))


def table():
    return World.of(Dice("dice"))


@always(table)
def no_seven(world):
    return world["dice"].roll != 7


def seeds_of(by):
    return {by.seed_of(number) for number in range(1, 200)}


@pytest.mark.parametrize("make", [simulated, swarm])
@pytest.mark.parametrize("first", [1, 20270311])
@pytest.mark.parametrize("own", [0, 12345])
def test_consecutive_seeds_share_no_runs(make, first, own):
    (member,) = Case("case", table, {"no_seven": no_seven.over}, seed=own)
    series = [with_own_seed(make(first + night, 200), member.scenario) for night in range(3)]
    assert len(set().union(*map(seeds_of, series))) == 3 * 199


def test_the_printed_seed_repeats_the_run():
    found = check(no_seven, by=simulated(20270311, runs=500, until=2, workers=1))
    number, seed = map(int, re.search(r"run (\d+), seed (\d+)", str(found.notes)).groups())
    assert number > 0
    assert check(no_seven, by=simulated(seed, until=2)).schedule == found.schedule


class Nothing(Fault):
    def begin(self, simulation):
        return lambda: None


@pytest.mark.slow
def test_a_replay_also_makes_the_runs_of_earlier_releases():
    def is_violated(by):
        return check(no_seven, by=by).broken

    series = (simulated(n, 3, until=2, faults=[at(1, Nothing())], workers=1) for n in range(2, 999))
    by = next(e for e in series if is_violated(replace(e, counts_up=True)) and not is_violated(e))
    prop = no_seven.over(bounded(by=by)(lambda: table()))  # noqa: PLW0108 - `bounded` marks it
    (result,) = search_simulated([prop], None, None)
    assert result.found is not None
