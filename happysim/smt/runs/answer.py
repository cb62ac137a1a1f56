"""The result of one query, from the solver or from the explicit search."""

from __future__ import annotations

from dataclasses import dataclass

from happysim.search.schedule import Run


@dataclass
class Answer:
    """The result of searching for a run: the `run`, or why the result is `unknown`.

    If neither is set, it is proved that no such run exists. `shortest` means that the run is proved
    minimal. `faults` is a note on whether fewer faults could be enough, and `start` names the run's
    initial state.
    """

    run: Run | None = None
    unknown: str = ""
    shortest: bool = False
    note: str = ""
    faults: str = ""
    evaluations: int = 0
    start: str | None = None

    @property
    def is_proof(self) -> bool:
        """Whether it is proved that no run satisfies the query."""
        return self.run is None and not self.unknown


def steps_of(run: Run) -> int:
    """Return the number of steps in `run`."""
    return len(run.schedule)


def faults_of(run: Run) -> int:
    """Return the number of faults in `run`."""
    return sum(choice.is_fault for choice in run.schedule)
