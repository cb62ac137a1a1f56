"""The rows of the tables, each a few small integers, and `Numbering`, which interns values."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import product
from typing import Any, NamedTuple, Self

from happysim.content.freeze import Frozen
from happysim.model.choice import BUDGETS, Choice
from happysim.model.faults import DISK_BUDGETS
from happysim.model.network import Inbox
from happysim.model.raised import Raised
from happysim.model.script import Operation
from happysim.model.tcp.connections import Pair
from happysim.model.timer import Delays

# The pseudo-field that shows whether a node is up. No real field can have this name.
STATUS = "(status)"
# The pseudo-field that shows whether its disk is full.
DISK = "(disk)"
# The pseudo-fields for the damaged records of its disk, and for the disk's older images.
DAMAGE, SYNCED = "(damage)", "(synced)"
BACKUPS = "(backups)"

# The cost of a move is a code for the budgets that it uses. Checkpoints hold these numbers, so a
# new cost goes after all others. Below `FAIL`, it is an index in `Faults.budgets`, plus one.
FREE, DROP, DUPLICATE, CRASH, RESTART, PARTITION, HEAL = range(7)
# The crash of a node whose handler did not catch `DiskFull`. It uses no budget.
FAIL = 15
# The delivery of an ignored message. It uses no budget, and does not prevent quiescence.
IGNORED = FAIL + 1
# The first of the remaining costs. Those of programs lie below it (`joint_tables.py`).
_AFTER_PROGRAMS = 1 << 24
# The loss of a message whose receiver is down. It uses no budget, and nor do the costs above it.
LOST = 1 << 25
# Plus the number of a link, this is a loss that is possible only while that link is blocked.
LOST_ON_LINK = LOST + 1
NOWHERE = -1


def _with_base(name: str) -> tuple[str, ...]:
    """Return the budget `name`, after that of the crash or restart that it needs, if any."""
    return (DISK_BUDGETS[name], name) if name in DISK_BUDGETS else (name,)


def _budgets_by_cost() -> dict[int, tuple[str, ...]]:
    """Map each code that a step can have as its `cost` to the fault budgets that it uses."""
    first = [_with_base(name) for name in list(BUDGETS)[: FAIL - 1]]
    restore = _with_base("restores")
    restarts = [budgets for budgets in first if "restarts" in budgets]
    crashes = [budgets for budgets in first if "crashes" in budgets]
    # A crash inside a handler may be partial, and the handler may be that of a restart.
    parts = product([(), *restarts, restore], crashes, [(), ("partial_sends",)])
    combined = [(*one, *two, *three) for one, two, three in parts if one or three]
    remaining = [*combined, restore, ("resets",)]
    return dict(enumerate(first, 1)) | dict(enumerate(remaining, _AFTER_PROGRAMS))


PAID = _budgets_by_cost()
COST_OF = {budgets: cost for cost, budgets in PAID.items()}
# `partial_sends` is only paid together with others, and a cut or a mend is not a `Move`.
COSTS = {name: COST_OF[_with_base(name)] for name in BUDGETS if _with_base(name) in COST_OF}
RESET = COSTS["resets"]
CRASHES, RESTARTS = (
    frozenset(cost for cost, budgets in PAID.items() if base in budgets)
    for base in ("crashes", "restarts")
)


class Envelope(NamedTuple):
    """A message in flight between the processes with the indexes `source` and `target`.

    A causal network adds the sender's clock as `stamp`, and `tcp()` the number of the connection,
    unless that is the first.
    """

    source: int
    target: int
    message: Frozen
    operation: Operation | None
    text: str
    stamp: Any = None


class PairUpdate(tuple[int, ...]):
    """The numbers of messages to one process, with its new connections `pair` to process `peer`."""

    peer: int
    pair: Pair

    def __new__(cls, messages: Iterable[int], peer: int, pair: Pair) -> Self:
        made = super().__new__(cls, messages)
        made.peer = peer
        made.pair = pair
        return made

    def __getnewargs__(self) -> tuple[Any, ...]:
        return tuple(self), self.peer, self.pair

    def __eq__(self, other: object) -> bool:
        return type(other) is PairUpdate and self.__getnewargs__() == other.__getnewargs__()

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self.__getnewargs__())


class Move(NamedTuple):
    """One step of a process from a given local state and inbox, with every part as a number.

    `cell` stands for its next local state and inbox (-1 if the handler raised). `sends` has a
    (process, list of messages) for each other inbox. `record` is a list of events for the client
    history and `cost` the fault budget used (both 0 if there is none). `source` is the sender for a
    delivery, otherwise -1. `delays` has the timers that it sets, and `own` the messages that it
    sends to itself. The others are for reports.
    """

    cell: int
    sends: tuple[tuple[int, int], ...]
    record: int
    cost: int
    source: int
    choice: Choice
    raised: Raised | None = None
    delays: Delays = ()
    own: tuple[int, ...] = ()

    @property
    def is_ignored(self) -> bool:
        """True for a delivery that only consumes its message."""
        return self.cost == IGNORED


def is_ignored(move: Move | int) -> bool:
    """Return whether `move` is a delivery that only consumes an ignored message."""
    return isinstance(move, Move) and move.cost == IGNORED


class Effect(NamedTuple):
    """The result of one handler call, with every part as a number. It is independent of the inbox.

    `state` is the next local state (-1 if the handler raised), and `own` has the messages that the
    process sent to itself. `idle` is set if nothing changed and nothing was sent. The other fields
    are as in `Move`.
    """

    state: int
    own: tuple[int, ...]
    sends: tuple[tuple[int, int], ...]
    record: int
    cost: int
    choice: Choice
    raised: Raised | None
    idle: bool
    delays: Delays = ()


class Cell(NamedTuple):
    """A process's local state (a number) and its inbox."""

    state: int
    inbox: Inbox


class FaultState(NamedTuple):
    """The fault state: remaining budgets, number of nodes down, and the faults of the network.

    `cut` has the slots on one side of the partition, if there is one. `links` has the slots
    (sender, receiver) of each link that a `cut` step has cut.
    """

    budgets: tuple[float, ...]
    down: int = 0
    cut: frozenset[int] = frozenset()
    links: frozenset[tuple[int, int]] = frozenset()


class Numbering:
    """Interns values: gives each distinct value a number, in order of discovery."""

    __slots__ = ("_numbers", "values")

    def __init__(self, *first: Any) -> None:
        self.values: list[Any] = []
        self._numbers: dict[Any, int] = {}
        for value in first:
            self.number(value)

    def number(self, value: Any) -> int:
        """Return the number of `value`. Equal values have the same number."""
        # Use one lookup even for a new value, because these values are slow to hash.
        values, numbers = self.values, self._numbers
        known = numbers.setdefault(value, len(numbers))
        if known == len(values):
            values.append(value)
        elif known > len(values):
            # Ctrl-C interrupted an earlier call between `setdefault` and `append`.
            values += list(numbers)[len(values) :]
        return known

    def __len__(self) -> int:
        return len(self.values)
