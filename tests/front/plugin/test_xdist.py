"""With xdist, one worker searches a scenario for all of its properties."""

from __future__ import annotations

import re
from collections import defaultdict

import pytest

from tests.front.plugin.conftest import Runner
from tests.support.project import Project

# Six scenarios, whose properties are interleaved.
MANY = """
def of(node="a"):
    return counting(node)

@always(counting)
def small(world):
    return all(node.n < 4 for node in world.nodes(Counter))

""" + "\n".join(
    f"at_{n}_of_{name} = small.over(of, node='{name}')" for n in range(4) for name in "abcdef"
)
# The properties of `counting` in a module, a class and a list, and a suite.
IN_TESTS = """
from happysim import suites

def below(limit):
    return always(counting)(lambda world: all(it.n < limit for it in world.nodes(Counter)))

test_of_counting, other_of_counting = below(4), below(5)
list_of_counting = [below(6), below(7)]

def test_plain():
    pass

class TestMore:
    test_of_counting, test_again_of_counting = below(8), below(9)

test_of_sets = suites.state_crdt(
    lambda name: frozenset(), updates=[lambda it: it | {1}], merge=lambda a, b: a | b,
    value=sorted, replicas=2, operations=2,
)
"""
# Notes each search, with the seconds that it is given.
NOTING = """
import pytest
from happysim.runner import turns

@pytest.fixture(autouse=True)
def noting(monkeypatch, explore=turns.explore):
    def noted(scenario, *properties, **options):
        with open("searches", "a") as file:
            file.write(f"{scenario} {options.get('seconds')}\\n")
        return explore(scenario, *properties, **options)

    monkeypatch.setattr(turns, "explore", noted)
"""


@pytest.mark.slow
def test_the_properties_of_a_scenario_go_to_one_worker(project: Project, run: Runner) -> None:
    project.count("properties/p.py", MANY)
    project.count("tests/test_counting.py", IN_TESTS)
    project.write("conftest.py", NOTING)
    result = run("-n2", "-v")
    result.assert_outcomes(passed=38)
    workers = defaultdict(set)
    for worker, scenario in re.findall(r"\[(gw\d)\].*PASSED.*::at_\d_of_(\w)", result.stdout.str()):
        workers[scenario].add(worker)
    assert sorted(workers) == [*"abcdef"]
    assert all(len(each) == 1 for each in workers.values())
    assert len(set.union(*workers.values())) == 2
    for scenario in ("of_counting", "of_sets"):
        in_tests = re.findall(rf"\[(gw\d)\].*PASSED.*{scenario}", result.stdout.str())
        assert in_tests == in_tests[:1] * 6
    # No search is paused for a scenario of another worker.
    searches = sorted((project.root / "searches").read_text().splitlines())
    others = ["2_replicas_2_operations() None", "counting() None", "counting() None"]
    assert searches == [*others, *(f"of(node='{name}') None" for name in "abcdef")]


@pytest.mark.slow
def test_all_workers_get_the_seed_that_a_long_session_draws(project: Project, run: Runner) -> None:
    noting = """
def pytest_sessionfinish(session):
    with open("seeds", "a") as file:
        print(session.config.getoption("happysim_seed"), file=file)
"""
    project.write("conftest.py", noting)
    run("-n2", "--happysim-for", "1s")
    seeds = (project.root / "seeds").read_text().split()
    assert seeds == [str(int(seeds[0]))] * 3
