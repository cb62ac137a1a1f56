"""The names that the code of a node class uses, by which a search knows what it cannot read."""

from __future__ import annotations

from typing import Any

from happysim.sandbox.cpython import names_in, nested_code
from happysim.sandbox.reachable_code import ReachableCode

# The methods that `dataclass` writes name every field.
_OF_DATACLASS = ("__init__", "__eq__", "__hash__", "__repr__")


def names_used_by(kind: Any) -> set[str]:
    """Return the attributes and globals that the user's code of the node class `kind` names."""
    members = [member for base in kind.__mro__ for member in vars(base).values()]
    guards = [action.when for action in kind.happysim_handlers.actions.values()]
    names: set[str] = set()
    for function in ReachableCode([kind, *members, *guards]).functions:
        if function.__name__ not in _OF_DATACLASS:
            names.update(*map(names_in, nested_code(function.__code__)))
    return names
