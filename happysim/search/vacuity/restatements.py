"""Recognizes an assertion that only denies its own guard, as `if bad: assert not bad` does.

It says that the guard never holds, so a pass in which it never ran is not vacuous.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Sequence

from happysim.search.vacuity import shapes
from happysim.search.vacuity.helpers import Scope


def denies_guard(
    scope: Scope, header: ast.expr, conditions: Iterable[ast.expr], block: Sequence[ast.stmt]
) -> bool:
    """Return whether a check in `block` may only deny the guard in front of it.

    `header` is the test of that guard, or the variable of its loop. `conditions` are its triggers,
    which may be in helpers, where a node has another name.
    """
    named = {ast.unparse(part) for part in ast.walk(header) if isinstance(part, ast.expr)}
    parts = (part for condition in conditions for part in ast.walk(condition))
    fields = {part.attr for part in parts if isinstance(part, ast.Attribute)}
    for value in _denied_in(block):
        for source in _sources_of(value, scope):
            match source:
                case ast.Attribute(holder, field) | ast.Call(ast.Attribute(holder, field), []):
                    if field in fields and ast.unparse(holder) in named:
                        return True
                case ast.Name() | ast.Call() if ast.unparse(source) in named:
                    return True
    return False


def _denied_in(block: Sequence[ast.stmt]) -> Iterator[ast.expr]:
    """Yield the values that a check in `block` requires to be false, empty or not a constant."""
    for node in shapes.nodes_in(block):
        if not isinstance(node, ast.Assert | ast.Return):
            continue
        match node.test if isinstance(node, ast.Assert) else node.value:
            case ast.UnaryOp(ast.Not(), value):
                yield value
            case ast.Compare(value, [ast.Eq() | ast.Is()], [other]) if shapes.is_empty(other):
                yield value
            case ast.Compare(value) as test if shapes.is_negative(test):
                yield value


def _sources_of(value: ast.expr, scope: Scope) -> Iterator[ast.expr]:
    """Yield `value`, and the values that are empty if it is."""
    yield value
    inner = shapes.source_of(value)
    match value:
        case ast.Name(name):
            inner = scope.assigned(name)
        case ast.Call(ast.Name("len"), [items]):
            inner = items
        case ast.ListComp() | ast.SetComp() | ast.DictComp():
            if not any(loop.ifs for loop in value.generators):
                inner = value.generators[-1].iter
    if inner and (deeper := scope.deeper()):
        yield from _sources_of(inner, deeper)
