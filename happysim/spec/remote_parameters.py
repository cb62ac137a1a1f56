"""Binds the parameters of a remote method to the fields of a built-in operation.

A wrong binding would pass a broken design or accuse a correct one, so positions alone never count.
The usual order needs enough names to rule out every other: `put(path, value)`. Any other order
needs a name for each parameter: `put(value, key)`. Otherwise the user is asked to rename them.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import MISSING, fields
from functools import lru_cache
from itertools import permutations
from typing import Any

from happysim.content.codec import field_names
from happysim.spec.objects import Cas, PutIf, UnknownOperation
from happysim.spec.queue_and_lock import Enqueue

_KEYS = ("key", "k")
_VALUES = ("value", "val", "v", "data", "payload")
# These are values in a queue. In a map they may be keys, as in `put(item, count)`.
_ITEMS = (*_VALUES, "item", "element", "job", "task", "message", "msg")
# Of a compare-and-swap, by the first word of a name. There `value` and `current` may mean either.
_EXPECTED = ("expect", "expected", "old", "prev", "previous", "compare", "comparand")
_UPDATES = ("update", "updated", "new", "desired", "replacement")
_WHOLE_NAMES = {"from_": "expect", "from_value": "expect", "to": "update", "to_value": "update"}
# Only a parameter with such a name says which queue or lock is meant. With one for each caller or
# request, a lock would exclude nobody, and a queue could lose every item. `name` may be either.
_SELECTS = re.compile(
    r"(key|k|lock|resource|path|file|queue|topic|channel)_?(id|name|key|url)?", re.IGNORECASE
)
# The methods whose only parameter is a key.
_TAKE_KEY = ("get", "read", "delete")


@lru_cache(maxsize=1024)
def bound_parameters(request: type, operation: type) -> tuple[tuple[str, str], ...] | None:
    """Return the pairs of a field of `operation` and the parameter of `request` that it takes.

    Return None if `request` has too few parameters, or one that `operation` does not take. Raises
    `UnknownOperation` if their names leave the order in doubt.
    """
    names = field_names(request)
    if not len(required_fields(operation)) <= len(names) <= len(field_names(operation)):
        return None
    order = field_names(operation)[: len(names)]
    if operation is Enqueue:
        order = order[::-1]  # A method takes the name of its queue first.
    if "key" in order and has_optional_key(operation) and not any(map(_SELECTS.fullmatch, names)):
        return None
    if len(names) > 1:
        order = _named_order(request, operation, order)
    return tuple(zip(order, names, strict=True))


def has_optional_key(operation: type) -> bool:
    """Return whether `operation` may say which of several queues or locks it is for."""
    return "key" in field_names(operation) and "key" not in required_fields(operation)


def required_fields(operation: type) -> list[str]:
    """Return the names of the fields of `operation` that have no default."""
    return [field.name for field in fields(operation) if field.default is MISSING]


def _named_order(request: type, operation: type, usual: tuple[str, ...]) -> tuple[str, ...]:
    """Return the field of `operation` for each parameter of `request`, which has several."""
    names = field_names(request)
    keys = _key_parameters(request, operation)
    meanings = ["key" if name in keys else _meaning(name, operation) for name in names]
    fitting = [order for order in permutations(usual) if _fits(order, meanings)]
    if fitting == [usual] or (fitting and None not in meanings):
        return fitting[0]
    raise UnknownOperation(
        f"the names in {request.__name__}({', '.join(names)}) do not say which parameter is which; "
        f"name them as in {request.__name__}({', '.join(usual)}), in any order"
    )


def _key_parameters(request: Any, operation: type) -> Sequence[str]:
    """Return the parameters of `request` whose names say that they are the key of `operation`.

    The other methods of its class count first, because beside `get(user)` the method
    `put(user, key)` stores a user's key.
    """
    names = field_names(request)
    if has_optional_key(operation):
        return [name for name in names if _SELECTS.fullmatch(name)]
    siblings: list[Any] = [getattr(request.happysim_owner, name, None) for name in _TAKE_KEY]
    requests = (it for it in siblings if getattr(it, "happysim_is_request", False))
    keys = [own[0] for own in map(field_names, requests) if len(own) == 1]
    if names[0] in _KEYS:
        return [names[0], *keys]
    return _KEYS if set(keys).issubset(_KEYS) else keys


def _meaning(name: str, operation: type) -> str | None:
    """Return the field of `operation`, other than its key, that a parameter's `name` means."""
    if operation not in (Cas, PutIf):
        values = _ITEMS if operation is Enqueue else _VALUES
        return "value" if name.lower() in values else None
    if _first_word(name) in _EXPECTED:
        return "expect"
    return "update" if _first_word(name) in _UPDATES else _WHOLE_NAMES.get(name)


def _first_word(name: str) -> str:
    return re.split(r"_|(?<=[a-z])(?=[A-Z])", name.strip("_"))[0].lower()


def _fits(order: Sequence[str], meanings: Sequence[str | None]) -> bool:
    return all(meant in (None, field) for field, meant in zip(order, meanings, strict=True))
