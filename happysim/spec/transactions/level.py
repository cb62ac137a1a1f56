"""Isolation levels, each defined by the dependency cycles that it forbids.

**Source**: Adya, Liskov and O'Neil, "Generalized Isolation Level Definitions", 2000. For snapshot
isolation Cerone and Gotsman, "Analysing Snapshot Isolation", 2016: it rules out each cycle in which
no two anti-dependencies follow each other. A strict or strong level also respects real-time order,
or the order of each client: Daudjee and Salem, "Lazy Database Replication with Snapshot Isolation",
2006.
"""

from __future__ import annotations

import enum
from dataclasses import dataclass

from happysim.worlds.client_history.events import HistoryError


class Rules(enum.IntEnum):
    """The edges that may not form a cycle. Each member forbids more than the one before it."""

    WRITES = 0  # ww
    COMMITTED = 1  # ww and wr
    SNAPSHOT = 2  # ww, wr and rw, unless two rw edges are consecutive
    SERIAL = 3  # all


class Order(enum.IntEnum):
    """The order in time that also counts as a dependency: none, per client, or real time."""

    NONE = 0
    CLIENT = 1  # among the transactions of one client
    REAL = 2  # among transactions that did not overlap


@dataclass(frozen=True, slots=True)
class Level:
    """An isolation level, defined by the dependency edges that may not form a cycle."""

    name: str
    rules: Rules
    order: Order = Order.NONE

    def __gt__(self, other: Level) -> bool:
        """Return whether this is a different level that implies `other`."""
        return self is not other and self.rules >= other.rules and self.order >= other.order

    @property
    def weaker(self) -> tuple[Level, ...]:
        """The levels that this one implies, the weakest first."""
        return tuple(
            each
            for each in (_WRITES, *LEVELS)
            if self > each and not each > self and each.order in (Order.NONE, self.order)
        )


_WRITES = Level("read uncommitted", Rules.WRITES)
# The levels that a verdict lists as holding.
LEVELS = (
    Level("read committed", Rules.COMMITTED),
    Level("snapshot isolation", Rules.SNAPSHOT),
    Level("serializable", Rules.SERIAL),
    Level("strong session snapshot isolation", Rules.SNAPSHOT, Order.CLIENT),
    Level("strong session serializable", Rules.SERIAL, Order.CLIENT),
    Level("strong snapshot isolation", Rules.SNAPSHOT, Order.REAL),
    Level("strict serializable", Rules.SERIAL, Order.REAL),
)
_OTHERS = (
    _WRITES,
    # Adya's PL-2.99 differs from serializability only for predicates, which histories lack.
    Level("repeatable read", Rules.SERIAL),
    Level("strong session read uncommitted", Rules.WRITES, Order.CLIENT),
    Level("strong session read committed", Rules.COMMITTED, Order.CLIENT),
    Level("strong read uncommitted", Rules.WRITES, Order.REAL),
    Level("strong read committed", Rules.COMMITTED, Order.REAL),
)
_BY_NAME = {each.name: each for each in (*LEVELS, *_OTHERS)}
_ALIASES = {
    "snapshot": "snapshot isolation",
    "strict": "strict serializable",
    "strong serializable": "strict serializable",
    "linearizable": "strict serializable",
    "conflict serializable": "serializable",
    "pl 1": "read uncommitted",
    "pl 2": "read committed",
    "pl 2.99": "repeatable read",
    "pl si": "snapshot isolation",
    "pl 3": "serializable",
    "pl ss": "strict serializable",
    "strong session pl 1": "strong session read uncommitted",
    "strong session pl 2": "strong session read committed",
    "strong pl 1": "strong read uncommitted",
    "strong pl 2": "strong read committed",
    "pl cs": "cursor stability",
    "pl 2l": "monotonic view",
    "pl msr": "monotonic snapshot read",
    "pl 2+": "consistent view",
    "pl fcv": "forward consistent view",
    "pl 3u": "update serializable",
}
# Elle's other levels, which have no check here. All imply read committed, and each is implied by
# the level given for it.
_IMPLIED_BY = {
    "cursor stability": "snapshot isolation",
    "monotonic view": "snapshot isolation",
    "monotonic atomic view": "snapshot isolation",
    "monotonic snapshot read": "snapshot isolation",
    "consistent view": "snapshot isolation",
    "forward consistent view": "snapshot isolation",
    "read atomic": "snapshot isolation",
    "rola": "snapshot isolation",
    "causal cerone": "snapshot isolation",
    "prefix": "snapshot isolation",
    "parallel snapshot isolation": "snapshot isolation",
    "update serializable": "serializable",
    "view serializable": "serializable",
    "1sr": "serializable",
    "session serializable": "strict serializable",
}


def bounds_of(name: str) -> tuple[str, Level, Level]:
    """Return the full name of a level, a checkable level that it implies, and one that implies it.

    Both are the level itself if it can be checked. Raises `HistoryError` for an unknown name.
    """
    plain = str(name).strip(" :").lower().replace("-", " ").replace("_", " ")
    plain = plain.replace("serializability", "serializable")
    plain = _ALIASES.get(plain, plain)
    if plain in _BY_NAME:
        return plain, _BY_NAME[plain], _BY_NAME[plain]
    if plain in _IMPLIED_BY:
        return plain, _BY_NAME["read committed"], _BY_NAME[_IMPLIED_BY[plain]]
    raise HistoryError(f"{name!r} is not an isolation level; use one of {', '.join(_BY_NAME)}")


def level_of(name: str) -> Level:
    """Return the level called `name`. Raises `HistoryError` unless it can always be decided."""
    plain, weaker, stronger = bounds_of(name)
    if weaker is not stronger:
        raise HistoryError(
            f"{plain} cannot be checked exactly; use {weaker.name} or {stronger.name}"
        )
    return weaker
