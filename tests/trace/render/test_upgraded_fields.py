"""An upgrade to a class with other fields."""

from happysim import Faults, Node, World, always, check, durable, swarm
from happysim.trace.changes import changes


class Old(Node):
    value: int = durable(1)
    version: int = durable(1)


class New(Node):
    row: tuple[int, int] = durable((0, 0))

    @classmethod
    def migrate(cls, fields):
        return {"row": (fields["value"], 0)}


def upgraded():
    return World.of(Old("n"), faults=Faults(crashes=1, upgrades=[("n", New)]))


def test_its_changes_name_the_fields_of_the_new_class():
    down = upgraded().step("crash n")
    found = [str(change) for change in changes(down, down.step("restart n as New"))]
    assert "n.row: (absent) -> (1, 0)" in found
    assert not any("value" in text for text in found)


def test_a_simulation_says_that_it_has_no_upgrades():
    verdict = check(always(upgraded)(lambda world: True), by=swarm(runs=2), workers=1)
    assert any("the simulation has no upgrades" in note for note in verdict.notes)


def test_a_search_says_that_an_upgrade_needs_a_crash():
    prop = always(lambda: World.of(Old("n"), faults=Faults(upgrades=[("n", New)])))(lambda _: True)
    assert any("no upgrade can happen" in note for note in check(prop, workers=1).notes)
