"""Freezes the fields of a live node, and reports those that cannot be frozen."""

from __future__ import annotations

from itertools import combinations
from typing import Any

from happysim.content.error_lines import at_line
from happysim.content.freeze import Frozen, can_freeze, freeze, freeze_attributes
from happysim.errors import ProtocolError
from happysim.model.node import Node
from happysim.step.usage.declarations import assignment_of


def freeze_fields(
    node: Node, name: str, where: str, before: tuple[Frozen, ...] = ()
) -> tuple[Frozen, ...]:
    """Return the frozen fields of `node` in order of declaration, without its name.

    `name` is the name that the node must still have, and `where` begins any error message. `before`
    has the earlier frozen fields, which are reused if they are unchanged.
    """
    kind, values = type(node), node.__dict__
    if len(values) != len(kind.happysim_fields) + 1 or values.get("name") != name:
        _check_names(kind, values, name, where)
    # Freeze them together, to detect two fields that share one list.
    frozen = freeze_attributes(values, kind.happysim_fields, before)
    if frozen is not None:
        return frozen
    for field in kind.happysim_fields:
        freeze(values[field], f"{where}: {name}.{field}")
    raise ProtocolError(f"{where}: {_sharing(kind, values, name)}")


def _sharing(kind: type[Node], values: dict[str, Any], name: str) -> str:
    """Say which fields of the node `name` share a mutable object, and what to do."""
    pairs = combinations(kind.happysim_fields, 2)
    pair = next((pair for pair in pairs if not can_freeze(values, pair)), None)
    if pair is not None and "awaiting" in pair and kind.happysim_routines is not None:
        (field,) = set(pair) - {"awaiting"}
        return (
            f"a mutable local that is used after an await is also in a set, or a key, in "
            f"{name}.{field}; keep such objects in a list, or as the values of a dict"
        )
    fields = "" if pair is None else f" ({pair[0]} and {pair[1]})"
    return (
        f"two fields of {name} hold the same list, dict or set{fields}, or another mutable "
        "object; each field must own its value, so store a copy"
    )


def check_fields(node: Node, name: str, where: str) -> None:
    """Raise the error that `freeze_fields` would raise for `node`, if any."""
    values, kind = vars(node), type(node)
    _check_names(kind, values, name, where)
    if not can_freeze(values, kind.happysim_fields):
        freeze_fields(node, name, where)


def _check_names(kind: type[Node], values: dict[str, Any], name: str, where: str) -> None:
    if len(values) == len(kind.happysim_fields) + 1 and values.get("name") == name:
        return
    if values.get("name") != name:
        raise ProtocolError(f"{where}: a node's name ({name!r}) cannot be changed")
    for extra in sorted(set(values) - {"name", *kind.happysim_fields}):
        error = ProtocolError(
            f"{where}: {name}.{extra} is not a declared field of {kind.__name__}; "
            f"declare it in the class with a type: `{extra}: ... = ...`"
        )
        if assignment := assignment_of(kind, extra):
            raise at_line(error, *assignment)
        raise error
    for missing in sorted(set(kind.happysim_fields) - set(values)):
        raise ProtocolError(
            f"{where}: {name}.{missing} was deleted, or an `__init__` did not set it; set it to "
            f"None instead, or drop `__init__` and pass fields as in {kind.__name__}(name, x=1)"
        )
