"""`ProgramNode`: the engine's interface to a node that runs unmodified programs."""

from __future__ import annotations

import enum
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, ClassVar, NamedTuple

from happysim.model.note import Note
from happysim.model.program_control import ProgramControl
from happysim.model.raised import Raised
from happysim.model.submission import Submission


class RunPhase(enum.Enum):
    """A phase of a searched run. All but the first follow the end of the last non-daemon."""

    AWAITING = enum.auto()
    # The steps are counted towards the horizon.
    COUNTED = enum.auto()
    # Few states can follow without a fault, so nothing is counted, and repeated states merge.
    FINITE = enum.auto()
    # The run has ended, because the daemons can only repeat their states.
    REPEATED = enum.auto()
    # The horizon has cut the run.
    CUT = enum.auto()


class Preemptions(NamedTuple):
    """How many preemptions between lines have `begun` in a run, and how many are `ongoing`."""

    begun: int
    ongoing: int


NO_PREEMPTIONS = Preemptions(0, 0)


class ProgramNode:
    """The second base class, beside `Node`, of every node that runs programs.

    Its names have a prefix, because properties read the program's own attributes from the node.
    """

    # The operations on all programs of the world. None until the node is in a world.
    happysim_control: ClassVar[ProgramControl | None] = None
    # True in a search, where the node's only timer stands for the next event of its programs.
    happysim_is_searched: ClassVar[bool] = False
    # Whether a simulated program has `daemon=True`.
    happysim_is_daemon: ClassVar[bool] = False
    # For a node that runs several programs: their names, each with the prefix of its fields.
    happysim_members: ClassVar[dict[str, str]] = {}

    @classmethod
    def happysim_where(cls, handler: str, name: str) -> str:
        """Return the description of the program `name`, for error messages."""
        return f"program {name}"

    @classmethod
    def happysim_held_fixed(cls) -> Sequence[str]:
        """Return the assumptions under which the programs were explored, such as latency bounds."""
        return ()

    @classmethod
    def happysim_gap(cls) -> str:
        """Describe the choices that had too many outcomes to explore, or return "" if none had.

        With such a choice, the verdict cannot be `Holds`.
        """
        return ""

    def happysim_member(self, name: str) -> Any:
        """Return a read-only view of the program `name`, one of several that this node runs."""
        raise KeyError(name)

    def happysim_go_live(self, now: Callable[[], int]) -> None:
        """Prepare this node for a simulation, in which it stays alive between its handlers.

        `now` reads its clock, in nanoseconds.
        """

    def happysim_delays(self) -> Sequence[int]:
        """Return the nanoseconds to which its pending sleeps and timeouts are set."""
        return ()

    def happysim_queued(self) -> Sequence[str]:
        """Return the timer texts of the events that it has queued in a simulation, in order."""
        return ()

    def happysim_events(self) -> int:
        """Return how many events it has handled in a simulation. One step may have many."""
        return 0

    def happysim_serve(self, submission: Submission | None, poll_seconds: float = 0) -> None:
        """Make this program, which is not yet in a world, a server for the clients of a suite.

        While it is idle, its shorter sleeps and timeouts may last about `poll_seconds`.
        """
        raise NotImplementedError

    def happysim_phase(self) -> RunPhase:
        """Return how far the daemons of a search have got since the other programs ended."""
        return RunPhase.AWAITING

    def happysim_is_between_lines(self) -> bool:
        """Return whether a thread is in the preemption that its program gets by default."""
        return False

    def happysim_preemptions(self) -> list[Preemptions]:
        """Return the preemptions that each of its programs has got by default."""
        return []

    def happysim_is_between_callbacks(self) -> bool:
        """Return whether an event loop has stopped only so that properties see this state."""
        return False

    def happysim_neglected(self) -> tuple[Note, ...]:
        """Return the doubts that apply if its daemons never read their failed tasks."""
        return ()

    def happysim_cycle(self) -> Iterator[tuple[Any, ...]]:
        """After `RunPhase.REPEATED`, yield this node's frozen fields in each repeated state."""
        raise NotImplementedError

    def happysim_deadlock(self) -> Raised | None:
        """Return the deadlock or failure to report if no further event happens, or None."""
        return None


def is_program(kind: type | None) -> bool:
    """Return whether nodes of the class `kind` run programs."""
    return kind is not None and issubclass(kind, ProgramNode)


def keeps_set_order(kind: type) -> bool:
    """Return whether nodes of the class `kind` run unmodified code, whose sets are not sorted."""
    return is_program(kind) or getattr(kind, "happysim_adopts", False)


def is_searched_program(kind: type | None) -> bool:
    """Return whether nodes of the class `kind` run programs in a search, not in a simulation."""
    return kind is not None and issubclass(kind, ProgramNode) and kind.happysim_is_searched


def members_of(node: object) -> Mapping[str, str]:
    """Map each program of a multi-program node (or class) to the prefix of its fields there.

    The result is empty for an ordinary node.
    """
    kind = node if isinstance(node, type) else type(node)
    return kind.happysim_members if issubclass(kind, ProgramNode) else {}
