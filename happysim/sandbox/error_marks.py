"""`ErrorMark`: a typed fact that one layer attaches to an exception, and another one reads.

An exception of the user's code passes through that code and through libraries before it is
reported, so it cannot be wrapped. A mark goes straight into its `__dict__`, because the class may
be frozen or define `__getattr__`.
"""

from __future__ import annotations

from typing import Generic, TypeVar

_T = TypeVar("_T")


class ErrorMark(Generic[_T]):
    """A fact about an exception, kept under the name `attribute`."""

    def __init__(self, attribute: str) -> None:
        self._attribute = attribute

    def of(self, error: BaseException, default: _T) -> _T:
        """Return the value that `error` has, or else `default`."""
        value: _T = vars(error).get(self._attribute, default)
        return value

    def is_on(self, error: BaseException) -> bool:
        """Return whether `error` has a value."""
        return self._attribute in vars(error)

    def put(self, error: BaseException, value: _T) -> None:
        """Give `error` the `value`."""
        vars(error)[self._attribute] = value


# The line to report, if the traceback does not show it. An exception with this mark is a failure
# of the code under test, such as a program, and is neither a misuse nor a bug of happysim.
PLACE: ErrorMark[str] = ErrorMark("happysim_place")
# The handler or program that raised it, if that is not the one that the step began with.
WHERE: ErrorMark[str] = ErrorMark("happysim_where")
# What to do about it. This text follows that of the exception.
ADVICE: ErrorMark[str] = ErrorMark("happysim_advice")
# On a deadlock only: what waits for what. This text replaces that of the exception.
WAITS: ErrorMark[str] = ErrorMark("happysim_waits")
# On pytest's `skip` or `xfail`: an inner block has let it pass, so the outer ones do too.
ALLOWED_SKIP: ErrorMark[bool] = ErrorMark("happysim_is_allowed")
