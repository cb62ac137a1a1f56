"""A failure beyond `within` fails the command, and its trace is a regression test."""

import pytest

from tests.support.tables import slow_case

MODEL = """
from happysim import Node, World, action, always, bounded

class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count += 1
        {line}

@bounded(within=lambda world: world["a"].count <= 2)
def counter():
    return World.of(Counter("a"))

@always(counter)
def prop(world):
    return {condition}
"""


@pytest.mark.parametrize(
    ("line", "condition"),
    [
        ("", 'world["a"].count < 3'),
        slow_case("", 'world["a"].count < 6'),
        slow_case("1 / (6 - self.count)", 'world["a"].count >= 0'),
    ],
)
def test_its_trace_fails_until_the_bug_is_fixed(project, line: str, condition: str) -> None:
    project.write("p.py", MODEL.format(line=line, condition=condition))
    said = project.run("check", "p.py", "--save", "traces")
    assert (said.code, "goes beyond `within`" in said.flat) == (1, True)
    (trace,) = project.root.glob("traces/**/*.trace")
    assert project.run("replay", str(trace)).code == 1
    assert project.run("shrink", str(trace)).code in (0, 1)
    assert project.run("replay", str(trace)).code == 1
    project.write("p.py", MODEL.format(line="self.count %= 3", condition=condition))
    assert project.run("replay", str(trace)).code == 0


@pytest.mark.parametrize("count", [3, 6])
def test_a_property_that_raises_there_passes_the_command(project, count: int) -> None:
    project.write("p.py", MODEL.format(line="", condition=f'1 / ({count} - world["a"].count) != 0'))
    said = project.run("check", "p.py")
    assert (said.code, "ZeroDivisionError" in said.flat) == (0, False)
