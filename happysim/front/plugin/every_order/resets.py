"""Finds the containers that a fixture empties first, after which a lost change makes no difference.

Only its source shows that, because to clear an empty container changes nothing.
"""

from __future__ import annotations

import ast
from collections import OrderedDict, defaultdict, deque
from collections.abc import Iterator
from types import FunctionType
from typing import Any

from happysim.sandbox.cpython import closure_of
from happysim.step.usage.source import nodes_of, value_of

_CONTAINERS = (list, dict, set, deque, defaultdict, OrderedDict)


def cleared_by(fixture: Any) -> Iterator[Any]:
    """Yield the containers that the first statements of the function `fixture` clear."""
    function = getattr(fixture, "__func__", fixture)
    if type(function) is not FunctionType:
        return
    code = function.__code__
    names = {**function.__globals__, **closure_of(function), **dict.fromkeys(code.co_varnames)}
    for statement in _body_of(function):
        match statement:
            case ast.Expr(ast.Constant()):
                continue
            case ast.Expr(ast.Call(ast.Attribute(owner, "clear"), [], [])):
                container = value_of(owner, names)
                if type(container) in _CONTAINERS:
                    yield container
                    continue
        return


def _body_of(function: FunctionType) -> list[ast.stmt]:
    code = function.__code__
    for node in nodes_of(code):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name == code.co_name:
            return node.body
    return []
