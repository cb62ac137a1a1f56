"""A vacuous proof is a doubt in a suite of the user's own cases, as it is outside one."""

from __future__ import annotations

import pytest

from happysim import Node, World, action, always, check
from happysim.invariants import single_leader_per_term
from happysim.suites import Case, Suite


class Server(Node):
    elects: bool = False
    leads: bool = False
    term: int = 0

    @action(when=lambda self: self.term == 0)
    def campaign(self, host):
        self.term = 1
        self.leads = self.elects


def has_term(world):
    for node in world.nodes(Server):
        if node.leads:
            assert node.term > 0


CHECKS = [
    lambda scenario: always(scenario)(has_term),
    lambda scenario: single_leader_per_term(scenario, term="term", leads="leads"),
]


def checked(state, elects, allows=()):
    def make():
        return World.of(Server("a", elects), Server("b"), allows=allows)

    return check(Suite("servers", [Case("pair", make, {"safe": state})]))


@pytest.mark.parametrize("state", CHECKS)
def test_a_case_without_a_leader_proves_nothing(state):
    (doubt,) = checked(state, elects=False).doubts
    assert doubt.waiver == "vacuous:safe"
    assert checked(state, elects=False, allows=[doubt.waiver]).holds
    assert checked(state, elects=True).holds
