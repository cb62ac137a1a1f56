"""Selects the mutants to run: those in a file's protocol, not in the properties beside it."""

from __future__ import annotations

import ast
from collections.abc import Collection

from happysim.front.commands.mutate.mutants import Mutant, mutants

PRAGMA = "pragma: no mutate"


def wanted_mutants(source: str, nodes: Collection[str] | None) -> list[Mutant]:
    """Return the mutants of `source`, except on lines marked `# pragma: no mutate`.

    If the names of node classes are given in `nodes`, only the code that those use is mutated.
    """
    lines = source.split("\n")
    found = [
        each
        for each in mutants(source, assignments=True)
        if not any(PRAGMA in lines[at - 1] for at in each.lines)
    ]
    if nodes is None:
        return found
    inside = protocol_lines(source, nodes)
    return [each for each in found if each.line in inside]


def protocol_lines(source: str, nodes: Collection[str]) -> set[int]:
    """Return the line numbers in `source` of the protocol, as opposed to its properties.

    The protocol is the classes named in `nodes`, all coroutines, and everything that they refer to.
    """
    left = ast.parse(source).body
    used = {*nodes, *(each.name for each in left if isinstance(each, ast.AsyncFunctionDef))}
    lines: set[int] = set()
    while found := [each for each in left if used & _defined(each)]:
        left = [each for each in left if each not in found]
        for statement in found:
            lines.update(range(statement.lineno, (statement.end_lineno or 0) + 1))
            used.update(each.id for each in ast.walk(statement) if isinstance(each, ast.Name))
    return lines


def _defined(statement: ast.stmt) -> set[str]:
    if isinstance(statement, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
        return {statement.name}
    if isinstance(statement, ast.Assign | ast.AnnAssign):
        names = [each for each in ast.walk(statement) if isinstance(each, ast.Name)]
        return {each.id for each in names if isinstance(each.ctx, ast.Store)}
    return set()
