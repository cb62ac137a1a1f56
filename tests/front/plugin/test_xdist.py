"""With xdist, one worker searches a scenario for all of its properties."""

from __future__ import annotations

import re
from collections import defaultdict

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
# Notes each search, with the seconds that it is given.
NOTING = """
import pytest
from happysim.front import time_slicing

@pytest.fixture(autouse=True)
def noting(monkeypatch, explore=time_slicing.explore):
    def noted(scenario, *properties, **options):
        with open("searches", "a") as file:
            file.write(f"{scenario} {options.get('seconds')}\\n")
        return explore(scenario, *properties, **options)

    monkeypatch.setattr(time_slicing, "explore", noted)
"""


def test_the_properties_of_a_scenario_go_to_one_worker(project: Project, run: Runner) -> None:
    project.count("properties/p.py", MANY)
    project.write("conftest.py", NOTING)
    result = run("-n2", "-v")
    result.assert_outcomes(passed=25)
    workers = defaultdict(set)
    for worker, scenario in re.findall(r"\[(gw\d)\].*PASSED.*::at_\d_of_(\w)", result.stdout.str()):
        workers[scenario].add(worker)
    assert sorted(workers) == [*"abcdef"]
    assert all(len(each) == 1 for each in workers.values())
    assert len(set.union(*workers.values())) == 2
    # No search is paused for a scenario of another worker.
    searches = sorted((project.root / "searches").read_text().splitlines())
    assert searches == ["counting() None", *(f"of(node='{name}') None" for name in "abcdef")]
