"""The interface through which a search controls the programs of a world."""

from __future__ import annotations

import enum
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any, Protocol

from happysim.errors import DeterminismError, HappysimError, SearchRestart
from happysim.model.choice import Choice
from happysim.model.faults import Faults
from happysim.model.note import Note, approximation, doubt
from happysim.model.program_runs import Decisions, Guide, GuidedRun, PickKind
from happysim.model.program_step import Observation, ProgramStep

# One outcome of a step of programs: the text of its nondeterministic choices; the frozen fields
# after it, or the exception; its records for the history; and the seconds until the next step, if
# one follows.
Branched = tuple[str, tuple[Any, ...] | Exception, Sequence[tuple[str, str, Any]], float | None]
# By the names of a program and of its state: each expression that was read, with its value as text.
ValuesRead = dict[tuple[str, str], dict[str, str]]
# A violation with this note may come from the old time alone, so it becomes an error.
STALE_CLOCK = doubt(
    approximation(
        "a property called code that reads a program's clock, which stands still while the program "
        "waits; read a flag that the program sets for as long as it acts on the time",
        "a property read an old time",
    ),
    waiver="old-times",
    place="program",
)


class RunsDiffer(DeterminismError):
    """A program behaved differently in two runs with the same inputs and schedule.

    No schedule reproduces this error.
    """


class NeedsHashes(SearchRestart):
    """A run that was followed without fingerprints must be followed again with them."""


class WrongMerge(HappysimError):
    """Two states of a program had the same fingerprint, and then behaved differently.

    Its arguments are the name of the program and what differed. A search catches it and restarts.
    """

    def __str__(self) -> str:
        return (
            f"two states of program {self.args[0]} looked the same and then differed: "
            f"{self.args[1]}; check() and explore() keep such states apart"
        )


@dataclass
class ProgramEffort:
    """The `steps` of programs that a search has computed, with sums over the states after them.

    Unlike the replays that led to those steps, these counts depend on no kernel or worker, and
    not on the version of Python.
    """

    steps: int = 0
    threads: int = 0
    # In the unit of `programs/states/state_size.py`.
    state_size: int = 0


class SimulatedCost(enum.Enum):
    """What the programs of a simulation do that takes time, beside the steps of their nodes."""

    # A program runs for a timer, a packet or a thread. A step of its node may have many.
    EVENT = "event"
    START = "start"
    FILE_CHANGE = "file change"


class ProgramControl(Protocol):
    """The operations that a search performs on the programs (asyncio processes) of one world."""

    # Whether each step records its random draws by their sites, as in a simulation.
    draws_by_site: bool
    # By `quiescent` property: why it is undecided, if it was false while daemons were still active.
    unsettled: dict[Any, str]

    @property
    def has_servers(self) -> bool:
        """True if the programs talk to a real server process, such as a database."""

    @property
    def own_faults(self) -> Faults:
        """The faults that the programs inject themselves, which their tables may not have."""

    @property
    def has_folders(self) -> bool:
        """True if a program has files that survive a crash."""

    @property
    def has_preemptions(self) -> bool:
        """True if a program's threads may be preempted between two lines."""

    @property
    def stops_daemons(self) -> bool:
        """True if a run may stop while a daemon, other than a real server, could go on."""

    @property
    def is_alone(self) -> bool:
        """True if there is one program, and no real server process such as a database."""

    @property
    def effort(self) -> ProgramEffort:
        """The totals of all programs so far."""

    @property
    def simulated_costs(self) -> Counter[SimulatedCost]:
        """The totals of all programs in all simulations so far."""

    @property
    def injected_faults(self) -> set[str]:
        """The names of the fault budgets that the steps of programs have used so far."""

    @property
    def changed_globals(self) -> set[str]:
        """The paths of the globals that programs have changed so far, such as `app.state.sold`."""

    def sampling(self, number: int) -> AbstractContextManager[None]:
        """Use the `number`th set of fixed values, from 1, for large random draws in this context.

        A draw is large if it has too many outcomes to explore.
        """

    def following(self, choosing: str) -> AbstractContextManager[None]:
        """Give a step in this context only the outcome whose `Choice.choosing` is `choosing`."""

    def narrowed(self) -> AbstractContextManager[set[PickKind]]:
        """Reduce branching: fix each random draw and clock read, and let no events overlap.

        The context yields the kinds of choice whose alternatives were skipped. Steps taken in it
        lack some outcomes, so they must be cached in separate tables.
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
        """Replay a random run's recorded `decisions`, this time hashing states as a search does."""

    def patching_locks(self) -> AbstractContextManager[None]:
        """Keep the patches of locks in force in this context, so that no step must swap them."""

    def approximations(self) -> list[Note]:
        """Return the doubts, and the notes on approximations and exceptions, of this process."""

    @property
    def has_large_draws(self) -> bool:
        """True if a random draw had too many outcomes to try them all."""

    def learned(self) -> object:
        """Return what this process has gathered for the notes of verdicts, to pass to `learn`."""

    def learn(self, learned: Any) -> None:
        """Merge the result of `learned` in another process into the data for verdict notes."""

    def single_run(self) -> AbstractContextManager[None]:
        """Return a context for the steps of one run, in which large states are not hashed.

        It raises `NeedsHashes` if only daemons are left after such a state, and on exit as
        `audit_reads` does. The cached steps must then be discarded.
        """

    def audit_reads(self) -> None:
        """Raise `NeedsHashes` if a property's read has changed a program that is not hashed."""

    @property
    def unhashed_size(self) -> int:
        """The size of the largest state that `single_run` has not hashed, or 0."""

    def confirming(self) -> AbstractContextManager[None]:
        """Record the steps in this context, and on exit repeat them on fresh program instances.

        Raises `WrongMerge` or `DeterminismError` if these behave differently.
        """

    def caching_steps(self) -> AbstractContextManager[None]:
        """Let the simulations in this context cache their steps, and take those that are cached.

        That is slower, but a later replay of the same run then executes no program.
        """

    def reading(self) -> AbstractContextManager[ValuesRead]:
        """In this context, collect what properties read of programs: expressions and values."""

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
