"""Each bug of `deep_bugs` has a counterexample, which its correct variant survives."""

from __future__ import annotations

import re

import pytest

from benchmarks.planted import deep_bugs
from happysim import Property, check, replay
from properties.support.sizes import sized
from tests.quality.deep_bug_witnesses import WITNESSES


def steps_of(witness: str) -> list[str]:
    return [step.strip() for step in re.split(r"[;\n]", witness.strip())]


def schedule_of(prop: Property, steps: list[str]) -> list[str]:
    """Return the shortest enabled choice that matches each step, and skip a step without one."""
    (world,) = prop.scenario.worlds.values()
    schedule = []
    for step in steps:
        prefix = re.sub(r"^(\w+)>(\w+)", r"deliver \1 -> \2", step)
        pattern = re.compile(".*".join(map(re.escape, prefix.split("*"))))
        if matches := sorted(filter(pattern.match, map(str, world.choices()))):
            schedule.append(min(matches, key=len))
            world = world.step(schedule[-1])
    return schedule


def test_every_bug_has_a_witness_and_a_correct_variant():
    assert deep_bugs.BUGS.keys() == deep_bugs.CORRECT.keys() == WITNESSES.keys()


@pytest.mark.parametrize("name", [*WITNESSES][:: sized(12, 1)])
def test_the_witness_violates_the_property_at_its_last_step(name):
    prop, steps = deep_bugs.BUGS[name], steps_of(WITNESSES[name])
    verdict = check(prop, by=replay(schedule_of(prop, steps)))
    assert verdict.broken
    assert len(verdict.schedule) == len(steps)


@pytest.mark.parametrize("name", [*WITNESSES][:: sized(12, 1)])
def test_the_correct_variant_survives_the_witness(name):
    prop = deep_bugs.CORRECT[name]
    assert not check(prop, by=replay(schedule_of(prop, steps_of(WITNESSES[name])))).broken
