"""A reviewed trace stays reviewed if a name is replaced in both the code and the trace."""

import pytest

MODEL = """
from happysim import Node, World, action, always
class Door(Node):
    opened: int = 0
    knocks: int = 1
    @action
    def knock(self, host):
        self.knocks += 1
        self.opened += {step}
def door():
    return World.of(Door("door"))
@always(door)
def stays_shut(world):
    return world["door"].opened < 1
"""


@pytest.mark.usefixtures("short_replays")
def test_a_renamed_field_leaves_the_states_as_recorded(project):
    project.write("doors.py", MODEL.format(step=1))
    project.run("check", "doors.py", "--save", "traces")
    project.write("doors.py", MODEL.format(step=-1))
    assert "through other states" in project.run("replay", "traces").flat
    project.run("shrink", "--update", *map(str, project.root.rglob("*.trace")))
    (trace,) = project.root.rglob("*.trace")
    trace.write_text(trace.read_text().replace("opened", "angle"))
    for step, differs in (-1, False), (-2, True):
        project.write("doors.py", MODEL.format(step=step).replace("opened", "angle"))
        assert ("through other states" in project.run("replay", "traces").flat) == differs
