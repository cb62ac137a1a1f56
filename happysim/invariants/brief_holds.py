"""Doubts on critical sections that begin and end in one step.

`mutual_exclusion` sees nodes only between their steps, so it would miss such a holder.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from typing import Any

from happysim.invariants.accessors import Accessor, Accessors, unwrapped
from happysim.model.note import Note, doubt, unexplored
from happysim.model.waiting.methods import functions_of
from happysim.sandbox.cpython import names_in
from happysim.sandbox.source_files import definitions_of
from happysim.worlds.world import World

_WAITS = (ast.Await, ast.AsyncWith, ast.AsyncFor)


def brief_holds(read: Accessors, holds: Accessor, start: World) -> Iterator[Note]:
    """Yield a doubt for each method that sets and clears a flag of `holds` without a wait.

    It looks at the classes in the initial state `start` that `read` covers.
    """
    classes = dict.fromkeys(kind for kinds in start.node_classes.values() for kind in kinds)
    for kind in filter(read.covers, classes):
        for method, field in _brief_flags(kind, _names_read(holds)):
            place = f"{kind.__name__}.{method}"
            brief = f"mutual_exclusion skips the critical section of {place}"
            note = unexplored(f"{brief}, which sets and clears `{field}` in one step", brief)
            answer = "wait inside it, as with `await host.sleep(1)`, or clear it in another handler"
            yield doubt(note, answer, waiver=f"skipped:{place}")


def _names_read(holds: Accessor) -> frozenset[str]:
    if isinstance(holds, str):
        return frozenset([holds])
    code = getattr(unwrapped(holds), "__code__", None)
    return frozenset() if code is None else names_in(code)


def _brief_flags(kind: Any, fields: frozenset[str]) -> list[tuple[str, str]]:
    """Return each method of `kind` with each of the `fields` that it sets only briefly."""
    found = set()
    latest = {method: function.__qualname__ for method, function in functions_of(kind)}
    for method, function in functions_of(kind):
        # An overridden method may never run.
        if function.__qualname__ != latest[method]:
            continue
        for definition in definitions_of(function.__code__):
            for part in ast.walk(definition):
                for block in getattr(part, "body", None), getattr(part, "orelse", None):
                    if isinstance(block, list):
                        found |= {(method, field) for field in _set_and_cleared(block) & fields}
    return sorted(found)


def _set_and_cleared(block: list[ast.stmt]) -> set[str]:
    """Return the fields that `block` sets and then clears, without a wait in between."""
    raised: set[str] = set()
    found = set()
    for statement in _in_sequence(block):
        match statement:
            case ast.Assign([ast.Attribute(ast.Name("self"), field)], ast.Constant(False | None)):
                found |= raised & {field}
            case ast.Assign([ast.Attribute(ast.Name("self"), field)], value) if _may_hold(value):
                if _contains([value], _WAITS):
                    raised.clear()
                raised.add(field)
            case _ if _contains([statement], (ast.Return,)) or _always_waits(statement):
                raised.clear()
    return found


def _always_waits(statement: ast.stmt) -> bool:
    """Return whether `statement` waits. An `if` must do that in its test, or in both branches."""
    if isinstance(statement, ast.If) and not _contains([statement.test], _WAITS):
        return _contains(statement.body, _WAITS) and _contains(statement.orelse, _WAITS)
    return _contains([statement], _WAITS)


def _contains(nodes: Sequence[ast.AST], kinds: tuple[type, ...]) -> bool:
    return any(isinstance(part, kinds) for node in nodes for part in ast.walk(node))


def _may_hold(value: ast.expr) -> bool:
    """Return whether `value` is True, or is computed, as a token is."""
    return not isinstance(value, ast.Constant) or value.value is True


def _in_sequence(block: list[ast.stmt]) -> Iterator[ast.stmt]:
    for statement in block:
        yield statement
        if isinstance(statement, ast.Try):
            yield from statement.finalbody
