"""A user-defined fault needs only `begin`."""

from __future__ import annotations

import pytest

from happysim import Fault, Node, ScenarioError, World, always, at, check, randomly, simulated


class PowerCut(Fault):
    def begin(self, simulation):
        simulation.crash("a")
        return lambda: simulation.restart("a")


@pytest.mark.parametrize(
    "plan", [at(1, PowerCut(), lasting=1), randomly(PowerCut(), every=1, lasting=1)]
)
def test_it_is_injected(plan):
    is_up = always(World.of(Node("a")))(lambda world: world["a"].is_up)
    assert check(is_up, by=simulated(until=20, faults=[plan])).broken


def test_a_class_that_is_not_a_fault_is_rejected():
    class Plain:
        begin = PowerCut.begin

    with pytest.raises(ScenarioError, match=r"derive Plain from happysim\.Fault"):
        at(1, Plain())
