"""Finds the file and line at which a property is defined."""

from __future__ import annotations

import ast
import re
import sys
from functools import lru_cache
from pathlib import Path

from happysim.front.reporting.errors_as_text import short_path
from happysim.spec.property import Property

_VARIABLE = re.compile(r"\w*")


def place_of(prop: Property, file: Path | None = None) -> str:
    """Return the `path:line` of `prop` in `file`, by default the file of its function."""
    if file is None:
        name = getattr(sys.modules.get(prop.module), "__file__", None)
        if name is None:
            return ""
        file = Path(name)
    line = line_of(prop, file)
    return f"{short_path(file.absolute())}{f':{line}' if line else ''}"


def line_of(prop: Property, file: Path) -> int | None:
    """Return the line of `file` that decorates the function of `prop`, or that assigns it."""
    code = getattr(prop.function, "__code__", None)
    variable = _VARIABLE.findall(prop.name)[0]
    first = code.co_firstlineno if code and Path(code.co_filename) == file.absolute() else None
    if code and first and code.co_name == variable:
        return int(first)
    try:
        lines = _bindings(file.read_bytes())
    except (OSError, SyntaxError, ValueError):  # It has changed since it was imported.
        return first
    return lines.get(variable, first)


@lru_cache(maxsize=16)
def _bindings(source: bytes) -> dict[str, int]:
    """Return, for each global of `source`, the line of the last statement that binds it."""
    return {name: each.lineno for each in ast.parse(source).body for name in _bound_by(each)}


def _bound_by(statement: ast.stmt) -> list[str]:
    if isinstance(statement, ast.FunctionDef | ast.ClassDef):
        return [statement.name]
    names = (node for node in ast.walk(statement) if isinstance(node, ast.Name))
    return [name.id for name in names if isinstance(name.ctx, ast.Store)]
