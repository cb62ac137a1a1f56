"""The names that the code of a node class uses, by which a search knows what it cannot read."""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Collection, Iterator
from operator import attrgetter
from types import FunctionType
from typing import Any

from happysim.sandbox.cpython import closure_of, instructions, names_in, nested_code
from happysim.sandbox.reachable_code import ReachableCode

# The methods that `dataclass` writes name every field.
_OF_DATACLASS = ("__init__", "__eq__", "__hash__", "__repr__")
# With one of these, code gets all attributes of an object without naming any.
_READS_ALL = frozenset(
    {"__dict__", "__dataclass_fields__", "__getstate__", "asdict", "astuple", "getmembers"}
)
# So it does with these built-ins, whose names are also common for fields.
_LISTS_ALL = ("vars", "dir")
# A string that names attributes: a dotted name, or a field of `str.format`.
_PATHS = re.compile(r"\A[\w.]+\Z|\{[\w.]+")


def names_used_by(kind: Any, others: Collection[object] = ()) -> set[str]:
    """Return the attributes and globals that the node class `kind`, or the code `others`, names."""
    functions = _written(_code_of(kind, others))
    return {name for function in functions for name in names_in(function.__code__)}


def may_read(kind: Any, fields: Collection[str]) -> bool:
    """Return whether the user's code of the node class `kind` may read one of its `fields`.

    It may if it names one, also in a string, or lists the attributes of any object. A name that
    is put together from pieces is not noticed.
    """
    reached = _code_of(kind)
    if any(value is dataclasses.fields for value in reached.values):
        return True
    names: set[str] = set()
    for function in _written(reached):
        if _lists_attributes(function):
            return True
        names.update(names_in(function.__code__))
        names.update(_names_in_strings(_constants_of(function, kind)))
    return not (names.isdisjoint(fields) and names.isdisjoint(_READS_ALL))


def _lists_attributes(function: FunctionType) -> bool:
    if names_in(function.__code__).isdisjoint(_LISTS_ALL):
        return False
    steps = (step for code in nested_code(function.__code__) for step in instructions(code))
    return any(step.opname == "LOAD_GLOBAL" and step.argval in _LISTS_ALL for step in steps)


def _code_of(kind: Any, others: Collection[object] = ()) -> ReachableCode:
    members = [member for base in kind.__mro__ for member in vars(base).values()]
    guards = [action.when for action in kind.happysim_handlers.actions.values()]
    return ReachableCode([kind, *members, *guards, *others])


def _written(reached: ReachableCode) -> list[FunctionType]:
    return [function for function in reached.functions if function.__name__ not in _OF_DATACLASS]


def _constants_of(function: FunctionType, kind: type) -> list[object]:
    """Return the literals of `function`, and the globals and members of `kind` that it names."""
    found = [literal for code in nested_code(function.__code__) for literal in code.co_consts]
    found += [*closure_of(function).values(), *(function.__defaults__ or ())]
    for namespace in (function.__globals__, *map(vars, kind.__mro__)):
        found += [namespace[name] for name in names_in(function.__code__) & namespace.keys()]
    return found


def _names_in_strings(values: Collection[object]) -> Iterator[str]:
    """Yield the attributes that the strings among `values` name, also those in a collection."""
    for value in values:
        if type(value) is attrgetter:
            yield from re.findall(r"\w+", repr(value))
            continue
        is_collection = type(value) in (tuple, list, set, frozenset)
        for item in value if is_collection else [value]:  # type: ignore[attr-defined]
            if type(item) is str:
                yield from re.findall(r"\w+", " ".join(_PATHS.findall(item)))
