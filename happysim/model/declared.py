"""Declared: what a scenario's network and fault budgets allow in a simulation.

A search counts the budgets in its states. A simulation has its own amounts of faults, so it asks
here which kinds there may be. `sim/declared_faults.py` applies the answers to fault plans.
"""

from __future__ import annotations

from dataclasses import dataclass

from happysim.model.choice import Faults
from happysim.model.link import Link
from happysim.model.network import Delivery


@dataclass(frozen=True)
class Declared:
    """The fault budgets and the delivery model that the user gave."""

    faults: Faults
    network: Delivery

    @property
    def is_ordered(self) -> bool:
        """Whether each link is FIFO."""
        return self.network.kind == "ordered"

    @property
    def loses(self) -> bool:
        """Whether a message may be lost on every link."""
        return bool(self.faults.drops) and not self.faults.droppable

    @property
    def duplicates(self) -> bool:
        """Whether a message may arrive twice."""
        return bool(self.faults.duplicates) or self.network.kind == "duplicating"

    @property
    def cuts_one_way(self) -> bool:
        """Whether any set of links may fail, and not only all those between two sides."""
        faults = self.faults
        return bool(faults.cuts or (faults.partitions and self.loses and not faults.splits))

    def is_reliable(self, source: str, target: str) -> bool:
        """Return whether the messages from `source` to `target` wait while their link is cut.

        That is so on an ordered link without `drops`, where a loss would leave a gap in the stream.
        """
        return self.is_ordered and not (self.faults.drops and self.faults.may_drop(source, target))

    def restricted(self, link: Link) -> Link:
        """Return `link` without the loss and the duplication that are not declared."""
        return link.with_(
            loss=link.loss * self.loses,
            corrupt=link.corrupt * self.loses,
            duplicate=link.duplicate * self.duplicates,
        )
