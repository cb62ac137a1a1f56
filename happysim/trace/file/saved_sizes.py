"""Reads from the text of a trace how large a field gets in its run.

A replay cannot show that, because fixed code leaves the run early. A file may abbreviate or omit
fields, so the run may have larger sizes than these, but it has reached each of them.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Sequence

from happysim.model.choice import QUOTED
from happysim.spec.bounded_proof import ITEMS, VALUES, Limit
from happysim.trace.file.canonical_values import is_too_large
from happysim.trace.file.changed_fields import UNCHANGED
from happysim.trace.file.format import Trace

# A string, or what is not Python: an omitted part, or a reference inside a connected object.
_MARK = re.compile(rf"{QUOTED}|(?P<omitted>{UNCHANGED})|(?P<again><self[^<>]*>)|(?P<repeated>&)")
# The containers that are written as a call, whose last positional argument has the items.
_CALLED_CONTAINERS = ("frozenset", "deque", "defaultdict", "OrderedDict", "Counter")


def largest_size(trace: Trace, limit: Limit) -> int:
    """Return the largest size that `trace` lists for the field of `limit`, or 0 if it has none."""
    # A connected object is listed by attribute, as in `n1.impl.term`.
    rests = {
        ".".join((limit.node, *limit.path[:depth])): limit.path[depth:]
        for depth in range(1, len(limit.path) + 1)
    }
    listed = {change for step in (trace.first, *trace.steps) for change in step.changed}
    sizes = [0]
    for name, text in listed:
        if name in rests and (value := _parsed(text)) is not None:
            sizes += (_size_of(part, limit) for part in _values_at(value, rests[name], limit))
    return max(sizes)


def _parsed(text: str) -> ast.expr | None:
    """Return the syntax tree of the value `text`, or None if its structure is not certain."""
    if is_too_large(text):
        return None
    for omitted in ("*...", "**..."):
        try:
            value = ast.parse(_as_python(text, omitted), mode="eval").body
        except (SyntaxError, ValueError, MemoryError, RecursionError):
            continue
        # An omission at a deeper level may hide the end of one container and the start of another.
        parts = _entries(_unwrapped(value)) or []
        if sum(map(_is_omitted, parts)) == text.count(UNCHANGED):
            return value
    return None


def _as_python(text: str, omitted: str) -> str:
    replacements = {"omitted": omitted, "again": "None", "repeated": ""}
    return _MARK.sub(lambda mark: replacements.get(mark.lastgroup or "", mark[0]), text)


def _is_omitted(value: ast.expr) -> bool:
    if isinstance(value, ast.Starred):
        return True
    return isinstance(value, ast.Constant) and value.value is ...


def _unwrapped(value: ast.expr) -> ast.expr:
    match value:
        case ast.Call(func=ast.Name(id=kind), args=[*_, items]) if kind in _CALLED_CONTAINERS:
            return items
    return value


def _entries(value: ast.expr) -> list[ast.expr] | None:
    """Return the items of a collection or the values of a dict, or None for any other `value`."""
    if isinstance(value, ast.Dict):
        return value.values
    if isinstance(value, ast.List | ast.Tuple | ast.Set):
        return value.elts
    return None


def _values_at(value: ast.expr, path: Sequence[str], limit: Limit) -> Iterator[ast.expr]:
    value = _unwrapped(value)
    if not path:
        yield value
        return
    for part in _parts_at(value, path[0], limit):
        yield from _values_at(part, path[1:], limit)


def _parts_at(value: ast.expr, step: str, limit: Limit) -> list[ast.expr]:
    """Return the values directly inside `value` to which the `step` of a path leads."""
    match value:
        case ast.Dict(values=parts) if step == VALUES:
            return parts
        case ast.List(elts=parts) | ast.Tuple(elts=parts) | ast.Set(elts=parts) if step == ITEMS:
            return parts
        case ast.Call(func=ast.Name(id=kind), args=parts, keywords=keywords):
            named = {keyword.arg: keyword.value for keyword in keywords}
            names = dict(limit.named_tuples).get(kind, ())
            if len(names) == len(parts):
                named.update(zip(names, parts, strict=True))
            return [named[step]] if step in named else []
    return []


def _size_of(value: ast.expr, limit: Limit) -> int:
    if limit.is_length:
        return sum(not _is_omitted(entry) for entry in _entries(value) or ())
    if limit.is_signed and isinstance(value, ast.UnaryOp):
        value = value.operand
    if isinstance(value, ast.Constant) and type(value.value) is int:
        return value.value
    return 0
