"""`Opaque`: a number whose value is unknown. It rejects all that its subclass does not allow."""

from __future__ import annotations

import numbers
import sys
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any, NoReturn, Self

from happysim.model.counters.forks import current_forks, reject, running_forks
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.type_calls import View

# The functions of happysim that may hash one, by module. The first two only test that a value is
# immutable. Those of calls keep it in a set beside a unique name, and `thaw` rebuilds that.
_MAY_HASH = {
    "happysim.model.host_arguments": ("check_immutable",),
    "happysim.model.message": ("freeze_message",),
    "happysim.model.waiting.calling": ("_send", "_settle"),
    "happysim.model.waiting.calls": ("__init__",),
    "happysim.content.freeze": ("<lambda>",),
}
_SYMBOLS = {
    "__floordiv__": "//",
    "__index__": "[...] or range",
    "__int__": "int",
    "__mod__": "%",
    "__rpow__": "**",
    "__truediv__": "/",
}
_MEMBERS_OF_NUMBERS = frozenset([*dir(int), *dir(float)])


class Opaque(View):
    """It is not an `int` or a `float`, so that code in C cannot use it in silence.

    Like a view, it reports such a class to `isinstance`, and to a redirected `type`.
    """

    __slots__ = ()

    def _is_below(self, other: Any, or_equal: bool) -> bool:
        """Return whether it is less than the number `other`, or also equal to it."""
        raise NotImplementedError

    def _compare(self, other: Any, or_equal: bool) -> bool:
        result = self._is_below(other, or_equal)
        current_forks().results.append(result)
        return result

    def __lt__(self, other: Any) -> bool:
        return self._compare(other, False) if _is_number(other) else NotImplemented

    def __le__(self, other: Any) -> bool:
        return self._compare(other, True) if _is_number(other) else NotImplemented

    def __gt__(self, other: Any) -> bool:
        return not self._compare(other, True) if _is_number(other) else NotImplemented

    def __ge__(self, other: Any) -> bool:
        return not self._compare(other, False) if _is_number(other) else NotImplemented

    def __eq__(self, other: object) -> bool:
        if not _is_number(other):
            return NotImplemented
        # Some containers skip this call for one object, so it must leave no result.
        return self is other or (self._compare(other, True) and not self._compare(other, False))

    def __bool__(self) -> bool:
        return self != 0

    def __hash__(self) -> int:
        check_hash(sys._getframe(1))
        return 0

    def __repr__(self) -> str:
        if (forks := running_forks()) is not None:
            forks.note_text()
        return "<any value>"

    def __format__(self, specification: str) -> str:
        return repr(self)

    def __copy__(self) -> Self:
        return self

    def __deepcopy__(self, memo: object) -> Self:
        return self

    def __getattr__(self, name: str) -> NoReturn:
        if name in _MEMBERS_OF_NUMBERS:
            reject(f"uses `{name}` of a counter or a time")
        raise AttributeError(name)


def _is_number(value: object) -> bool:
    return isinstance(value, numbers.Number)


def check_hash(caller: FrameType) -> None:
    """Reject the use of a hash by the code in `caller`, unless that is known to be harmless.

    Two keys on one side of T may or may not be equal, and a set would lose their order.
    """
    while _is_generated_hash(caller.f_code):
        assert caller.f_back is not None
        caller = caller.f_back
    if caller.f_code.co_name not in _MAY_HASH.get(caller.f_globals.get("__name__", ""), ()):
        reject("uses a counter or a time as a key, or in a set")


def _is_generated_hash(code: CodeType) -> bool:
    return code.co_name == "__hash__" and owner_of_file(code.co_filename) is Owner.GENERATED


def _rejecting(action: str) -> Callable[..., NoReturn]:
    return lambda *_: reject(f"{action} in {sys._getframe(1).f_code.co_qualname}")


def _reject_other_methods() -> None:
    """Give `Opaque` each remaining special method of a number. Python skips `__getattr__` there."""
    for name in _MEMBERS_OF_NUMBERS.difference(dir(object), vars(Opaque)):
        if name.startswith("__"):
            setattr(
                Opaque,
                name,
                _rejecting(f"applies `{_SYMBOLS.get(name, name)}` to a counter or a time"),
            )
    for name in "__reduce__", "__reduce_ex__", "__sizeof__", "__dir__":
        setattr(Opaque, name, _rejecting("inspects a counter or a time"))


_reject_other_methods()
