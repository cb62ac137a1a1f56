"""An action or a class that another scenario of the file uses is no doubt."""

from __future__ import annotations

import subprocess
import sys

import pytest

from tests.support.project import Project
from tests.support.tables import slow_case

MODEL = """
class Resetting(Counter):
    resets_at: int = 9

    @action(when=lambda self: self.n == self.resets_at)
    def reset(self, host):
        self.n = 0

class Watcher(Node):
    seen: int = 0

def system(resets_at=9, watchers=0):
    return World.of(Resetting("a", 0, resets_at), *[Watcher("w")][:watchers])

@always(system)
def bounded_by_three(world):
    return world["a"].n + sum(each.seen for each in world.nodes(Watcher)) <= 3
"""
ACTION, CLASS = "Resetting.reset was never enabled", "world.nodes(Watcher) is always empty"


@pytest.mark.parametrize(
    ("arguments", "left"),
    [
        ("resets_at=8", [ACTION, CLASS]),
        ("resets_at=2", [CLASS]),
        slow_case("watchers=1", [ACTION]),
        slow_case("resets_at=2, watchers=1", []),
    ],
)
def test_a_doubt_stays_unless_a_later_scenario_makes_up_for_it(
    project: Project, arguments: str, left: list[str]
) -> None:
    project.count("p.py", f"{MODEL}variant = bounded_by_three.over(system, {arguments})")
    said = project.run("check", "p.py")
    assert [each for each in (ACTION, CLASS) if each in said.flat] == left
    assert said.code == (3 if left else 0)


def test_the_verdict_does_not_depend_on_what_is_selected(project: Project) -> None:
    variant = "variant = bounded_by_three.over(system, resets_at=2, watchers=1)"
    project.count("p.py", MODEL + variant)
    assert project.run("check", "p.py::bounded_by_three").code == 0


def test_check_reads_the_other_scenarios_of_a_script(project: Project) -> None:
    variant = "variant = bounded_by_three.over(system, resets_at=2, watchers=1)"
    calls = "from happysim import check\nprint(check(bounded_by_three).holds)"
    project.count("p.py", f"{MODEL}{calls}\n{variant}\n{calls}")
    said = subprocess.run([sys.executable, "p.py"], capture_output=True, text=True, check=True)
    assert said.stdout.split() == ["False", "True"]
