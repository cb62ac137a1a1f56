"""The local state of one program: a summary for schedulers, and the moves that lead to it."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, ClassVar, NamedTuple

from happysim.model.note import Note
from happysim.model.program_node import NO_PREEMPTIONS, Preemptions
from happysim.model.raised import Details
from happysim.programs.loop import Pending
from happysim.programs.net.connection_numbers import Numbering
from happysim.programs.packets import End, Port
from happysim.programs.shims.files.virtual_disk import Disk
from happysim.programs.states.waits import Waits


class Move(NamedTuple):
    """One step of a program from the state `before` to `after`, with all that a replay needs.

    `answers` are the results of the calls to the scheduler. `order` sorts the pending events after
    the step, and `numbering` renumbers the connections.
    """

    before: LocalState
    after: LocalState
    step_input: tuple[Any, ...]
    answers: tuple[tuple[Any, Any], ...]
    order: list[int]
    numbering: Numbering


@dataclass(eq=False)
class LocalState:
    """The state of one program, as schedulers see it. `name` is usually its fingerprint.

    Runs in the same state may differ in `incidentals`, such as the iteration order of a set.

    Those of the first path to the state are stored, and `incoming` has the steps into this state
    that give the same ones. `keys` identify the `pending` events, so that they can be triggered.
    """

    # True for a state of a random run; see `live_steps.py`.
    is_live: ClassVar[bool] = False

    name: str
    incoming: list[Move] = field(default_factory=list, repr=False)
    incidentals: Any = None
    may_pause: bool = True
    pending: tuple[Pending, ...] = ()
    keys: tuple[int, ...] = ()
    is_up: bool = False
    is_done: bool = False
    is_busy: bool = False
    has_fired_timer: bool = False
    # The connections that are open, with the bytes that have arrived and are not read.
    ends: dict[End, int] = field(default_factory=dict)
    ports: frozenset[tuple[bool, Port]] = frozenset()
    disk: Disk = ()
    calls: tuple[str, ...] = ()
    # The numbers of its unanswered calls to nodes, and whether it has called `receive`.
    awaits: tuple[int, ...] = ()
    reads: bool = False
    tasks: tuple[str, ...] = ()
    details: Details = field(default_factory=Details)
    cancellable: tuple[tuple[str, int], ...] = ()
    waits: Waits = field(default_factory=Waits)
    # The indexes in `pending` of each pair of symmetric threads; see `reductions.twins`.
    twins: tuple[tuple[int, int], ...] = ()
    # The error to report if no further event happens. A server may wait forever.
    deadlock: Exception | None = None
    # See `Network.tls_ports`.
    tls_ports: frozenset[tuple[str, Port]] = frozenset()
    # See these in `ThreadScheduler`.
    is_between_lines: bool = False
    default_preemptions: Preemptions = NO_PREEMPTIONS
    ends_run: bool = False
    # Whether the step to it has ended only for properties; see `between_callbacks.py`.
    is_between_callbacks: bool = False
    # For each failed task that it holds unread: the doubt that applies if it does so forever.
    held: tuple[Note, ...] = ()
    # Those of a program that need not end, unless it waits for the task in `gather` or `wait`.
    neglected: tuple[Note, ...] = ()
    # By input: a `Step`, or the root of the tree of scheduler calls that lead to one.
    steps: dict[Any, Any] = field(default_factory=dict)
    # The cached results of reads (`views/read_cache.py`), and whether a property has read an
    # instance in this state (`paused_instances.py`).
    results: dict[Any, Any] = field(default_factory=dict)
    was_read: bool = False
    # For the node of several programs: its frozen tasks, its name, and the name of its disk.
    frozen: tuple[Any, str, str] | None = None

    def task_texts(self) -> tuple[str, ...]:
        """Return `tasks`, which a state without a fingerprint computes only when asked."""
        return self.tasks

    def first_path(self) -> list[Move]:
        """Return the moves of the first path to this state, from the program's start."""
        path, local = [], self
        while local.incoming:
            path.append(local.incoming[0])
            local = path[-1].before
        return path[::-1]
