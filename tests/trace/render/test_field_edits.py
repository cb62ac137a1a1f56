"""A diagram shows each change of a field once."""

from happysim import Faults, Node, World, action, adopt
from happysim.search.schedule import follow
from happysim.trace.render.field_edits import step_edits


class Table:
    def __init__(self):
        self.ids = set()


class Server(Node):
    table: Table = adopt(Table())

    @action
    def add(self, host):
        self.table.ids.add(1)


def test_a_restart_does_not_repeat_what_the_crash_has_reset():
    world = World.of(Server("s"), faults=Faults(crashes=1))
    run = follow(world, ["act s add", "crash s", "restart s"])
    assert [edit.field for edit in step_edits(run, 2)] == ["table.ids"]
    assert step_edits(run, 3) == []
