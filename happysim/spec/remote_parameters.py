"""Binds the parameters of a remote method to the fields of a built-in operation.

Names come first: `put(value, key)` is `Put(key, value)`. If they say nothing, or contradict each
other, the parameters are taken in order. A wrong guess would accuse a correct design, so a name
counts only if it has no other common meaning.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import MISSING, fields
from functools import lru_cache
from itertools import permutations
from typing import Any

from happysim.content.codec import field_names
from happysim.spec.objects import Cas, PutIf
from happysim.spec.queue_and_lock import Acquire, Enqueue, Release

_KEYS = ("key", "k")
_VALUES = ("value", "val", "data", "payload")
# These are values in a queue. In a map they may be keys, as in `put(item, count)`.
_ITEMS = (*_VALUES, "item", "element", "job", "task", "message")
# Of a compare-and-swap, by the first word of a name. There `value` and `current` may mean either.
_EXPECTED = ("expect", "expected", "old", "prev", "previous", "compare", "comparand")
_UPDATES = ("update", "updated", "new", "desired", "replacement")
# A lock's parameter with such a name says who takes it, and not which lock that is.
_HOLDER = re.compile(r"(owner|holder|client|caller|requester|session|token|who)(_id|_name)?")
# Only a parameter with such a name says which queue or lock is meant. With one for each caller or
# request, a lock would exclude nobody, and a queue could lose every item.
_SELECTS = re.compile(r"(key|k|name|lock|resource|path|file|queue|topic|channel)(_id|_name|_key)?")
# The methods whose only parameter is a key.
_TAKE_KEY = ("get", "read", "delete", "dequeue")


@lru_cache(maxsize=1024)
def bound_parameters(request: type, operation: type) -> tuple[tuple[str, str], ...] | None:
    """Return the pairs of a field of `operation` and the parameter of `request` that it takes.

    Return None if `request` has too few parameters, or one that `operation` does not take.
    """
    names = field_names(request)
    if operation in (Acquire, Release):
        names = tuple(name for name in names if not _HOLDER.fullmatch(name))
    if not len(required_fields(operation)) <= len(names) <= len(field_names(operation)):
        return None
    in_order = field_names(operation)[: len(names)]
    if operation is Enqueue and names[-1] != "key":
        in_order = in_order[::-1]  # A method takes the name of its queue first.
    key = _key_parameter(request)
    meanings = ["key" if name == key else _meaning(name, operation) for name in names]
    fitting = (order for order in permutations(in_order) if _fits(order, meanings))
    bound = dict(zip(next(fitting, in_order), names, strict=True))
    if has_optional_key(operation) and not _SELECTS.fullmatch(bound.get("key", "key")):
        return None
    return tuple(bound.items())


def has_optional_key(operation: type) -> bool:
    """Return whether `operation` may say which of several queues or locks it is for."""
    return "key" in field_names(operation) and "key" not in required_fields(operation)


def required_fields(operation: type) -> list[str]:
    """Return the names of the fields of `operation` that have no default."""
    return [field.name for field in fields(operation) if field.default is MISSING]


def _key_parameter(request: Any) -> str | None:
    """Return the parameter of `request` that is its key, if the names decide that.

    The other methods of its class count first, because beside `get(user)` the method
    `put(user, key)` stores a user's key.
    """
    names = field_names(request)
    siblings: list[Any] = [getattr(request.happysim_owner, name, None) for name in _TAKE_KEY]
    requests = (it for it in siblings if getattr(it, "happysim_is_request", False))
    keys = [own[0] for own in map(field_names, requests) if len(own) == 1]
    if set(keys).issubset(_KEYS):
        keys += _KEYS
    return next((key for key in keys if key in names), None)


def _meaning(name: str, operation: type) -> str | None:
    """Return the field of `operation`, other than its key, that a parameter's `name` means."""
    if operation not in (Cas, PutIf):
        values = _ITEMS if operation is Enqueue else _VALUES
        return "value" if name.lower() in values else None
    if _first_word(name) in _EXPECTED:
        return "expect"
    return "update" if _first_word(name) in _UPDATES else None


def _first_word(name: str) -> str:
    return name.lower().strip("_").partition("_")[0]


def _fits(order: Sequence[str], meanings: Sequence[str | None]) -> bool:
    return all(meant in (None, field) for field, meant in zip(order, meanings, strict=True))
