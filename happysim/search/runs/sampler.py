"""Incomplete searches that take turns with an exhaustive one: their interface and their turns."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple, Protocol

from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Verdict

# The most states that an exhaustive search visits before guided and random runs get their turns.
HEAD_START = 1 << 15


class Sampler(Protocol):
    """An endless, deterministic series of random runs, which the portfolio advances in turns.

    Each kind has its own unit of work. It must be computed from the runs alone, not from a clock or
    from what the tables have cached, because results must not depend on the machine or the kernel.
    """

    @property
    def found(self) -> Mapping[Property, Verdict]:
        """The verdicts on the properties that a run has violated or reached."""

    @property
    def runs(self) -> int:
        """The number of runs so far."""

    @property
    def budget_work(self) -> int:
        """What the default budget counts for them; see `search/runs/work.py`."""

    @property
    def notes(self) -> tuple[str, ...]:
        """Remarks for the verdicts that stay `Unknown`."""

    @property
    def summary(self) -> str:
        """The runs so far in a few words, such as "12 random runs"."""

    @property
    def outlook(self) -> str:
        """A phrase for the verdict on whether the runs still found new states; may be empty."""

    def advance(self, work: int) -> Iterator[None]:
        """Make runs until all so far have cost at least `work`, and yield after each.

        The caller may stop iterating at any time. A later call continues the same series.
        """


class ReportingSampler(Sampler, Protocol):
    """A `Sampler` beside a kernel's search, whose report includes its counts."""

    @property
    def handlers(self) -> Mapping[str, bool]:
        """Whether each handler has run, as in `Report.handlers`.

        It covers only runs that do not share the search's step cache, which shows the others.
        """

    def report(self) -> Report:
        """Return a report with the counts of the runs, and without verdicts."""


class Turn(NamedTuple):
    """A turn of a sampler.

    It is due once the exhaustive search has expanded more than `expanded` states. It lasts until
    all runs of the sampler have cost `work`.
    """

    expanded: int
    work: int


def marks(first: int, growth: float = 1.5) -> Iterator[int]:
    """Yield numbers of states without end: `first`, and then each `growth` times the last."""
    mark = first
    while True:
        yield mark
        mark = math.ceil(mark * growth)


class Searcher:
    """An entry in a list of ways to search: a `Sampler` with its share of the work.

    Args:
        start: Creates the sampler. It is called at the first turn, which small searches never give.
        turns: The turns, in order. There may be infinitely many.

    Attributes:
        turn: The next turn, or None if none is left.
        sampler: The sampler, or None before its first turn.
    """

    def __init__(self, start: Callable[[], Sampler], turns: Iterable[Turn]) -> None:
        self._start, self._turns = start, iter(turns)
        self.turn = next(self._turns, None)
        self.sampler: Sampler | None = None

    def started(self) -> Sampler:
        """Return the sampler, and create it if this is its first turn."""
        if self.sampler is None:
            self.sampler = self._start()
        return self.sampler

    def end_turn(self) -> None:
        """Set `turn` to the one after it."""
        self.turn = next(self._turns, None)


def samplers_of(searchers: Iterable[Searcher]) -> list[Sampler]:
    """Return the samplers of those `searchers` that have had a turn."""
    return [each.sampler for each in searchers if each.sampler is not None]
