"""An action or a class that another scenario of the check uses draws no warning."""

from __future__ import annotations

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
def test_a_warning_stays_unless_a_later_scenario_makes_up_for_it(
    project: Project, arguments: str, left: list[str]
) -> None:
    project.count("p.py", f"{MODEL}variant = bounded_by_three.over(system, {arguments})")
    said = project.run("check", "--strict", "p.py")
    assert [each for each in (ACTION, CLASS) if each in said.flat] == left
    assert said.code == (3 if left else 0)
