"""A handler that is rerun for a debugger runs once inside it, with the choices of its step."""

from __future__ import annotations

from contextlib import contextmanager

import pytest

from happysim import Node, World, action
from happysim.step.local_step import Event
from happysim.step.rerun_handler import repeat_handler


class Gambler(Node):
    total: int = 0

    @action
    def roll(self, host):
        first = host.choose((1, 2))
        self.total = 10 * first + host.choose((3, 4))
        print(self.total)  # noqa: T201


@pytest.mark.parametrize(
    ("choosing", "seen"), [("1, 3", ["13\n"]), ("1, 4", ["14\n"]), ("2, 3", ["23\n"]), ("5, 5", [])]
)
def test_only_the_call_with_the_given_choices_is_observed(choosing, seen, capsys):
    world, outputs = World.of(Gambler("n")), []

    @contextmanager
    def observed():
        capsys.readouterr()
        yield
        outputs.append(capsys.readouterr().out)

    state = world.tables.states[0].values[world.state_number(0)]
    repeat_handler(world.tables.processes[0], state, Event("act", "roll"), choosing, observed)
    assert outputs == seen
