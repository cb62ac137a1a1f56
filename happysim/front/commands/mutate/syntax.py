"""Small questions about syntax trees, for the operators and for the selection of mutants."""

from __future__ import annotations

import ast
from collections.abc import Iterator

Function = ast.FunctionDef | ast.AsyncFunctionDef
_CHANGING_METHODS = frozenset(
    {"add", "append", "clear", "discard", "extend", "insert", "pop", "remove", "update"}
)


def last_name(node: ast.AST) -> str:
    """Return `c` for `a.b.c`, `c` or a call of either, and "" for any other expression."""
    match node:
        case ast.Call(func=inner) | ast.Await(value=inner):
            return last_name(inner)
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name
    return ""


def names_in(node: ast.AST) -> set[str]:
    """Return the variables that the tree `node` mentions."""
    return {inner.id for inner in ast.walk(node) if isinstance(inner, ast.Name)}


def calls_in(node: ast.AST) -> Iterator[ast.Call]:
    """Yield the calls in the tree `node`."""
    return (inner for inner in ast.walk(node) if isinstance(inner, ast.Call))


def lines_of(node: ast.stmt | ast.expr) -> range:
    """Return the line numbers of `node`, with its decorators."""
    first = min(part.lineno for part in (node, *getattr(node, "decorator_list", ())))
    return range(first, (node.end_lineno or node.lineno) + 1)


def lines_of_class(source: str, line: int) -> set[int]:
    """Return the line numbers of the top-level class of `source` at `line`, if there is one."""
    classes = [node for node in ast.parse(source).body if isinstance(node, ast.ClassDef)]
    return {at for node in classes if line in lines_of(node) for at in lines_of(node)}


def written_fields(node: ast.AST) -> list[str]:
    """Return the attributes of `self` that the tree `node` assigns or changes in place."""
    changed: list[ast.expr] = []
    for inner in ast.walk(node):
        match inner:
            case ast.Attribute(ctx=ast.Store()) | ast.Subscript(ctx=ast.Store() | ast.Del()):
                changed.append(inner)
            case ast.Call(func=ast.Attribute(value=owner, attr=name)) if name in _CHANGING_METHODS:
                changed.append(owner)
    return [*dict.fromkeys(filter(None, map(_field_of, changed)))]


def _field_of(target: ast.expr) -> str:
    match target:
        case ast.Attribute(value=ast.Name(id="self"), attr=name):
            return name
        case ast.Attribute(value=inner) | ast.Subscript(value=inner):
            return _field_of(inner)
    return ""
