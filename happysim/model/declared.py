"""Declared: what a scenario's network, fault budgets and timing allow in virtual time.

A search counts the budgets in its states. A simulation has its own amounts of faults, so it asks
here which kinds there may be. `sim/declared_faults.py` applies the answers to fault plans.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from fractions import Fraction
from math import inf

from happysim.model.bounded_link import bounded_link
from happysim.model.faults import Faults
from happysim.model.latency import NS_PER_S
from happysim.model.link import Link
from happysim.model.network import Delivery
from happysim.model.tcp.resending import with_resending
from happysim.model.timer import name_among
from happysim.model.timing import Timing

# The least and the most nanoseconds, which may be infinite.
Window = tuple[int, float]
_PAUSE_MAX = 3600
# A delay without a maximum is drawn up to this many times its usual length.
_UNBOUNDED = 4


@dataclass(frozen=True)
class Declared:
    """The fault budgets, the delivery model and the timing that the user gave.

    `programs` are the names of the programs that obey the timing. It `is_implied` if it only
    repeats their own `latency`.
    """

    faults: Faults
    network: Delivery
    timing: Timing | None = None
    programs: tuple[str, ...] = ()
    is_implied: bool = False

    @property
    def is_ordered(self) -> bool:
        """Whether each link is FIFO."""
        return self.network.kind == "ordered"

    @property
    def loses(self) -> bool:
        """Whether a message may be lost on every link."""
        return bool(self.faults.drops) and not self.faults.droppable

    @property
    def must_arrive(self) -> bool:
        """Whether only a fault can lose a message, also in a check of safety."""
        return self.is_ordered or not (self.timing is None or self.timing.loses)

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

        That is so on an ordered link without `drops`, where a loss would leave a gap in the stream,
        and on the connections between programs. Their datagrams wait only if they `must_arrive`.
        """
        if source in self.programs and target in self.programs:
            return True
        return self.is_ordered and not (self.faults.drops and self.faults.may_drop(source, target))

    def restricted(self, link: Link) -> Link:
        """Return `link` without the loss and the duplication that are not declared."""
        return link.with_(
            loss=link.loss if self.loses else 0.0,
            corrupt=link.corrupt if self.loses else 0.0,
            duplicate=link.duplicate if self.duplicates else 0.0,
        )

    def latency_ns(self, source: str, target: str) -> Window:
        """Return how long a message from `source` to `target` may take, if it arrives."""
        return (0, inf) if self.timing is None else _in_ns(*self.timing.latency_of(source, target))

    def timer_name(self, timer: str) -> str:
        """Return the name by which the timing knows `timer`. Its delay may be cached by that."""
        return name_among(timer, () if self.timing is None else self.timing.timers)

    def delay_ns(self, timer: str, low: float | Fraction, high: float | Fraction) -> Window:
        """Return how long `timer` runs on its node's clock, if it is set to `low` to `high` s."""
        if self.timing is not None and self.timing.overrides(timer):
            return _in_ns(*self.timing.timer(timer, (low, high)))
        return _in_ns(low, high)

    def drawn_delay_ns(self, timer: str, low: int, high: int) -> tuple[int, int]:
        """Return the range from which a simulation draws `timer`, if it is set to these ns."""
        if self.timing is None or not self.timing.overrides(timer):
            return low, high
        least, most = self.delay_ns(timer, 0, 0)
        return least, _UNBOUNDED * max(least, high) if most == inf else int(most)

    def resending(self, link: Link) -> Link:
        """Return `link` as the network uses it: on `tcp()`, with delays in place of its losses."""
        return with_resending(link) if self.network.has_connections else link

    def bounded(self, link: Link, source: str, target: str) -> Link:
        """Return `link` within the latency and the losses that the timing allows on this route."""
        link = self.resending(link)
        if self.timing is None:
            return link
        may_drop = self.faults.drops and self.faults.may_drop(source, target)
        if not may_drop and self.must_arrive:
            link = link.with_(loss=0.0, corrupt=0.0)
        return bounded_link(link, *self.latency_ns(source, target))

    def may_pause(self, node: str) -> bool:
        """Return whether the budget `pauses` covers `node`."""
        faults = self.faults
        return bool(faults.pauses) and (not faults.crashable or node in faults.crashable)

    @property
    def pause_max_ns(self) -> int:
        """The longest pause of a node."""
        return round((self.faults.pause_max or _PAUSE_MAX) * NS_PER_S)


def is_of_stream(message: object) -> bool:
    """Return whether `message` is a part of a connection that nothing resends, so is never lost."""
    return getattr(message, "happysim_is_of_stream", False)


def is_datagram(message: object) -> bool:
    """Return whether `message` is a datagram of a program, which no connection sends again."""
    return getattr(message, "happysim_is_datagram", False)


def withdrawn_by(message: object) -> Callable[[object], bool] | None:
    """Return a test for the unsent messages whose place `message` takes, or None if it has none."""
    return getattr(message, "happysim_withdraws", None)


def _in_ns(low: float | Fraction, high: float | Fraction | None) -> Window:
    return round(low * NS_PER_S), inf if high is None else round(high * NS_PER_S)
