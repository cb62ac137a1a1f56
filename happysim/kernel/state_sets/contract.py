"""The interface between a kernel of the search over sets of local states and its model.

Local states, messages, shared states and their changes are numbered from 1. The *shared state* is
what belongs to no process: the clients' history, and the fault budgets other than that of crashes.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple, Protocol

# In place of a number: no message, no change, no state, or a class that needs no check.
NONE = 0
# The results of `SetModel.evaluate`. `REFINED` means that the classes of its check have changed.
PASSED, FAILED, REFINED = range(3)
# The results of `SetSearch.advance`.
PAUSED, FOUND, FINISHED = range(3)
# A kernel counts its work in ticks. There are this many in the unit of `SetModel.work`.
TICKS = 100


class Step(NamedTuple):
    """A step of one process. A kernel reads all but the last field.

    Attributes:
        after: The next local state, or `NONE` if the handler raised.
        sends: The messages that it sends, in ascending order.
        repeats: Whether any number of copies of them may arrive.
        change: Its change of the shared state.
        crashes: How much it takes from the budget of crashes.
        consumes: Whether it uses up a pending copy of its message.
        is_exit: Whether it is only checked and not followed, because it raises or leaves the bound.
        effect: The model's own description of it.
    """

    after: int
    sends: tuple[int, ...]
    repeats: bool
    change: int
    crashes: int
    consumes: bool
    is_exit: bool
    effect: Any


class Label(NamedTuple):
    """What other processes can see of a step: its new messages, and its change. See `Step`."""

    sends: tuple[int, ...]
    repeats: bool
    change: int


class Start(NamedTuple):
    """An initial state: its local states, messages that arrive `once` or are `repeating`, etc."""

    states: tuple[int, ...]
    once: tuple[int, ...]
    repeating: tuple[int, ...]
    crashes_left: int
    shared: int


class Scope(NamedTuple):
    """Whether a check applies to all `states`, and to all `steps`. Each applies to exits."""

    states: bool
    steps: bool


class Prices(NamedTuple):
    """The ticks for each thing that a kernel does.

    Attributes:
        arc: Looking at one step of one member of a set.
        closure: Computing a closure, besides its arcs.
        successor: Computing the next box and looking it up, for each process.
        box: Storing a box.
        combination: Looking up one combination of classes.
    """

    arc: int
    closure: int
    successor: int
    box: int
    combination: int


class Failure(NamedTuple):
    """A combination that fails the check with index `check`, in the box that is being expanded.

    `classes` has one for each process, and one for the shared state. If the combination has a step,
    `slot` is the index of its process, and the last two are as in `Step`. Otherwise `slot` is -1.
    """

    check: int
    classes: tuple[int, ...]
    slot: int = -1
    change: int = NONE
    is_exit: bool = False


class SetModel(Protocol):
    """What a kernel asks. It may cache the answers, those about dead messages only for one pass."""

    def work(self) -> int:
        """Return the model's own work so far. A kernel calls it often enough to see Ctrl-C."""

    def steps(self, slot: int, state: int, message: int, is_pending: bool) -> Sequence[Step]:
        """Return the steps of process `slot` in `state` that deliver `message`, or none at all."""

    def target(self, message: int) -> int:
        """Return the index of the process that receives `message`."""

    def is_live(self, slot: int, state: int, message: int) -> bool:
        """Return whether `message` is known to have an effect in `state` or after it."""

    def drop(self, slot: int, state: int, message: int) -> None:
        """Record that `message` was left out as dead while its receiver was in `state`."""

    def changed(self, shared: int, change: int) -> int:
        """Return the state `shared` after `change`, or `NONE` if a budget forbids that."""

    def class_of(self, check: int, slot: int, before: int, after: int) -> int:
        """Return one number for all steps from `before` to `after` that `check` sees as equal.

        `before` is `NONE` if the process takes no step. The slot after the last process stands for
        the shared state. The answer may change after `REFINED`.
        """

    def evaluate(self, check: int, classes: Sequence[int]) -> int:
        """Return `PASSED`, `FAILED` or `REFINED` for `classes`, which are as in `Failure`."""


class Counts(NamedTuple):
    """The counts of a search. All but `ticks` and `most_copies` are those of the current pass."""

    stored: int = 0
    waiting: int = 0
    expanded: int = 0
    successors: int = 0
    depth: int = 0
    ticks: int = 0
    # The most pending copies of one message.
    most_copies: int = 0


class SetSearch(Protocol):
    """A kernel's search. It is made from a model, its starts, a `Scope` for each check, prices."""

    def begin_pass(self) -> None:
        """Forget all boxes and all answers about dead messages, and start again."""

    def set_starts(self, starts: Sequence[Start]) -> None:
        """Replace the initial states. Call `begin_pass` next."""

    def advance(self, work: int) -> int:
        """Search until `work` is done, the model's included, or a check fails, or no box is left.

        After `FOUND`, close the check or let its `failure` pass, because it is evaluated again.
        """

    def close_check(self, check: int) -> None:
        """Stop making the check with this index."""

    def counts(self) -> tuple[int, ...]:
        """Return the fields of `Counts`."""

    def failure(self) -> tuple[Any, ...]:
        """Return the fields of the last `Failure`."""

    def path(self) -> tuple[int, list[tuple[int, tuple[Any, ...]]]]:
        """Return the way to the box of `failure`: a start's index, and each slot and `Label`."""
