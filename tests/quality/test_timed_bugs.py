"""Each bug of `timed_bugs` has a run that its `Timing` allows, and its fix survives it."""

from __future__ import annotations

from dataclasses import replace
from functools import cache

import pytest

from benchmarks.bugs.find import is_held_out, is_timed_counterexample
from benchmarks.planted.prefixed_bugs import digest
from benchmarks.planted.timed_bugs import BUGS, CORRECT, STYLES, WITNESSES
from happysim import Broken, Choice, Simulation
from happysim.model.choice import Kind
from happysim.model.clock import clock_start
from properties.support.sizes import sized

SEEDS = range(200)


@cache
def witness_of(name: str) -> tuple[int, Simulation]:
    """Return a violating run within the timing. A skew may exceed it, on top of a drawn offset."""
    for seed in SEEDS:
        run = WITNESSES[name](BUGS[name], seed)
        if run.broken and is_timed_counterexample(counterexample_of(name, run)):
            return seed, run
    pytest.fail("no seed gives a violation that the timing allows")


def sides_of(partition: str) -> set[frozenset[str]]:
    return {frozenset(side.split()) for side in partition.split("|")}


def counterexample_of(name: str, run: Simulation) -> Broken:
    """Return the `run` of the bug `name`, with its faults written as a search writes them."""
    prop, steps, clocks = BUGS[name], [], {}
    ((start, world),) = prop.scenario.worlds.items()
    for step in run.schedule:
        word, _, sides = str(step).partition(" ")
        if step.kind is Kind.CLOCK:
            clocks[step.node] = step.fault.ahead, step.fault.drift
        elif word not in ("cut", "mend", "clog", "release"):
            steps.append(step)
        elif world.tables.declared.is_ordered:  # On other networks, losses need no step.
            splits = world.tables.fault_budgets.network_faults(world.ledger)
            split = next(c for _, c in splits if sides_of(c.what) == sides_of(sides))
            steps.append(Choice.parse(str(split) if word == "cut" else "heal", step.at))
    starts = [clock_start(node, *each) for node, each in clocks.items()]
    return Broken(of=prop, schedule=(*starts, *steps), start=start)


@pytest.mark.parametrize("name", sized(["kubernetes.renewal_outlasts_deadline"], BUGS))
def test_the_witness_obeys_the_timing_and_violates_the_property(name):
    assert witness_of(name)[1].broken


@pytest.mark.parametrize("name", sized(["kubernetes.renewal_outlasts_deadline"], CORRECT))
def test_the_fix_survives_the_witness(name):
    assert not WITNESSES[name](CORRECT[name], witness_of(name)[0]).broken


def test_a_run_that_is_untimed_impossible_or_harmless_is_not_a_counterexample():
    name = "kubernetes.renewal_outlasts_deadline"
    found = counterexample_of(name, witness_of(name)[1])
    untimed = tuple(replace(step, at=None) for step in found.schedule)
    too_fast = tuple(replace(step, at=step.at // 2) for step in found.schedule)
    for schedule in (untimed, too_fast, found.schedule[:-1]):
        assert not is_timed_counterexample(replace(found, schedule=schedule))


def test_the_three_bugs_with_the_lowest_hashes_are_held_out_and_have_one_style_each():
    names = sorted(BUGS, key=digest)
    assert [is_held_out("timed", name) for name in names] == [True] * 3 + [False] * 5
    assert {STYLES[name] for name in names[:3]} == set(STYLES.values())
