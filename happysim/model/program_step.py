"""The steps of programs as data: which event each is, and what each task and thread did in it.

None of this is saved or compared. Traces identify a step by its text.
"""

from __future__ import annotations

import enum
from ast import literal_eval
from collections.abc import Callable, Hashable
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol

from happysim.content.value_diff import Edit
from happysim.model.choice import Choice
from happysim.model.drawn import Drawn
from happysim.model.raised import Line


class StepKind(enum.Enum):
    """The event that causes a step of programs."""

    START = enum.auto()
    # The event loop runs callbacks that are ready already.
    CONTINUE = enum.auto()
    TIMER = enum.auto()
    THREAD = enum.auto()
    # A packet arrives: one that opens or accepts a connection; a request to a real server; its
    # reply; or any other.
    CONNECT = enum.auto()
    REQUEST = enum.auto()
    REPLY = enum.auto()
    DELIVER = enum.auto()
    # In a simulation: the head of an HTTP message whose body follows; and a step of the emulated
    # TCP or UDP, in which no program runs.
    HEAD = enum.auto()
    TRANSPORT = enum.auto()
    DROP = enum.auto()
    DUPLICATE = enum.auto()
    CANCEL = enum.auto()
    CRASH = enum.auto()
    RESTART = enum.auto()
    PAUSE = enum.auto()
    RESUME = enum.auto()
    PARTITION = enum.auto()
    HEAL = enum.auto()
    OTHER = enum.auto()


class ProgramStep(NamedTuple):
    """One step of a program as data, for reports. `program` is empty for a network-wide event.

    Attributes:
        detail: The event as text, without the names of `program` and `peer`.
        peer: The sender of its packet.
        packet: Equal to the `packet` of the `Sent` that it delivers.
        commands: Each command of a request to a server, in full.
        reply: What a server answered in this step.
        line: The line of the user's code that sent the request.
        picks: The random draws and other decisions in it, except those with the default outcome.
        decisions: Those of `picks` that are not random draws.
        arrivals: In a simulation, a step for each packet that the program receives in this one,
            and for each further timer that fires.
    """

    kind: StepKind
    program: str
    detail: str
    peer: str = ""
    packet: Hashable = None
    commands: tuple[str, ...] = ()
    reply: str = ""
    line: str = ""
    picks: tuple[Any, ...] = ()
    decisions: tuple[Any, ...] = ()
    arrivals: tuple[ProgramStep, ...] = ()


def picks_of(choice: Choice, options: tuple[str, ...]) -> tuple[Any, ...]:
    """Return what a program's step `choice` chose: its event, followed by its random draws.

    `options` are the events that were enabled. If there is only one, `choice.choosing` omits it, so
    it is added here.
    """
    picks: tuple[Any, ...] = literal_eval(f"({choice.choosing},)") if choice.choosing else ()
    return (*options, *picks) if len(options) == 1 else picks


class Role(enum.Enum):
    """The kind of an `Actor`."""

    TASK = enum.auto()
    THREAD = enum.auto()
    CALLBACK = enum.auto()


@dataclass(eq=False)
class Actor:
    """A task, thread or callback of a program, which had been restarted `restarts` times.

    `number` orders tasks by their creation, and is 0 for the main thread. `name` is the one that
    the program has given it, if any. `arguments` are those of its `function` that are plain data.
    `is_own` is true if that function is the user's, and `is_internal` if it is a framework's.
    """

    program: str
    restarts: int
    role: Role
    number: int
    name: str = ""
    function: str = ""
    arguments: str = ""
    is_own: bool = False
    is_internal: bool = False


class Site(NamedTuple):
    """An abbreviated call stack: the innermost line of user code, and the library lines it called.

    `library` is outermost first, and ends above the database driver. If the user's code calls the
    driver itself, those are the driver's lines, and `is_command` says that they only carry out a
    command.
    """

    own: Line | None = None
    library: tuple[Line, ...] = ()
    is_command: bool = False
    is_connecting: bool = False
    # Whether the user's line calls a release, as a `with` statement does after its block.
    is_leaving: bool = False


class Called(NamedTuple):
    """A library call, executor job or callback at `line` that ran and returned, for reports."""

    line: Line


class Sent(NamedTuple):
    """A packet that was sent at `site`. `commands` are those of a request to a server.

    `clock_us` is the last time that the sender has read since its previous packet, if any.
    """

    packet: Hashable
    site: Site
    commands: tuple[str, ...] = ()
    clock_us: int | None = None


class Executed(NamedTuple):
    """A statement of SQLite, with its parameters."""

    statement: str


class Written(NamedTuple):
    """One line of output. `stream` is "stdout", "stderr" or "log"."""

    stream: str
    text: str


class Returned(NamedTuple):
    """A function of the user's that ended at `line`, after running from the line number `entered`.

    `values` has the texts of its variables and their attributes then, such as `self.term`.
    """

    line: Line
    entered: int
    values: dict[str, str]


class Ending(enum.Enum):
    """Why an actor has stopped running."""

    WAITS = enum.auto()
    PREEMPTED = enum.auto()
    RETURNS = enum.auto()
    RAISES = enum.auto()
    CANCELLED = enum.auto()
    # A callback has returned, or a worker has no job.
    IDLE = enum.auto()


class Slice(NamedTuple):
    """One uninterrupted stretch of an actor's execution.

    `outcome` is the value that it returned, or the class of its exception. `holder` holds the lock
    that it waits for. `edits` are of the user's data, and `library_edits` of the library's objects
    that this data refers to, each with the path of its attribute. `returned` is the last function
    that ended in it. Among `edits`, the `local_edits` are of variables that no other function can
    see, and the `loop_edits` of those that only a `for` statement assigns.
    """

    actor: Actor
    effects: tuple[Called | Sent | Executed | Written, ...]
    edits: tuple[Edit, ...]
    ending: Ending
    site: Site = Site()
    outcome: str = ""
    holder: Actor | None = None
    library_edits: tuple[tuple[str, Edit], ...] = ()
    returned: Returned | None = None
    local_edits: tuple[Edit, ...] = ()
    loop_edits: tuple[Edit, ...] = ()

    @property
    def main_edits(self) -> tuple[Edit, ...]:
        """The `edits` without those of loop variables."""
        return tuple(edit for edit in self.edits if edit not in self.loop_edits)


class Cause(NamedTuple):
    """The task or thread that a step wakes or cancels, or whose timer fires, with its call site.

    A timer has a delay in `seconds`, as text. `was_woken` is true if a cancelled task was about to
    run.
    """

    actor: Actor
    site: Site
    seconds: str = ""
    is_sleep: bool = False
    was_woken: bool = False


class Activity(NamedTuple):
    """The activity of the programs in one step."""

    cause: Cause | None = None
    slices: tuple[Slice, ...] = ()
    draws: tuple[Drawn, ...] = ()


class Observation(Protocol):
    """A step-by-step replay of one run that records the activity of tasks and threads."""

    def step(self, take: Callable[[], object], reads_values: bool) -> Activity:
        """Call `take`, which takes the next step, and return the programs' activity in that step.

        Raises `HappysimError` if they behave differently, or cannot be observed.
        """
