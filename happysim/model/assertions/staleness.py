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
from types import FrameType, ModuleType, TracebackType
from typing import Any

from happysim.model.host import Host
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.source_files import parsed, source_at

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
    return any(map(_blocks_run_in, (*callers, last)))


def unchanged_locals(entry: TracebackType, statement: ast.Assert, tree: ast.Module) -> set[str]:
    """Return the locals of `entry` that still have the values that its failed `statement` saw.

    `tree` is that of its file. This holds whatever the statement or later code has called.
    """
    frame = entry.tb_frame
    if any(isinstance(block, _TRIES) for block in _blocks_run_in(entry)):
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


def _blocks_run_in(entry: TracebackType) -> list[ast.stmt]:
    """Return the `cleanup_blocks` at `entry` whose code a failed assertion may have run."""
    blocks = _blocks_at(source_at(entry.tb_frame), entry.tb_lineno)
    return [block for block in blocks if not _lets_pass(block, entry.tb_frame)]


def _lets_pass(block: ast.stmt, frame: FrameType) -> bool:
    """Return whether `block` in `frame` runs none of the user's code for a failed assertion."""
    if isinstance(block, ast.AsyncWith):
        return all(_is_lock_of_host(item.context_expr, frame) for item in block.items)
    if not isinstance(block, _TRIES) or block.finalbody:
        return False
    for handler in block.handlers:
        names = handler.type.elts if isinstance(handler.type, ast.Tuple) else [handler.type]
        for kind in (_global_at(name, frame) for name in names):
            if type(kind) is not type or kind in AssertionError.__mro__:
                return False
    return True


def _is_lock_of_host(node: ast.expr, frame: FrameType) -> bool:
    match node:
        case ast.Call(func=ast.Attribute(value=ast.Name(id=owner), attr="lock")):
            return issubclass(type(frame.f_locals.get(owner)), Host)
    return False


def _global_at(node: ast.expr | None, frame: FrameType) -> object:
    """Return the value of `node` if it is a global of `frame` or a module's, and otherwise None."""
    if isinstance(node, ast.Attribute):
        owner = _global_at(node.value, frame)
        return vars(owner).get(node.attr) if type(owner) is ModuleType else None
    code = frame.f_code
    variables = (*code.co_varnames, *code.co_cellvars, *code.co_freevars)
    if not isinstance(node, ast.Name) or node.id in variables:
        return None
    return frame.f_globals.get(node.id, frame.f_builtins.get(node.id))


@lru_cache(maxsize=1024)
def _blocks_at(source: str, line: int) -> list[ast.stmt]:
    """Return the `cleanup_blocks` at `line` of the module `source`, or none if that is missing."""
    syntax = parsed(source)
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
