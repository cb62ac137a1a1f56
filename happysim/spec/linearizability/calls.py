"""The numeric input of the linearizability search, and its interface to the specification."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

# Opcodes for a state that is a single value. Each comment gives the effect, then the result.
READ = 0  # no change; the value
WRITE = 1  # the value becomes a; None
CAS = 2  # the value becomes b if it was a; whether it was
CAS_BLIND = 3  # as CAS, but the search does not prune if the value can never be a
APPEND = 4  # the model computes it, and the old value is a prefix of the new; None
ASKED = 5  # the model computes both
# The numbers of these results, in every partition.
NONE, FALSE, TRUE = range(3)

# How many returns ahead the search looks for the next read.
AHEAD = 256

Step = tuple[int, int, int]


class Calls(NamedTuple):
    """The calls on one key of an object, as columns of numbers for the linearizability search.

    The first columns have a row for each completed call, in order of return. The `open_` columns
    have a row for each call that never returned, in order of invocation.
    """

    invoked: Sequence[int]
    returned: Sequence[int]
    operations: Sequence[int]
    results: Sequence[int]
    # A byte for each call: whether it leaves the state unchanged whenever its result is correct.
    observers: bytes
    open_invoked: Sequence[int]
    open_operations: Sequence[int]
    # For each operation: its opcode, and its operands a and b.
    steps: Sequence[Step]
    # The state to start from.
    initial: int
    # For each open call: the completed and the open calls that it must precede. Empty if no open
    # call has a deadline.
    ends: Sequence[tuple[Sequence[int], Sequence[int]]] = ()
    # Two pruning rules shorten the orders in explanations, so short searches do without them. Once
    # configurations times open calls exceeds this, an open call must enable the next call.
    helps_after: int = 2_000
    # After this many configurations, the search looks ahead to the next read.
    looks_ahead_after: int = 100


class Evaluator(Protocol):
    """The interface to the sequential specification, for operations without a built-in opcode."""

    # Whether `rules_out` and `grows` can prune anything.
    can_rule_out: bool

    def ask(self, state: int, operation: int) -> tuple[int, int]:
        """Return the next state and the result of `operation` in `state`."""

    def grows(self, value: int, into: int) -> bool:
        """Return whether appends could turn `value` into `into`, both given by number."""

    def rules_out(self, state: int, call: int, others: list[int]) -> bool:
        """Return whether `call` can never return its recorded result, starting from `state`.

        Any of the operations `others` may run before it.
        """

    def refuse_observer(self, state: int, call: int) -> None:
        """Raise an error because `call` is declared read-only, but changes `state`."""


class DeadEnd(NamedTuple):
    """A point at which the search for a linearization had to backtrack.

    `trail` is the order that leads to it: completed calls, and ~i for the open call i. `ruled_out`
    is a call that can no longer return its recorded result, or -1 if simply no call can come next.
    """

    trail: list[int]
    state: int
    ruled_out: int


def answer(calls: Calls, evaluator: Evaluator, state: int, operation: int) -> tuple[int, int]:
    """Return the next state and the result of `operation` in `state`, all as interned numbers."""
    step, a, b = calls.steps[operation]
    if step == READ:
        return state, state
    if step == WRITE:
        return a, NONE
    if step in (CAS, CAS_BLIND):
        return (b, TRUE) if state == a else (state, FALSE)
    return evaluator.ask(state, operation)
