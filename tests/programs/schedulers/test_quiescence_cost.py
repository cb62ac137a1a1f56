"""A world whose programs have an enabled event is not quiescent, whatever that event would do."""

import random

from happysim import World, program
from happysim.step import process


def draw():
    return [random.choice("ab") for _ in range(3)]


def test_no_outcome_is_computed_to_see_that_programs_can_go_on(monkeypatch):
    steps = []
    step_programs = process.step_programs

    def counted(*arguments):
        steps.append(arguments)
        return step_programs(*arguments)

    monkeypatch.setattr(process, "step_programs", counted)
    world = World.of(program("p", draw), program("q", draw))
    while True:
        steps.clear()
        is_quiescent = world.is_quiescent
        assert not steps
        choices = world.choices()
        assert is_quiescent == (not choices)
        if is_quiescent:
            break
        world = world.step(choices[0])
