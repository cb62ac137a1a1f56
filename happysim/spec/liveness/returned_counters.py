"""Says where an answer has a counter that has lost its name, as in `return True, self.ballot`."""

from __future__ import annotations

import ast
import inspect
from collections.abc import Collection, Iterator
from typing import Any

from happysim.model.waiting.text import answer_names
from happysim.sandbox.source_files import definitions_of
from happysim.worlds.tables.tables import Tables

# The indexes that lead to a value through nested tuples. An exception counts as its arguments.
Path = tuple[int, ...]


def returned_counters(tables: Tables, names: Collection[str]) -> dict[str, set[Path]]:
    """Return the places of the counters called `names`, by the name of an answer: `get.returns`."""
    found: dict[str, set[Path]] = {}
    for node in tables.nodes:
        for version in node.versions:
            for request, handler in version.kind.happysim_handlers.messages.items():
                returns, raises = answer_names(request.__name__)
                for part in _syntax_of(getattr(version.kind, handler, None)):
                    for name, value in _answers_in(part, returns, raises):
                        found.setdefault(name, set()).update(_paths_in(value, names))
    return found


def _syntax_of(handler: Any) -> list[ast.AST]:
    """Return the syntax nodes of `handler`. Without its source, the user can name its answers."""
    function = inspect.unwrap(handler)
    if not hasattr(function, "__code__"):
        return []
    definitions = definitions_of(function.__code__, function.__globals__)
    return [node for definition in definitions for node in ast.walk(definition)]


def _answers_in(part: ast.AST, returns: str, raises: str) -> Iterator[tuple[str, ast.expr]]:
    match part:
        case ast.Return(ast.expr() as value):
            yield returns, value
        case ast.Call(ast.Attribute(attr="respond" | "reply"), [value, *_]):
            yield returns, value
        case ast.Raise(ast.Call(args=arguments)):
            yield raises, ast.Tuple(arguments)


def _paths_in(value: ast.expr, names: Collection[str]) -> Iterator[Path]:
    match value:
        case ast.Name(name) | ast.Attribute(attr=name) if name in names:
            yield ()
        case ast.Tuple(items):
            for index, item in enumerate(items):
                yield from ((index, *path) for path in _paths_in(item, names))
        case ast.BinOp(first, _, second) | ast.IfExp(_, first, second):
            yield from _paths_in(first, names)
            yield from _paths_in(second, names)
        case ast.Call(ast.Name("max" | "min"), operands) | ast.BoolOp(_, operands):
            for operand in operands:
                yield from _paths_in(operand, names)
        case ast.Subscript(whole):
            yield from _paths_in(whole, names)
