"""The interface through which a search controls the programs of a world."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any, Protocol

from happysim.errors import DeterminismError, HappysimError
from happysim.model.choice import Choice
from happysim.model.program_runs import Decisions, Guide, GuidedRun, PickKind
from happysim.model.program_step import Observation, ProgramStep

# One outcome of a step of programs: the text of its picks; the frozen fields after it, or the
# exception; its records for the history; and the seconds until the next step, if one follows.
Branched = tuple[str, tuple[Any, ...] | Exception, Sequence[tuple[str, str, Any]], float | None]
# By the names of a program and of its state: each expression that was read, with its value as text.
ValuesRead = dict[tuple[str, str], dict[str, str]]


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

    @property
    def has_servers(self) -> bool:
        """True if the world has a real server."""

    @property
    def is_alone(self) -> bool:
        """True if there is one program, and no real server."""

    @property
    def changed_globals(self) -> set[str]:
        """The paths of the globals that programs have changed so far, such as `app.state.sold`."""

    def sampling(self, number: int) -> AbstractContextManager[None]:
        """Give large draws the values of sample `number`, which is at least 1."""

    def following(self, choosing: str) -> AbstractContextManager[None]:
        """Give a step the one outcome that `choosing`, the text of its picks, describes."""

    def narrowed(self) -> AbstractContextManager[set[PickKind]]:
        """Give each draw and clock read one value, let nothing overlap, and collect what that hit.

        The steps are incomplete, so they must be cached in tables of their own.
        """

    def drawing(
        self, below: Callable[[int], int], fault_rarity: int
    ) -> AbstractContextManager[object]:
        """Give a step one random outcome, which must not be cached. `below(n)` draws from 0 to n-1.

        If a fault is possible, it happens one time in `fault_rarity`.
        """

    def running(
        self, guide: Guide, sample: int, stabilizes: bool, shows_tasks: bool
    ) -> AbstractContextManager[GuidedRun]:
        """Start a run on live instances, whose states are not fingerprinted and end with it.

        Args:
            guide: Makes its choices.
            sample: As for `sampling`, or 0.
            stabilizes: Whether to look for objects that need stable hashes, which is slow.
            shows_tasks: Whether its states have the `tasks` that a property may read.
        """

    def repeating(self, decisions: Decisions) -> GuidedRun:
        """Start a run of the state search that repeats a run of `running`."""

    def learned(self) -> object:
        """Return what the steps so far add to the notes of a verdict, for another process."""

    def learn(self, learned: Any) -> None:
        """Add what the programs of another process have `learned`."""

    def confirming(self) -> AbstractContextManager[None]:
        """Record the steps of one run, and on exit repeat them on new instances.

        Raises `WrongMerge` or `DeterminismError` if these behave differently.
        """

    def reading(self) -> AbstractContextManager[ValuesRead]:
        """Collect the values that properties read of the programs."""

    def audit(self) -> None:
        """Continue a sample of the merged states by both paths. Raises `WrongMerge`."""

    def keep_apart(self, reasons: Mapping[str, str]) -> None:
        """Identify the states of the programs that are keys of `reasons` by their input history."""

    def why_unmerged(self) -> str:
        """Return the reason why equal states were not merged, or "" if there is none."""

    def close(self) -> None:
        """Discard the paused runs."""

    def step_of(self, choice: Choice, node: Any, moved: Any, message: Any) -> ProgramStep:
        """Describe `choice`, which is enabled.

        `node` and `moved` are the views of its node before and after it, if there are any.
        `message` is what it delivers to a program in a simulation.
        """

    def observing(self) -> AbstractContextManager[Observation]:
        """Start to repeat a run on new instances, to learn what each task and thread does."""
