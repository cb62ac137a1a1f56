"""The numeric input of the linearizability search, and its interface to the specification."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

# What an operation does to a state that is one value, and with what result.
READ = 0  # nothing; the value
WRITE = 1  # the value is a; None
CAS = 2  # the value is b if it was a; whether it was
CAS_BLIND = 3  # the same, but nothing is concluded from a value that cannot come to be a
APPEND = 4  # asked, and the value begins with what it was; None
ASKED = 5  # asked
# The numbers of these results, in every part.
NONE, FALSE, TRUE = range(3)

# How many returns ahead the next read is looked for.
AHEAD = 256

Step = tuple[int, int, int]


class Calls(NamedTuple):
    """The calls on one part of an object.

    The first columns have a row for each completed call, in order of return; the `open_` ones a row
    for each open call, in order of invocation.
    """

    invoked: Sequence[int]
    returned: Sequence[int]
    operations: Sequence[int]
    results: Sequence[int]
    # Whether a call leaves the state as it is, wherever its result is right; a byte for each.
    observers: bytes
    open_invoked: Sequence[int]
    open_operations: Sequence[int]
    # For each operation: one of the numbers above, and a and b.
    steps: Sequence[Step]
    # The state to start from.
    initial: int
    # For each open call: the completed and the open calls that come too late for it. Empty where no
    # open call has an end.
    ends: Sequence[tuple[Sequence[int], Sequence[int]]] = ()
    # Two rules shorten the orders that are found, so a short search shows more without them. After
    # so many configurations, times open calls, an open call must help the next one.
    helps_after: int = 2_000
    # After so many configurations the next read is looked ahead to.
    looks_ahead_after: int = 100


class Judge(Protocol):
    """Who is asked for what the numbers do not say."""

    # Whether `rules_out` and `grows` are worth asking.
    can_rule_out: bool

    def ask(self, state: int, operation: int) -> tuple[int, int]:
        """The next state and the result of an operation."""

    def grows(self, value: int, into: int) -> bool:
        """Whether appending may make one value of the other."""

    def rules_out(self, state: int, call: int, others: list[int]) -> bool:
        """Whether a completed call stays wrong, whichever of these operations come before it."""

    def refuse_observer(self, state: int, call: int) -> None:
        """Raise: this call is said to observe, and changes this state."""


class DeadEnd(NamedTuple):
    """A configuration that no call can follow, or none that helps the one that is `ruled_out`.

    `trail` is the order up to it: completed calls, and ~i for the open call i. `ruled_out` is -1
    where there is none.
    """

    trail: list[int]
    state: int
    ruled_out: int


def answer(calls: Calls, judge: Judge, state: int, operation: int) -> tuple[int, int]:
    """The next state and the result of an operation."""
    step, a, b = calls.steps[operation]
    if step == READ:
        return state, state
    if step == WRITE:
        return a, NONE
    if step in (CAS, CAS_BLIND):
        return (b, TRUE) if state == a else (state, FALSE)
    return judge.ask(state, operation)
