"""The interface of a kernel: the inner loop of an exhaustive search, over small integers only.

A kernel sees a world (a global state) as a tuple of numbers: one *cell* (local state and inbox) for
each process, then the *fault state* (remaining fault budgets and partition), then the clients'
history. A *slot* is the index of a process, an *envelope* the number of a message, and a *batch*
the number of a list of messages or history records. The `Model` gives the transitions, and the
`Checker` checks the properties. The kernel never learns the values behind the numbers. All kernels
must agree on every count.

The Rust kernel reads names from this interface, and two of them have older words. A *ledger*
(`ledger_moves`, `Symmetry.ledger`, `Labels.of_ledger`, `World.ledger`) is the number of a fault
state. A *judge* (the argument `judge`) is a `Checker`, and `judges_steps` means "checks steps".
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

Numbers = tuple[int, ...]

# Increment this with each change to this interface, or to anything else that Python uses from the
# native library. A library that was built for another version is rejected.
VERSION = 28


class Move(Protocol):
    """One step of one process from a given local state and inbox, as integers.

    `happysim.worlds.tables.rows.Move` explains the attributes.
    """

    @property
    def cell(self) -> int: ...
    @property
    def sends(self) -> tuple[tuple[int, int], ...]: ...
    @property
    def record(self) -> int: ...
    @property
    def cost(self) -> int: ...
    @property
    def source(self) -> int: ...
    @property
    def is_ignored(self) -> bool: ...


class Model(Protocol):
    """The transition tables of one scenario. Every method is a pure function of its arguments."""

    def moves(self, slot: int, cell: int) -> tuple[Sequence[Move], Sequence[Move]]:
        """Return the steps of process `slot` from `cell` (a local state and inbox), in two lists.

        The first has the ordinary steps, which use no fault budget. The second has the faults, and
        the deliveries that only consume a message that its receiver ignores.
        """

    def state(self, slot: int, cell: int) -> int:
        """Return the number of the local state in `cell`, which numbers a state and an inbox."""

    def put(self, slot: int, cell: int, batch: int) -> int:
        """Return the number of `cell` (a local state and inbox) once messages `batch` arrive.

        The local state may change too: on `tcp()` it holds the connections to the sender.
        """

    def pay(self, fault_state: int, cost: int) -> int:
        """Return the number of the fault budgets that remain in `fault_state` after one fault.

        `cost` says which budgets the fault uses. Return -1 if one of them is used up.
        """

    def record(self, history: int, batch: int) -> int:
        """Return the number of the client `history` with the records numbered `batch` appended."""

    def ledger_moves(self, fault_state: int) -> Sequence[int]:
        """Return the result of each partition or heal that is allowed in `fault_state`.

        A fault state is the number of the remaining fault budgets and the current partition.
        """

    def blocked(self, fault_state: int, source: int, target: int) -> bool:
        """Return whether a partition blocks messages from `source` to `target`."""

    @property
    def kernel_view(self) -> KernelView:
        """This model's transitions by local state, for a kernel that manages inboxes itself."""

    @property
    def symmetry(self) -> Symmetry | None:
        """The symmetric processes, or None if there are none."""


class Effect(Protocol):
    """The result of one handler call as integers, independent of the process's inbox.

    `happysim.worlds.tables.rows.Effect` explains the attributes.
    """

    @property
    def state(self) -> int: ...
    @property
    def own(self) -> tuple[int, ...]: ...
    @property
    def sends(self) -> tuple[tuple[int, int], ...]: ...
    @property
    def record(self) -> int: ...
    @property
    def cost(self) -> int: ...
    @property
    def idle(self) -> bool: ...


class KernelView(Protocol):
    """The local transitions, for a kernel that manages inboxes and cells itself.

    `happysim.model.network` defines the inbox of each kind of network.
    """

    def network(self) -> tuple[str, int, int]:
        """Return the network's kind, and the costs of a drop and a duplicate (0 if disabled)."""

    @property
    def spared(self) -> Sequence[int]:
        """The slots whose messages, sent or received, are never dropped."""

    def cell_content(self, slot: int, cell: int) -> tuple[int, tuple[Any, ...]]:
        """Return the local state and the inbox that the number `cell` stands for."""

    def cell_number(self, slot: int, state: int, inbox: tuple[Any, ...]) -> int:
        """Return the number of the pair of local `state` and `inbox`, as it appears in a world."""

    @property
    def forgetful(self) -> bool:
        """True if inboxes omit messages that can have no effect. `forgets` then says which."""

    def forgets(self, slot: int, state: int, envelope: int) -> bool:
        """Return whether process `slot` in `state` omits message `envelope` from its inbox.

        An ordered inbox then omits the whole queue that begins with it.
        """

    def rank(self, envelope: int) -> tuple[int, str, int | None]:
        """Return the inbox sort key of message number `envelope`: its sender's index and text.

        The third value is the key of its queue, if an ordered inbox has several for one sender.
        """

    def batch(self, number: int) -> tuple[tuple[int, ...], int]:
        """Return (message numbers, -1) for the list of messages that has this `number`.

        Return ((), slot) if `number` instead stands for emptying the link from the crashed process
        `slot`. Return (message numbers, -2) if it also changes its receiver's local state.
        """

    def updated(self, slot: int, state: int, batch: int) -> int:
        """Return the local `state` of process `slot` after a `batch` that changes it."""

    def outage_costs(self, slot: int, state: int) -> Sequence[int]:
        """Return, by sender, the cost of losing a message to `slot` in `state` in an outage.

        It is 0 if that is not a step, and the result may be empty if none is. Such a loss comes
        before the message's drop.
        """

    def receives(self, slot: int, state: int) -> bool:
        """Return whether process `slot` can receive messages in `state`."""

    def delivery(self, slot: int, state: int, envelope: int) -> Sequence[Effect]:
        """Return the outcomes of delivering message number `envelope` to process `slot`.

        There are none if that is not a step. An `idle` outcome with a nonzero `cost` only consumes
        the message, and does not prevent quiescence. Any other with a `cost` is a crash inside the
        handler, which breaks the node's links.
        """

    def own(
        self, slot: int, state: int
    ) -> tuple[Sequence[Effect], Sequence[Effect], Sequence[bool]]:
        """Return the steps of process `slot` in the local `state` that deliver no message.

        The three lists are its ordinary steps, such as timers; its faults; and for each fault,
        whether it breaks the process's links.
        """


class Symmetry(Protocol):
    """Symmetry reduction: the symmetric processes, and the effect of swapping two of them.

    `sets` holds their slots in ascending order. A *swap* exchanges two neighbours in a set. Swaps
    are numbered from 0, set by set. The *image* of a value is that value after the swap. The image
    of a world is another world, and the image of one process's state belongs to the process that it
    was swapped with.
    """

    sets: tuple[tuple[int, ...], ...]

    def world(self, swap: int, numbers: Numbers) -> Numbers:
        """Return the world `numbers` with the two symmetric processes of `swap` exchanged.

        If its history is -1, which means that none is kept, it stays -1.
        """

    def ledger(self, swap: int, fault_state: int) -> int:
        """Return the number of `fault_state` with the two processes of `swap` exchanged."""

    def history(self, swap: int, history: int) -> int:
        """Return the number of the client `history` with the processes of `swap` exchanged."""

    def signature(self, slot: int, cell: int, sought: int) -> int:
        """Return an opaque number for how process `slot` refers to the symmetric process `sought`.

        `cell` numbers the local state and inbox of `slot`, and `sought` may be `slot` itself. If a
        permutation maps one pair of a cell and a process to another, both pairs have the same
        signature.
        """

    # For a kernel that manages inboxes and cells itself.

    def state(self, swap: int, slot: int, state: int) -> int:
        """Return the number of the local `state` of `slot`, with `swap`'s processes exchanged."""

    def envelope(self, swap: int, number: int) -> int:
        """Return the number of the message `number` with the processes of `swap` exchanged."""

    def state_signature(self, slot: int, state: int, sought: int) -> int:
        """Return a number for how a local `state` refers to process `sought`; see `signature`."""

    def envelope_signature(self, number: int, sought: int) -> int:
        """Return a number for how message `number` and its receiver refer to process `sought`.

        Like `signature`, it is the same under any permutation of the symmetric processes.
        """


# The bits that a `Checker` returns.
# LOCAL: the result depends only on the local states and the history.
# OUTSIDE: the world is outside the bounds.
# DONE: every property is decided.
# FOUND: this call found a violation, or a state that satisfies a `reachable` property.
LOCAL, OUTSIDE, DONE, FOUND = 1, 2, 4, 8


class Checker(Protocol):
    """The property checker, as a kernel sees it.

    Each check returns a combination of the flags `LOCAL`, `OUTSIDE`, `DONE` and `FOUND`.
    """

    judges_steps: bool
    judges_quiescence: bool
    # If False, no world is OUTSIDE. A kernel may then skip computing a step whose target is certain
    # to have been visited by another path.
    judges_bounds: bool

    def world(self, index: int, numbers: Numbers) -> int:
        """Check the properties in the new world `numbers`, and return flags such as `FOUND`.

        `index` is the world's position in the order of visits, unless it is `OUTSIDE` the bounds.
        """

    def step(self, index: int, before: Numbers, after: Numbers) -> int:
        """Check the step properties from `before`, visited as number `index`, to `after`.

        Return flags such as `FOUND`. It is called only if `judges_steps` is set. A step to a world
        outside the bounds is checked too, although the search does not count it.
        """

    def quiescent(self, index: int, numbers: Numbers) -> int:
        """Check a world in which only faults are enabled, and return flags such as `FOUND`.

        It is called only if `judges_quiescence` is set.
        """

    def raised(self, index: int, slot: int, move: Any) -> int:
        """Report that a handler raised in `move`, a step from the world at `index`."""

    # For a kernel that caches results itself, keyed by the parts of a world that were read. This is
    # finer than LOCAL.

    def reads(self) -> tuple[int, ...] | None:
        """Return numbers for what the last `world` or `step` check read, in order of reading.

        Each stands for a part of the world, such as one field of a node. None means the whole
        world. The next part read depends only on the values read before it.
        """

    def place(self, part: int) -> int:
        """Return the position in a world of `part`, a number from `reads`, such as for a field.

        With `slots` processes, position `slot` is a process's local state and inbox, `slots` the
        fault state, `slots + 1` the history, and `slots + 2 + slot` a local state alone. For a part
        of the world after a step, add the number of these positions, which is 2 * slots + 2.
        """

    def mark(self, part: int, number: int) -> int:
        """Return a cache key for the value of `part`, a number from `reads`, such as for a field.

        `number` is what the world has at `place(part)`. For a fault state or a history, a kernel
        may use `number` itself.
        """


class BadCheckpoint(ValueError):
    """A checkpoint could be read, but is inconsistent."""


class Checkpointer(Protocol):
    """The callbacks that a kernel uses to write a checkpoint.

    It writes one to `path` at intervals of `every` seconds, and when a limit or an interrupt ends
    the search. With a limit on `depth`, the last one has all the states of that depth queued. A
    file at `path` is always complete.
    """

    @property
    def path(self) -> str: ...
    @property
    def every(self) -> float: ...

    def head(self, worlds: int) -> bytes:
        """Return the header of the checkpoint of a search that has visited `worlds` states."""

    def written(self, trouble: str) -> None:
        """Report the result of a write: `trouble` is the system's error, or empty on success."""


@dataclass(frozen=True)
class Plan:
    """The options and limits of a search. None means no limit. An initial state has depth 1.

    The queue of states is FIFO, or LIFO if `depth_first` is set. `partitions` says whether a
    delivery can ever be blocked, and `histories` whether the history is part of a state. `threads`
    is the maximum number of threads; None means one per processor. It does not affect the results,
    and a kernel may use fewer.

    With `symmetric`, states that differ only by a permutation of symmetric processes count as one.
    Only the first one found is visited, checked and counted, along with its steps.

    With `fingerprints`, a kernel may compare states by a 64-bit hash. Without `traces`, it need not
    record how each state was reached, and `Exploration.path` must not be called.

    If `disk` names a folder, a breadth-first search may move states there once they take more than
    `spill_bytes` of memory.

    `checkpointer` enables checkpoints. `resume` is a checkpoint's file and the offset of the
    kernel's part in it. An inconsistent checkpoint raises `BadCheckpoint`. Both options need a
    breadth-first search.
    """

    depth_first: bool = False
    partitions: bool = False
    histories: bool = True
    depth: int | None = None
    worlds: int | None = None
    seconds: float | None = None
    memory_mib: float | None = None
    threads: int | None = None
    fingerprints: bool = False
    traces: bool = True
    disk: str | None = None
    spill_bytes: int = 0
    checkpointer: Checkpointer | None = None
    resume: tuple[str, int] | None = None
    symmetric: bool = False


@dataclass
class Exploration:
    """The counts of a search, and the path from an initial state to each state that it found."""

    worlds: int = 0
    steps: int = 0
    depth: int = 0
    waiting: int = 0
    outside: bool = False
    depth_limited: bool = False
    # Why the search ended. None means that the queue is empty. Otherwise "worlds", "seconds",
    # "memory", "disk full", "disk" (a read or write failed), "interrupt" or "done". A search that
    # is not exhaustive may also give "runs" or "schedule".
    stopped: str | None = None
    # The system's error message, if a read or write failed.
    trouble: str = ""
    # The width of the fingerprints, if states were compared by fingerprint.
    fingerprint_bits: int | None = None
    # With symmetry reduction: the number of states that the visited ones represent.
    in_full: int | None = None
    path: Callable[[int], list[Numbers]] = field(default=lambda index: [], repr=False)
    # Whether `worlds` counts sets of states. Then `depth` is not a number of steps.
    counts_sets: bool = False
    # For the progress line: the random runs so far, or 0 if the caller does not count them.
    runs: int = field(default=0, compare=False)

    @property
    def expanded(self) -> int:
        """The number of states whose steps have all been taken."""
        return self.worlds - self.waiting

    @property
    def complete(self) -> bool:
        """True if every reachable state inside the bounds was visited."""
        return self.stopped is None and not self.depth_limited


class Search(Protocol):
    """A search that a kernel's `start` has begun. Pausing it changes nothing that it finds.

    The time limit of its plan also runs between calls. After `finish`, or after a call has raised,
    it must not be used again.
    """

    def advance(self, expanded: int | None = None) -> Exploration:
        """Search until `Exploration.expanded` is at least `expanded`; return the counts so far.

        It returns earlier if the search ends: no state is left, the checker has decided every
        property, a limit is reached, or Ctrl-C is pressed. With `None` it returns only then. A
        breadth-first search in memory pauses exactly there, so its counts and findings at a pause
        are the same on every kernel. Any other search may overshoot.
        """

    def finish(self) -> Exploration:
        """End the search, and return its final counts and its paths.

        A search that had not ended counts as interrupted, and writes its checkpoint.
        """
