"""A state constraint is taken for a condition on each node only if its form shows that."""

import runpy

import pytest

from happysim import Faults, Node, World, action, always, check, state_sets
from happysim.search.state_sets.per_node import is_per_node


class Counter(Node):
    count: int = 0

    @action
    def add(self, host):
        self.count += 1


def with_docstring(world):
    """Limit each count."""
    return all(node.count <= 2 for node in world.nodes(Counter))


def with_statement(world):
    total = world["b"].count
    return all(node.count + total <= 2 for node in world.nodes())


PER_NODE = [
    with_docstring,
    lambda w: all(n.count <= 2 for n in w.nodes()) and all(n.count for n in [w["a"], w["b"]]),
    lambda w: all(item <= 2 for n in w.nodes() if n.is_up for item in [n.count]),
]
OTHERS = [
    with_statement,
    lambda w: all(n.count <= w["a"].count for n in w.nodes()),
    lambda w: all(n.count + m.count <= 2 for n in w.nodes() for m in w.nodes()),
    lambda w: all(n.count <= 2 for n in w.nodes()) or all(n.count > 3 for n in w.nodes()),
    lambda w: any(n.count <= 2 for n in w.nodes()),
    lambda w: all(sum(n.count for n in both) <= 2 for both in [w.nodes()]),
    lambda w, all=any: all(n.count <= 2 for n in w.nodes()),
    lambda w, *, all=any: all(n.count <= 2 for n in w.nodes()),
    lambda w: all((last := n.count) <= last for n in w.nodes()),
    lambda w: all(n.count <= 2 for n in w.nodes(w["a"].kind)),
    eval("lambda w: all(n.count <= 2 for n in w.nodes())"),
]


@pytest.mark.parametrize("constraint", PER_NODE + OTHERS)
def test_the_form_decides(constraint):
    assert is_per_node(constraint) == (constraint in PER_NODE)


def test_the_form_of_an_edited_file_does_not_count(tmp_path):
    file = tmp_path / "bounds.py"
    file.write_text("within = lambda w: any(n.count <= 2 for n in w.nodes())\n")
    within = runpy.run_path(str(file))["within"]
    file.write_text("within = lambda w: all(n.count <= 22 for n in w.nodes())\n")
    assert not is_per_node(within)
    assert is_per_node(runpy.run_path(str(file))["within"])


def test_a_file_that_no_longer_compiles_has_no_form(tmp_path):
    file = tmp_path / "bounds.py"
    source = "within = lambda w: all(n.count <= 2 for n in w.nodes())\n"
    file.write_text(source)
    within = runpy.run_path(str(file))["within"]
    file.write_text(f"{source}return\n")
    assert not is_per_node(within)


def pair():
    return World.of(Counter("a"), Counter("b"))


@pytest.mark.parametrize(("limit", "holds"), [(3, False), (4, True)])
def test_such_a_constraint_keeps_exactly_its_states(limit, holds):
    prop = always(pair)(lambda world: world["a"].count + world["b"].count <= limit)
    verdict = check(prop, by=state_sets(), within=with_docstring, beyond_bound=False)
    assert (verdict.holds, verdict.broken) == (holds, not holds)


class Old(Node):
    first: int = 0


class New(Old):
    second: int = 0
    third: int = 0


def test_a_property_may_read_a_field_that_only_an_upgrade_has():
    def scenario():
        return World.of(Old("a"), faults=Faults(crashes=1, upgrades=(("a", New),)))

    prop = always(scenario)(lambda world: all(node.third == 0 for node in world.nodes(New)))
    assert check(prop, by=state_sets()).holds
