"""What the scheduler must know of a method before it runs: its first wait, and what it catches."""

from __future__ import annotations

import ast
import builtins
from collections.abc import Iterator
from types import FunctionType
from typing import Any, NamedTuple

from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import walk_scope
from happysim.sandbox.cpython import closure_of


class Clause(NamedTuple):
    """An `except` that guards the `lines`. `path` has the parts of one dotted name in it."""

    lines: range
    path: tuple[str, ...]


def begins_with_sleep(source: Source) -> bool:
    """Return whether the method sleeps before it does anything, or reads anything that can change.

    Nothing can then distinguish a run that has just begun from one that has not.
    """
    body = source.tree.body
    if ast.get_docstring(source.tree) is not None:
        body = body[1:]
    match body:
        case [ast.While(test=ast.Constant(value=True), body=inner), *_]:
            body = inner
    match body:
        case [ast.Expr(ast.Await(ast.Call(ast.Attribute(ast.Name(host), "sleep")) as call)), *_]:
            arguments = [*call.args, *(keyword.value for keyword in call.keywords)]
            return host == source.host_name and all(map(_is_fixed, arguments))
    return False


def _is_fixed(node: ast.expr) -> bool:
    if isinstance(node, ast.Tuple):
        return all(map(_is_fixed, node.elts))
    return isinstance(node, ast.Constant | ast.Name)


def except_clauses(source: Source) -> tuple[Clause, ...]:
    """Return a `Clause` for each class that the method names after an `except`."""
    clauses = []
    for node in walk_scope(*source.tree.body):
        if isinstance(node, ast.Try):
            last = node.body[-1]
            lines = range(node.body[0].lineno, (last.end_lineno or last.lineno) + 1)
            for handler in node.handlers:
                clauses += [Clause(lines, path) for path in _paths_in(handler.type)]
    return tuple(clauses)


def _paths_in(node: ast.expr | None) -> Iterator[tuple[str, ...]]:
    if isinstance(node, ast.Name):
        yield (node.id,)
    elif isinstance(node, ast.Attribute):
        yield from ((*path, node.attr) for path in _paths_in(node.value))
    elif isinstance(node, ast.Tuple):
        for element in node.elts:
            yield from _paths_in(element)


def caught_at(
    line: int, clauses: tuple[Clause, ...], function: FunctionType
) -> Iterator[type[BaseException]]:
    """Yield the classes that those `clauses` of `function` name which guard `line`.

    `Exception` and its base are left out, because they name no failure in particular.
    """
    variables = {**vars(builtins), **function.__globals__, **closure_of(function)}
    for clause in clauses:
        if line in clause.lines:
            first, *attributes = clause.path
            value: Any = variables.get(first)
            for attribute in attributes:
                value = getattr(value, attribute, None)
            for kind in value if isinstance(value, tuple) else (value,):
                is_error = isinstance(kind, type) and issubclass(kind, BaseException)
                if is_error and not issubclass(Exception, kind):
                    yield kind
