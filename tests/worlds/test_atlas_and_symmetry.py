"""An `Atlas` picks nodes by the order of their names, so it cannot be combined with symmetry."""

import pytest

from happysim import Atlas, Faults, Node, ScenarioError, World, always, bfs, check, durable


class Replica(Node):
    term: int = durable(0)


def test_the_error_names_the_atlas_and_not_the_class():
    def pair():
        faults = Faults(crashes=1, rots=1, atlas=Atlas(1))
        return World.of(Replica("a"), Replica("b"), faults=faults, symmetric=("a", "b"))

    with pytest.raises(ScenarioError, match="remove symmetric= or atlas="):
        check(always(pair)(lambda world: True), by=bfs())
