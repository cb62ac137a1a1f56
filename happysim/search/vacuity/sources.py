"""The syntax trees of the user's functions, and the values of the names in them."""

from __future__ import annotations

import ast
import dis
from functools import lru_cache
from types import CodeType, FunctionType
from typing import Any, TypeGuard

from happysim.sandbox.cpython import closure_of, nested_code
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.reachable_code import ReachableCode
from happysim.sandbox.source_files import syntax_of

Definition = ast.FunctionDef | ast.Lambda
_NOT_USERS = (Owner.ENGINE, Owner.PROTOCOL, Owner.PYTHON)


def is_users(function: object) -> TypeGuard[FunctionType]:
    """Return whether `function` is a plain function that ships with neither happysim nor Python."""
    return (
        type(function) is FunctionType
        and owner_of_file(function.__code__.co_filename) not in _NOT_USERS
    )


@lru_cache(maxsize=1024)
def definition_of(code: CodeType, file: str) -> Definition | None:
    """Return the syntax of `code`, or None if its `file` does not have it exactly once."""
    syntax = syntax_of(file)
    definitions = _definitions(syntax.tree) if syntax else {}
    found = definitions.get((code.co_name, code.co_firstlineno, code.co_argcount), [])
    if len(found) > 1:
        names = list(code.co_varnames[: code.co_argcount])
        found = [definition for definition in found if _parameters_of(definition) == names]
    return found[0] if len(found) == 1 else None


def _parameters_of(definition: Definition) -> list[str]:
    return [parameter.arg for parameter in (*definition.args.posonlyargs, *definition.args.args)]


@lru_cache(maxsize=32)
def _definitions(tree: ast.AST) -> dict[tuple[str, int, int], list[Definition]]:
    found: dict[tuple[str, int, int], list[Definition]] = {}
    for node in ast.walk(tree):
        if isinstance(node, Definition):
            line = min(each.lineno for each in (node, *getattr(node, "decorator_list", ())))
            count = len(_parameters_of(node))
            found.setdefault((getattr(node, "name", "<lambda>"), line, count), []).append(node)
    return found


def value_of(node: ast.expr, function: FunctionType) -> Any:
    """Return the value of a name or a dotted name in `function`; None if it is computed there."""
    if isinstance(node, ast.Attribute):
        return getattr(value_of(node.value, function), "__dict__", {}).get(node.attr)
    if not isinstance(node, ast.Name):
        return None
    code, name = function.__code__, node.id
    if name in code.co_freevars:
        return closure_of(function).get(name)
    if name in (*code.co_varnames, *code.co_cellvars):
        parameters = reversed(code.co_varnames[: code.co_argcount])
        defaults = dict(zip(parameters, reversed(function.__defaults__ or ()), strict=False))
        return (defaults | (function.__kwdefaults__ or {})).get(name)
    return function.__globals__.get(name)


@lru_cache(maxsize=1024)
def unused_parameters(code: CodeType) -> tuple[str, ...]:
    """Return the named parameters that `code` never reads."""
    if not {"locals", "vars", "eval"}.isdisjoint(code.co_names):
        return ()
    read = {*code.co_cellvars}
    for step in dis.get_instructions(code):
        if "LOAD_FAST" in step.opname:
            read.update(step.argval if isinstance(step.argval, tuple) else [step.argval])
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    return tuple(name for name in parameters if name not in read)


def ignores_arguments(function: FunctionType) -> bool:
    """Return whether `function` reads none of its arguments, as `lambda world: True` does."""
    code = function.__code__
    return len(unused_parameters(code)) == code.co_argcount + code.co_kwonlyargcount


def attributes_read_by(function: FunctionType) -> set[str]:
    """Return the names of the attributes that `function` and its helpers read."""
    functions = ReachableCode([function]).functions
    codes = (code for each in functions for code in nested_code(each.__code__))
    steps = (step for code in codes for step in dis.get_instructions(code))
    return {step.argval for step in steps if step.opname in ("LOAD_ATTR", "LOAD_METHOD")}
