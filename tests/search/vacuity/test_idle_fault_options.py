"""An option of `Faults` is a doubt if the fault that it shapes has no budget."""

import pickle

import pytest

from happysim import Faults, Node, World, action, always, bfs, check, simulated


class Lamp(Node):
    is_on: bool = False

    @action(when=lambda self: not self.is_on)
    def switch(self, host):
        self.is_on = True


def verdict_on(make_faults, allows=(), by=None):
    def lamps():
        return World.of(Lamp("a"), Lamp("b"), faults=make_faults(), allows=allows)

    return check(always(lamps)(lambda world: world["a"].is_on in (False, True)), by=by or bfs())


IDLE = {
    "crashable": lambda: Faults(crashable=("a",)),
    "droppable": lambda: Faults(droppable=("a", "b")),
    "splits": lambda: Faults(splits=(("a",),)),
    "restarts": lambda: Faults(restarts=1),
    "heals": lambda: Faults(heals=1),
}


@pytest.mark.parametrize("option", IDLE)
def test_an_option_without_its_budget_is_a_doubt(option):
    (doubt,) = verdict_on(IDLE[option]).doubts
    assert f"Faults({option}=...) has no effect" in doubt
    assert verdict_on(IDLE[option], [f"unused:{option}"]).holds


def test_a_simulation_has_that_doubt_too():
    assert verdict_on(IDLE["crashable"], by=simulated(runs=1)).doubts


@pytest.mark.parametrize("crashes", [0, 1])
def test_a_budget_that_is_named_may_be_zero(crashes):
    assert verdict_on(lambda: Faults(crashes=crashes, unsynced_loss=True)).holds


def test_the_call_of_faults_need_not_be_in_the_source_of_the_scenario():
    make = Faults
    world = World.of(Lamp("a"), faults=make(unsynced_loss=True))
    (doubt,) = check(always(world)(lambda world: world["a"].is_on in (False, True))).doubts
    assert doubt.waiver == "unused:unsynced_loss"


def test_the_arguments_that_were_passed_are_no_part_of_the_value():
    assert pickle.dumps(Faults(crashes=0)) == pickle.dumps(Faults())
