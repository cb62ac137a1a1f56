"""`FunctionMark`: a typed fact that one layer attaches to a function, and another one reads.

Users declare handlers, scenarios and properties as functions, and may wrap them in decorators of
their own. So a fact about such a function is kept in an attribute of it, which `functools.wraps`
copies to a wrapper, and which a worker gets with the function.

The module that defines the fact's type declares its mark, and only the mark names the attribute::

    WITNESSES: FunctionMark[tuple[Witness, ...]] = FunctionMark("happysim_witnesses", default=())

    WITNESSES.put(function, (witness,))
    for witness in WITNESSES.of(function): ...
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Generic, TypeVar

_T = TypeVar("_T")


class FunctionMark(Generic[_T]):
    """A fact about a function, kept in its `attribute`. A function without it has the `default`."""

    def __init__(self, attribute: str, default: _T) -> None:
        self.attribute = attribute
        self._default = default

    def of(self, function: object) -> _T:
        """Return the value that `function` has, or else the default."""
        return getattr(function, self.attribute, self._default)

    def is_on(self, function: object) -> bool:
        """Return whether `function` has a value of its own, even if that equals the default."""
        return hasattr(function, self.attribute)

    def put(self, function: object, value: _T) -> None:
        """Give `function`, which may also be a class, the `value`."""
        setattr(function, self.attribute, value)


# On a handler: the kind of event, such as "timer", and what it handles, for each of its decorators.
# It is declared here because the sandbox reads it too.
HANDLES: FunctionMark[Sequence[tuple[str, tuple[Any, ...]]]] = FunctionMark(
    "_happysim_handles", default=()
)
