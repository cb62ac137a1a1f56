"""Finds what a fixture empties or assigns first, after which a lost change makes no difference.

Only its source shows that, because to clear an empty container changes nothing.
"""

from __future__ import annotations

import ast
import builtins
from collections import OrderedDict, defaultdict, deque
from collections.abc import Iterator, Mapping
from types import FunctionType, ModuleType
from typing import Any, NamedTuple

from happysim.front.plugin.every_order.reach import Variable
from happysim.sandbox.cpython import closure_of, dict_of
from happysim.step.usage.source import UNKNOWN, nodes_of, value_of

_CONTAINERS = (list, dict, set, deque, defaultdict, OrderedDict)


class Reset(NamedTuple):
    """A statement that clears `container`, or assigns `variable` a value made by `classes`."""

    container: Any = None
    variable: Variable | None = None
    classes: tuple[type, ...] = ()


def resets_of(fixture: Any) -> Iterator[Reset]:
    """Yield the resets with which the function `fixture` begins."""
    function = getattr(fixture, "__func__", fixture)
    if type(function) is not FunctionType:
        return
    code = function.__code__
    own = dict.fromkeys([*code.co_varnames, *code.co_cellvars], UNKNOWN)
    names = {**vars(builtins), **function.__globals__, **closure_of(function), **own}
    for statement in _body_of(function):
        match statement:
            case ast.Expr(ast.Constant()) | ast.Global():
                continue
            case ast.Expr(ast.Call(ast.Attribute(owner, "clear"), [], [])):
                container = value_of(owner, names)
                if type(container) in _CONTAINERS:
                    yield Reset(container)
                    continue
            case ast.Assign([target], value):
                variable = _variable_of(target, function, names)
                used = tuple(_values_in(value, names))
                if variable and all(isinstance(each, type) for each in used):
                    yield Reset(variable=variable, classes=used)
                    continue
        return


def _variable_of(
    target: ast.expr, function: FunctionType, names: Mapping[str, Any]
) -> Variable | None:
    """Return the global that `function` assigns as `target`, or None if that is something else."""
    code = function.__code__
    match target:
        case ast.Name(name) if name not in (
            *code.co_varnames,
            *code.co_cellvars,
            *code.co_freevars,
        ):
            return id(function.__globals__), name
        case ast.Attribute(owner, name) if type(value_of(owner, names)) is ModuleType:
            return id(dict_of(value_of(owner, names))), name
    return None


def _values_in(node: ast.AST, names: Mapping[str, Any]) -> Iterator[Any]:
    """Yield the value of each name and chain of attributes in the expression `node`."""
    if isinstance(node, ast.Name | ast.Attribute):
        yield value_of(node, names)
        return
    for child in ast.iter_child_nodes(node):
        yield from _values_in(child, names)


def _body_of(function: FunctionType) -> list[ast.stmt]:
    code = function.__code__
    for node in nodes_of(code):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name == code.co_name:
            return node.body
    return []
