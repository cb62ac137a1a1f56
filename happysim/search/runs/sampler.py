"""The interface of an incomplete search that takes turns with the portfolio's exhaustive one."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Protocol

from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.verdict import Verdict

# The number of states that an exhaustive search expands before any sampler gets a turn.
HEAD_START = 1 << 15


class Sampler(Protocol):
    """An endless, deterministic series of random runs, which the portfolio advances in turns.

    One unit of work is about what an exhaustive search spends on one state. It must be computed
    from the runs alone, not from a clock or from what the tables have cached, because results must
    not depend on the machine or the kernel.
    """

    @property
    def found(self) -> Mapping[Property, Verdict]:
        """The verdicts on the properties that a run has violated or reached."""

    @property
    def runs(self) -> int:
        """The number of runs so far."""

    @property
    def notes(self) -> tuple[str, ...]:
        """Remarks for the verdicts that stay `Unknown`."""

    @property
    def summary(self) -> str:
        """The runs so far in a few words, such as "12 random runs"."""

    @property
    def outlook(self) -> str:
        """A phrase for the verdict on whether the runs still found new states; may be empty."""

    @property
    def handlers(self) -> Mapping[str, bool]:
        """Whether each handler has run, as in `Report.handlers`.

        It covers only runs that do not share the search's step cache, which shows the others.
        """

    def advance(self, work: int) -> Iterator[None]:
        """Make runs until all so far have cost at least `work`, and yield after each.

        One unit is about what an exhaustive search spends on one state. The caller may stop
        iterating at any time. A later call continues the same series.
        """

    def report(self) -> Report:
        """Return a report with the counts of the runs, and without verdicts."""
