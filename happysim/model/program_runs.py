"""The interface between a random run of programs and the scheduler that guides it."""

from __future__ import annotations

import enum
from collections.abc import Hashable, Iterable, Sequence
from contextlib import AbstractContextManager
from typing import NamedTuple, Protocol


class OfferKind(enum.Enum):
    """The kind of an event that may happen next."""

    # A thread goes on, a packet arrives, or an event loop takes a turn.
    EVENT = enum.auto()
    # A sleep or a timeout ends.
    TIMER = enum.auto()
    FAULT = enum.auto()
    # A restart, or the end of a partition or of a pause.
    REPAIR = enum.auto()


class Offer(NamedTuple):
    """An enabled event of a program, which the scheduler of a random run may choose next.

    Attributes:
        kind: See `OfferKind`.
        key: Identifies it for as long as it is pending.
        program: The program that is held back if it does not happen.
        strand: The thread, task or connection that waits for it. For a fault, its type.
        site: The line of code that waits for it, or the shape of its message. It is the same in
            every run and process.
        sender: For the arrival or the loss of a packet, the program that has sent it.
        receiver: The program that this packet is for.
        side: For a partition, the programs on one side.
    """

    kind: OfferKind
    key: Hashable
    program: str
    strand: Hashable
    site: Hashable = None
    sender: str = ""
    receiver: str = ""
    side: tuple[str, ...] = ()


class PickKind(enum.Enum):
    """The kind of a nondeterministic choice that is made inside one step of a program."""

    # Whether other events may come before the program is idle again: no or yes.
    OVERLAP = enum.auto()
    # Whether a thread is preempted before a line: no or yes.
    PREEMPTION = enum.auto()
    # Whether a fault of the disk happens: no or yes.
    FAULT = enum.auto()
    # The time that a clock shows, from the earliest to the latest.
    CLOCK = enum.auto()
    # The value of a random draw, from the least to the greatest.
    VALUE = enum.auto()
    OTHER = enum.auto()


class Guide(Protocol):
    """The scheduler of one random run of programs, which resolves all nondeterminism."""

    def event(self, offers: Sequence[Offer]) -> int:
        """Return the index of the offer that happens next."""

    def pick(self, kind: PickKind, count: int, site: Hashable) -> int:
        """Return the outcome, from 0 to `count - 1`, of a nondeterministic choice inside a step.

        If the choice is whether to preempt a thread, `site` identifies its line of code.
        """


class Decisions(NamedTuple):
    """The recorded choices of a random run of programs, independent of state hashes."""

    sample: int
    events: list[Hashable]
    # By the index of the program that made them.
    picks: dict[int, list[int]]


class GuidedRun(Protocol):
    """One run of a world's programs, driven by a `Guide` or by recorded `Decisions`."""

    @property
    def decisions(self) -> Decisions:
        """The choices that were made so far, or that are still to be repeated."""

    @property
    def is_over(self) -> bool:
        """True if a replay has no recorded decision left, or cannot follow the next one."""

    @property
    def shared_lines(self) -> Iterable[Hashable]:
        """The sites of the lines so far that have touched a variable which threads share."""

    def stepping(self) -> AbstractContextManager[object]:
        """Restrict the next step to the one outcome that this run takes. Do not cache that step."""
