"""The interface through which a search controls the programs of a world."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import Any, Protocol

from happysim.errors import DeterminismError, HappysimError
from happysim.model.choice import Choice
from happysim.model.program_runs import Decisions, Guide, GuidedRun, PickKind
from happysim.model.program_step import Observation, ProgramStep

# One outcome of a step of programs: the text of its nondeterministic choices; the frozen fields
# after it, or the exception; its records for the history; and the seconds until the next step, if
# one follows.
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
    """The operations that a search performs on the programs (asyncio processes) of one world."""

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
        """Use sample `number`, from 1, for random draws that have too many outcomes to explore."""

    def following(self, choosing: str) -> AbstractContextManager[None]:
        """Restrict a step to the one outcome whose choices match the text `choosing`."""

    def narrowed(self) -> AbstractContextManager[set[PickKind]]:
        """Reduce branching: fix each random draw and clock read, and let no events overlap.

        The context yields the kinds of choice that were cut off. The steps lack outcomes, so they
        must be cached in separate tables.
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
        """Start one random run of the programs, which neither hashes nor keeps their states.

        Args:
            guide: The scheduler that makes the run's choices.
            sample: As for `sampling`, or 0.
            stabilizes: Whether to look for objects that need stable hashes, which is slow.
            shows_tasks: Whether its states have the `tasks` that a property may read.
        """

    def repeating(self, decisions: Decisions) -> GuidedRun:
        """Replay the `decisions` of a random run, this time with the hashed states of a search."""

    def learned(self) -> object:
        """Return the data for verdict notes gathered so far, for `learn` in another process."""

    def learn(self, learned: Any) -> None:
        """Merge the result of `learned` in another process into the data for verdict notes."""

    def confirming(self) -> AbstractContextManager[None]:
        """Record the steps of one run, and on exit repeat them on new instances.

        Raises `WrongMerge` or `DeterminismError` if these behave differently.
        """

    def reading(self) -> AbstractContextManager[ValuesRead]:
        """Collect the values that properties read of the programs."""

    def audit(self) -> None:
        """Test state hashing: reach some merged states by both paths, and compare what follows.

        Raises `WrongMerge` if the two instances behave differently.
        """

    def keep_apart(self, reasons: Mapping[str, str]) -> None:
        """Stop merging the states of the programs named in `reasons`, which says why for each.

        Their states are then identified by the history of their inputs, and not by a hash.
        """

    def why_unmerged(self) -> str:
        """Return the reason why equal states were not merged, or "" if there is none."""

    def close(self) -> None:
        """Discard the suspended program instances."""

    def step_of(self, choice: Choice, node: Any, moved: Any, message: Any) -> ProgramStep:
        """Return the `ProgramStep` that describes the enabled `choice`.

        `node` and `moved` are the views of its node before and after it, if there are any.
        `message` is what it delivers to a program in a simulation.
        """

    def observing(self) -> AbstractContextManager[Observation]:
        """Start a replay on new instances that records the activity of tasks and threads."""
