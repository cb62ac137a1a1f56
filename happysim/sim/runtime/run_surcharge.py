"""What a simulated run of a search costs beyond the price of its steps; see `surcharges.py`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from happysim.sim.runtime.node import LiveNode
from happysim.spec.budget import SECOND
from happysim.spec.property import Property
from happysim.worlds.tables.surcharges import ORDINARY_EVALUATIONS, size_of
from happysim.worlds.tables.tables import Tables

# The steps between two measurements of the nodes, each of which costs as much as a few steps.
_STEPS_PER_MEASUREMENT = 128
# An evaluation of a property on live nodes, which need not be thawed.
_EVALUATION = 8
# A run ends after this surcharge, because no budget is read during it.
_SURCHARGE_MAX = SECOND // 2


class RunSurcharge:
    """The `total` surcharge on a run of the live `nodes` of `tables`, for its properties."""

    def __init__(self, tables: Tables, nodes: Sequence[LiveNode]) -> None:
        self.total = 0
        self._tables = tables
        self._nodes = [live for live in nodes if live.slot not in tables.costly_slots]
        self._steps = 0
        self._evaluations = 0
        self._of_state = 0

    @property
    def is_too_high(self) -> bool:
        """Whether the run should end."""
        return self.total > _SURCHARGE_MAX

    def is_due(self, steps: int) -> bool:
        """Return whether to `measure` the run, which has taken so many `steps`."""
        return steps >= self._steps + _STEPS_PER_MEASUREMENT

    def measure(self, steps: int, evaluations: Mapping[Property, int]) -> None:
        """Charge the part of the run's `steps` and `evaluations` that is new."""
        if self.is_due(steps):
            sizes = (size_of(live.fields()) for live in self._nodes if not live.raised)
            self._of_state = sum(map(self._tables.surcharges.of_size, sizes))
        new_steps = steps - self._steps
        new_evaluations = sum(evaluations.values()) - self._evaluations
        self._steps = steps
        self._evaluations += new_evaluations
        self.total += _EVALUATION * max(0, new_evaluations - ORDINARY_EVALUATIONS * new_steps)
        self.total += self._of_state * min(new_steps, new_evaluations)
