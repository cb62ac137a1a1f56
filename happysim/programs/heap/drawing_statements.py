"""Finds the statements of a source file that assign a random value when a module or object is made.

This serves for the draws that `sandbox/entropy_log.py` lacks: those of `random` and `os.getpid`,
and any from before happysim was imported or from the body of a test.
"""

from __future__ import annotations

import ast
import re
from collections import Counter
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from happysim.sandbox.source_files import parsed, source_of

_DRAWING = re.compile(
    r"uuid\.uuid[1467]|os\.(urandom|getpid)|secrets\.(token|rand|choice)\w*|random\.(?!System)\w+"
)
_MODULES = re.compile(r"\b(uuid|secrets|random|urandom|getpid)\b")


class Statement(NamedTuple):
    """An assignment in `scope`, on the line `number`, of a value that comes from `function`.

    `is_certain` says that the variable can get no other value.
    """

    scope: str
    number: int
    function: str
    is_certain: bool


@lru_cache(maxsize=4096)
def drawing_statement(file: str, holder: str, variable: str) -> Statement | None:
    """Return the last assignment of a random value to `variable` of `holder` in `file`, or None.

    The holder is the qualified name of a class, "<module>", or "<locals>" for any function.
    """
    names, assignments = _parsed(file)
    named = [assignment for assignment in assignments if assignment[2] == variable]
    counts = Counter(scope for _, scope, _, _ in named)
    for its_holder, scope, _, value in reversed(named):
        if its_holder == holder and (function := _drawn_by(value, names)):
            has_choice = any(isinstance(node, ast.BoolOp | ast.IfExp) for node in ast.walk(value))
            return Statement(scope, value.lineno, function, counts[scope] == 1 and not has_choice)
    return None


@lru_cache(maxsize=16)
def _parsed(file: str) -> tuple[dict[str, str], list[tuple[str, str, str, ast.expr]]]:
    """Return the full names behind the names in `file`, and its `_assignments`."""
    source = source_of(file)
    syntax = parsed(source) if _MODULES.search(source) else None
    if syntax is None:
        return {}, []
    tree = syntax.tree
    # The full names behind the file's imports, and behind its own functions that return a draw.
    names: dict[str, str] = {}
    statements: list[ast.AST] = [tree]
    for node in statements:
        statements += [
            part for part in ast.iter_child_nodes(node) if not isinstance(part, ast.expr)
        ]
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            names.update((each.asname or each.name, prefix + each.name) for each in node.names)
    if "random.seed(" in source:
        names = {name: full for name, full in names.items() if not full.startswith("random")}
    for node in tree.body:
        last = node.body[-1] if isinstance(node, ast.FunctionDef) else None
        if isinstance(last, ast.Return) and (function := _drawn_by(last, names)):
            names[vars(node)["name"]] = function
    return names, list(_assignments(tree, "<module>", "<module>"))


def _drawn_by(expression: ast.AST, names: dict[str, str]) -> str:
    """Return the full name of a random function that `expression` calls, or an empty string."""
    for node in ast.walk(expression):
        if isinstance(node, ast.Call) and isinstance(node.func, ast.Name | ast.Attribute):
            first, dot, rest = ast.unparse(node.func).partition(".")
            function = names.get(first, "") + dot + rest
            if _DRAWING.fullmatch(function) and not (function == "random.Random" and node.args):
                return function
    return ""


def _assignments(
    node: ast.AST, holder: str, scope: str
) -> Iterator[tuple[str, str, str, ast.expr]]:
    """Yield the holder, scope, variable and value of each assignment in `node`."""
    outer = "" if scope == "<module>" else f"{scope}."
    for each in ast.iter_child_nodes(node):
        if isinstance(each, ast.ClassDef):
            name = f"{outer}<locals>.{each.name}" if holder == "<locals>" else outer + each.name
            yield from _assignments(each, name, name)
        elif isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef):
            yield from _assignments(each, "<locals>", outer + each.name)
        elif isinstance(each, ast.Assign | ast.AnnAssign) and each.value is not None:
            kind, _, method = scope.rpartition(".")
            for target in each.targets if isinstance(each, ast.Assign) else [each.target]:
                if isinstance(target, ast.Name):
                    yield holder, scope, target.id, each.value
                elif isinstance(target, ast.Attribute) and method in ("__init__", "__post_init__"):
                    yield kind, scope, target.attr, each.value
        elif not isinstance(each, ast.expr):
            yield from _assignments(each, holder, scope)
