"""Resetting a dead field does not take a state out of the bound that the search has chosen."""

from __future__ import annotations

from happysim import Host, Node, World, action, always, check
from happysim.proofs import bounded_proof_of, state_sets
from tests.oracles.state_sets_modes import FREE, limited


class Stepper(Node):
    phase: str = "a"
    # No state has this default, because `on_start` replaces it.
    wait: int = 5

    def on_start(self, host: Host) -> None:
        self.wait = 0

    @action
    def step(self, host: Host) -> None:
        if self.phase == "a":
            self.phase = "b"
            self.wait = 1
        elif self.phase == "b" and self.wait:
            self.phase = "c"


def test_a_violation_inside_the_bound_is_found() -> None:
    def alone() -> World:
        return World.of(Stepper("node"))

    prop = always(alone)(lambda world: world["node"].phase != "c")
    with limited(FREE) as record:
        assert check(prop, by=state_sets()).broken
    for work in record.work_at_bounds:
        with limited(FREE, work):
            assert bounded_proof_of(check(prop, by=state_sets())) is None
