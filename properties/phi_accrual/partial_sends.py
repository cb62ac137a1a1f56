"""The invariants of phi accrual detectors, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.phi_accrual import simulation as phi_accrual_simulation
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow

watchers = slow(with_partial_sends(phi_accrual_simulation.random_faults, __name__, "watchers"))
watchers_suspect_crashed_nodes = phi_accrual_simulation.a_majority_suspects_only_crashed_nodes.over(
    watchers
)
