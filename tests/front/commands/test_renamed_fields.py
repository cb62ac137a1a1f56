"""A reviewed trace stays reviewed if a name is replaced in both the code and the trace."""

import pytest

from tests.support.project import without_search_size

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
def test_a_renamed_field_does_not_bring_the_warning_back(project):
    project.write("doors.py", MODEL.format(step=1))
    project.run("check", "doors.py", "--save", "traces")
    (saved,) = project.root.rglob("*.trace")
    without_search_size(saved)
    project.write("doors.py", MODEL.format(step=-1))
    assert "may be hidden" in project.run("replay", "traces").flat
    project.run("shrink", "--update", *map(str, project.root.rglob("*.trace")))
    (trace,) = project.root.rglob("*.trace")
    trace.write_text(trace.read_text().replace("opened", "angle"))
    for step, warns in (-1, False), (-2, True):
        project.write("doors.py", MODEL.format(step=step).replace("opened", "angle"))
        assert ("may be hidden" in project.run("replay", "traces").flat) == warns
