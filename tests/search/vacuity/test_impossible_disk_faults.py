"""A declared disk fault that a complete search never finds possible is a doubt."""

import pytest

from happysim import Faults, Node, World, action, always, bfs, durable, explore
from happysim.spec import gate


class Bank(Node):
    accounts: dict[str, int] = durable({"a": 1, "b": 0})

    @action(when=lambda self: self.accounts["a"] > 0)
    def move(self, host):
        self.accounts = {"a": 0, "b": 1}
        host.sync()


def bank(budget, allows=()):
    return World.of(Bank("s"), faults=Faults(crashes=1, **{budget: 1}), allows=list(allows))


def keeps_money(world):
    return sum(world["s"].accounts.values()) == 1


@pytest.mark.parametrize("by", [None, bfs()])
@pytest.mark.parametrize(
    ("budget", "allows", "passes"),
    [
        ("tears", (), False),
        ("tears", ("unused:tears",), True),
        ("misdirects", (), False),
        ("wipes", (), True),
        ("lies", (), True),
    ],
)
def test_a_disk_fault_must_be_possible(budget, allows, passes, by):
    prop = always(bank, budget=budget, allows=allows)(keeps_money)
    report = explore(prop.scenario, prop, by=by)
    assert gate.passes(report, prop) == passes
