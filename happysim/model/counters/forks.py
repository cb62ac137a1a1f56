"""`Forks`: what one call of the user's code knows of its unknown values.

A counter is known only by its `Side` of one unknown integer T. If that does not decide a
comparison, the call *forks*: it is run once with each result. The forks of one call agree with each
other, because each one adds a bound on the difference of two unknowns.
"""

from __future__ import annotations

import enum
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from math import inf
from traceback import walk_stack, walk_tb
from types import FrameType
from typing import Any, NoReturn, TypeVar

from happysim.content.garbage_collection import without_collecting
from happysim.content.search_variables import search_variable
from happysim.sandbox.ownership import Owner, owner_of_file

_T = TypeVar("_T")
# A call that forks more often is taken to be in a loop over a counter.
_FORKS_MAX = 48
# The most runs of one call.
RUNS_MAX = 2000

_OF_PYTHON = (Owner.PYTHON, Owner.GENERATED)
_OF_USER = (Owner.USER, Owner.LIBRARY, Owner.PROTOCOL)
_CURRENT = search_variable("forks")


class Side(enum.StrEnum):
    """Where an integer lies relative to T. A counter that is not tracked has `ANY`."""

    LOW = enum.auto()
    AT = enum.auto()
    HIGH = enum.auto()
    ANY = enum.auto()


class Caller(enum.Enum):
    """The kind of code that runs."""

    HANDLER = "a handler"
    PROPERTY = "the property"
    PAST = "a history variable"


class Unsupported(BaseException):
    """The code has done something with an unknown value that has no meaning for all its values."""


class Unknown:
    """An integer above the exact ones, on this `side` of T, or else a time."""

    __slots__ = ("side",)

    def __init__(self, side: Side | None) -> None:
        self.side = side


T = Unknown(Side.AT)
ZERO = Unknown(None)


@dataclass
class Domain:
    """What all calls of one search share.

    Attributes:
        exact: Integers up to this one stay as they are. T is above it.
        limits: The higher constants with which a counter was compared.
        forms: The form in which each history variable has seen its counters; see `pasts.py`.
    """

    exact: int
    limits: set[int] = field(default_factory=set)
    forms: dict[Hashable, Hashable] = field(default_factory=dict)


class Forks:
    """One run of the code of `caller`. `is_first` forks it, and says which branch this run takes.

    Attributes:
        results: The result of each comparison of unknown values, forked or not.
        count: How often it has forked.
        has_failed: Whether a property has begun to describe a violation. The rest of its run then
            does not matter, and it counts as violated.
        on_text: Called before a property gets the text or the frozen form of an unknown value.
        type_errors: Those that were created meanwhile.
        memory: What `times.py` knows of its values.
    """

    def __init__(self, domain: Domain, caller: Caller, is_first: Callable[[], bool]) -> None:
        self.domain = domain
        self.caller = caller
        self.results: list[bool] = []
        self.count = 0
        self.has_failed = False
        self.on_text: Callable[[], object] = _nothing
        self.type_errors: list[TypeError] = []
        self.memory: dict[Hashable, Any] = {}
        self._is_first = is_first
        # The greatest value of `x - y`, by `(x, y)`, as far as a fork has limited it.
        self._greatest: dict[tuple[Unknown, Unknown], int] = {}
        self._rejection = ""

    def fork(self) -> bool:
        """Return True in one run, and False in another."""
        if self.caller is Caller.PAST:
            reject("compares counters or times")
        if self.has_failed:
            return True
        self.count += 1
        if self.count > _FORKS_MAX:
            reject("may loop over a counter or a time")
        return self._is_first()

    def is_at_most(self, x: Unknown, y: Unknown, bound: int) -> bool:
        """Return whether `x - y <= bound`. Fork if that is not known."""
        if self._greatest_difference(x, y) <= bound:
            return True
        if self._greatest_difference(y, x) < -bound:
            return False
        if self.fork():
            self._greatest[x, y] = bound
            return True
        self._greatest[y, x] = -bound - 1
        return False

    def side_of(self, x: Unknown, shift: int) -> Side:
        """Return the side of `x + shift`."""
        if self.is_at_most(x, T, -shift - 1):
            return Side.LOW
        return Side.AT if self.is_at_most(x, T, -shift) else Side.HIGH

    def _greatest_difference(self, x: Unknown, y: Unknown) -> float:
        direct = self._direct
        return min(direct(x, y), direct(x, T) + direct(T, y), direct(x, ZERO) + direct(ZERO, y))

    def _direct(self, x: Unknown, y: Unknown) -> float:
        if x is y:
            return 0
        if (x, y) in self._greatest:
            return self._greatest[x, y]
        if x is ZERO:
            return -self.domain.exact - 1
        if (y is T and x.side is Side.LOW) or (x is T and y.side is Side.HIGH):
            return -1
        return inf

    def note_text(self) -> None:
        """Note that the code gets the text of an unknown value, which only a violation may have."""
        if self.caller is not Caller.PROPERTY:
            reject("turns a counter or a time into text")
        self.check()
        self.on_text()
        self.has_failed = True

    def note_rejection(self, action: str) -> str:
        """Record that the code does `action`, in case it catches the error. Return the reason."""
        self._rejection = self._rejection or f"{self.caller.value} {action}"
        return self._rejection

    def check(self) -> None:
        """Raise `Unsupported` if the finished run may differ from one on real values."""
        if self.has_failed:
            return
        # Code in C rejects an unknown value by a `TypeError`, where it accepts a real one.
        if any(map(_has_reached_user, self.type_errors)):
            self.note_rejection("may raise a TypeError")
        if self._rejection:
            raise Unsupported(self._rejection)


def _has_reached_user(error: TypeError) -> bool:
    """Return whether `error` was raised for other code than happysim's own."""
    passed = [frame for frame, _ in walk_tb(error.__traceback__)]
    if not passed:
        return False
    callers = (_owner(frame) for frame, _ in walk_stack(passed[0]))
    catcher = next((owner for owner in callers if owner not in _OF_PYTHON), None)
    return catcher is not Owner.ENGINE or any(_owner(frame) in _OF_USER for frame in passed)


def _owner(frame: FrameType) -> Owner:
    return owner_of_file(frame.f_code.co_filename)


def _nothing() -> None:
    pass


def running_forks() -> Forks | None:
    """Return the forks of the running call, or None if that runs on real values."""
    forks: Forks | None = _CURRENT.get()
    return forks


def current_forks() -> Forks:
    """Return the forks of the running call, which has got an unknown value."""
    return running_forks() or reject("uses a counter or a time outside a handler")


@contextmanager
def forking(forks: Forks) -> Iterator[None]:
    """Run the block under `forks`. Raises `Unsupported`, also in place of another error."""
    token = _CURRENT.set(forks)
    try:
        # The collector's callbacks and finalizers would count as code of the call.
        with without_collecting():
            yield
    except Exception:
        forks.check()
        raise
    finally:
        _CURRENT.reset(token)
    forks.check()


def reject(action: str) -> NoReturn:
    """Raise `Unsupported`, because the running code does `action`, such as "divides a counter"."""
    forks = running_forks()
    raise Unsupported(f"some code {action}" if forks is None else forks.note_rejection(action))


def all_forks(domain: Domain, caller: Caller, call: Callable[[Forks], _T]) -> list[_T]:
    """Return the result of `call` for each way to decide its forks."""
    results = []
    pending: list[list[bool]] = [[]]
    while pending:
        branches = _Branches(pending.pop(), pending)
        forks = Forks(domain, caller, branches.is_first)
        with forking(forks):
            results.append(call(forks))
            if len(results) > RUNS_MAX:
                reject("compares too many counters at once")
    return results


class _Branches:
    """Takes the branches `given`, and then each first one. It adds the others to `pending`."""

    def __init__(self, given: list[bool], pending: list[list[bool]]) -> None:
        self._taken = given
        self._pending = pending
        self._count = 0

    def is_first(self) -> bool:
        if self._count == len(self._taken):
            self._pending.append([*self._taken, False])
            self._taken.append(True)
        self._count += 1
        return self._taken[self._count - 1]
