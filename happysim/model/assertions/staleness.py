"""Decides which values may have changed between a failed `assert` and the writing of its text.

The text is written where the exception is caught. By then, each `finally`, `except` and `with` on
its way has run.
"""

from __future__ import annotations

import ast
import dataclasses
from collections.abc import Sequence
from enum import Enum
from functools import lru_cache
from types import CodeType, FrameType, TracebackType
from typing import Any

from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.source_files import syntax_of

_SCALARS = (type(None), bool, int, float, complex, str, bytes, range)
_TRIES = (ast.Try, ast.TryStar)
_WITHS = (ast.With, ast.AsyncWith)
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
# These call the code under test, and leave its data alone.
_CALLERS = ("happysim", "asyncio")
# A deeper value counts as mutable, which keeps the test from overflowing the stack.
_DEPTH_MAX = 20


def has_code_run_since(error: BaseException) -> bool:
    """Return whether code that may change any object has run since `error` was raised."""
    *callers, last = entries_of(error)
    del callers[:1]  # It has caught the error.
    while callers and _package_of(callers[0].tb_frame) in _CALLERS:
        del callers[0]
    return any(_blocks_at(entry.tb_frame.f_code, entry.tb_lineno) for entry in (*callers, last))


def unchanged_locals(entry: TracebackType, statement: ast.Assert, tree: ast.Module) -> set[str]:
    """Return the locals of `entry` that still have the values that its failed `statement` saw.

    `tree` is that of its file. This holds whatever the statement or later code has called.
    """
    frame = entry.tb_frame
    if any(isinstance(block, _TRIES) for block in _blocks_at(frame.f_code, entry.tb_lineno)):
        return set()
    rebound = {node.target.id for node in ast.walk(statement) if isinstance(node, ast.NamedExpr)}
    rebound |= _shared_names(tree)
    read = {node.id for node in ast.walk(statement.test) if isinstance(node, ast.Name)}
    values = frame.f_locals
    return {name for name in read - rebound if name in values and is_immutable(values[name])}


def is_immutable(value: object, depth: int = _DEPTH_MAX) -> bool:
    """Return whether neither `value` nor any part of it can change."""
    kind = type(value)
    if kind in _SCALARS or issubclass(kind, Enum):
        return True
    if not depth:
        return False
    if issubclass(kind, tuple | frozenset):
        parts = [*value]  # type: ignore[misc]
    elif getattr(getattr(kind, "__dataclass_params__", None), "frozen", False):
        parts = [getattr(value, field.name) for field in dataclasses.fields(kind)]  # type: ignore[arg-type]
    else:
        return False
    return all(is_immutable(part, depth - 1) for part in parts)


def _package_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__")).partition(".")[0]


@lru_cache(maxsize=16)
def _shared_names(tree: ast.Module) -> frozenset[str]:
    """Return the variables that a function in `tree` can assign outside its own scope."""
    declarations = (node for node in ast.walk(tree) if isinstance(node, ast.Nonlocal | ast.Global))
    return frozenset(name for node in declarations for name in node.names)


@lru_cache(maxsize=1024)
def _blocks_at(code: CodeType, line: int) -> list[ast.stmt]:
    """Return the `cleanup_blocks` at `line` of `code`, or none if its source is missing."""
    syntax = syntax_of(code.co_filename)
    return cleanup_blocks(syntax.tree, line) if syntax else []


def cleanup_blocks(tree: ast.Module, line: int) -> list[ast.stmt]:
    """Return the `try` and `with` statements that a raise on `line` passes in its function."""
    blocks: list[ast.stmt] = []
    # Breadth-first order puts a statement before those inside it.
    for node in ast.walk(tree):
        if isinstance(node, _FUNCTIONS) and _contains(node.body, line):
            blocks.clear()
        elif isinstance(node, _WITHS) and _contains([node], line):
            blocks.append(node)
        elif isinstance(node, _TRIES):
            rest = [*node.handlers, *node.orelse] if node.finalbody else []
            if _contains([*node.body, *rest], line):
                blocks.append(node)
    return blocks


def _contains(nodes: Sequence[Any], line: int) -> bool:
    return bool(nodes[0].lineno <= line <= nodes[-1].end_lineno)
