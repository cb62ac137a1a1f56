"""The interface through which a search controls the programs of a world."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager
from typing import Protocol

from happysim.errors import DeterminismError, HappysimError


class RunsDiffer(DeterminismError):
    """Two equal runs of a program behaved differently, so no schedule reproduces this error."""


class WrongMerge(HappysimError):
    """Two states of a program had the same fingerprint, and then behaved differently.

    Its arguments are the name of the program and what differed. A search catches it and restarts.
    """

    def __str__(self) -> str:
        return (
            f"two states of program {self.args[0]} looked the same and then differed: "
            f"{self.args[1]}; check() and explore() keep such states apart"
        )


class ProgramControl(Protocol):
    """All programs of one world."""

    def sampling(self, number: int) -> AbstractContextManager[None]:
        """Give large draws the values of sample `number`, which is at least 1."""

    def following(self, choosing: str) -> AbstractContextManager[None]:
        """Give a step the one outcome that `choosing`, the text of its picks, describes."""

    def confirming(self) -> AbstractContextManager[None]:
        """Record the steps of one run, and on exit repeat them on new instances.

        Raises `WrongMerge` or `DeterminismError` if these behave differently.
        """

    def audit(self) -> None:
        """Continue a sample of the merged states by both paths. Raises `WrongMerge`."""

    def keep_apart(self, reasons: Mapping[str, str]) -> None:
        """Identify the states of the programs that are keys of `reasons` by their input history."""

    def why_unmerged(self) -> str:
        """Return what has kept equal states apart, or "" if nothing has."""

    def close(self) -> None:
        """Discard the paused runs."""
