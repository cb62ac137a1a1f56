"""Compares the arguments of a client's request with the annotations of its remote method.

No check has tried what a real client sends, and a handler that raises stops its node. Only plain
mismatches count, because Python does not enforce annotations, and they are often loose.
"""

from __future__ import annotations

import dataclasses
from enum import Enum
from numbers import Number
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin

from happysim.content.codec import cache_by_class
from happysim.sim.runtime.values import hints_of

_NUMBERS = (bool, int, float)
_EXACT = (NoneType, str, bytes, tuple, frozenset)

_hints = cache_by_class(hints_of)


def wrong_argument(message: Any) -> str:
    """Say which argument of the request `message` has a wrong type, or else return ""."""
    request = type(message)
    if not hasattr(request, "happysim_is_request"):
        return ""
    for field in dataclasses.fields(message):
        value = getattr(message, field.name)
        hint = _hints(request)[field.name]
        if value is not field.default and not _fits(value, hint):
            wanted = hint.__name__ if isinstance(hint, type) else hint
            return f"{request.__name__}: {field.name} must be {wanted}, not {value!r:.60}"
    return ""


def _fits(value: Any, hint: Any) -> bool:
    kind = get_origin(hint) or hint
    arguments = get_args(hint)
    if kind in (Union, UnionType):
        return any(_fits(value, option) for option in arguments)
    if kind in _NUMBERS:
        return isinstance(value, Number)
    if not _is_checked(kind):
        return True
    if not isinstance(value, kind):
        return False
    if kind is frozenset or (kind is tuple and ... in arguments):
        return not arguments or all(_fits(item, arguments[0]) for item in value)
    if kind is tuple and len(arguments) == len(value):
        return all(map(_fits, value, arguments))
    return True


def _is_checked(kind: Any) -> bool:
    if not isinstance(kind, type):
        return False
    return kind in _EXACT or issubclass(kind, Enum) or dataclasses.is_dataclass(kind)
