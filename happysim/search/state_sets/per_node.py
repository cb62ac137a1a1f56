"""Recognizes by its form a state constraint that is a condition on each node alone.

Any other is tested on every combination of local states, which can cost far more than the proof.
The form is that of the bounds that a check offers: `all(... for node in world.nodes(...))`, or
several of those joined by `and`, in which nothing else names `world`.
"""

from __future__ import annotations

import ast
import warnings
from types import FunctionType

from happysim.sandbox.cpython import nested_code
from happysim.sandbox.source_files import Function, definitions_of, source_of


def is_per_node(function: object) -> bool:
    """Return True if the form of `function` shows that it accepts or rejects each node alone."""
    if type(function) is not FunctionType or function.__code__.co_argcount != 1:
        return False
    code = function.__code__
    if "all" in function.__globals__ or "all" in (*code.co_freevars, *code.co_varnames):
        return False
    definitions = definitions_of(code, function.__globals__)
    if not definitions or not all(_has_form(each, code.co_varnames[0]) for each in definitions):
        return False
    # The file may have been edited since its import.
    source = source_of(code.co_filename, function.__globals__)
    flags = ast.PyCF_ALLOW_TOP_LEVEL_AWAIT  # For the cell of a notebook.
    try:
        with warnings.catch_warnings(action="ignore"):
            module = compile(source, code.co_filename, "exec", flags, dont_inherit=True)
    except SyntaxError:
        return False
    return code in nested_code(module)


def _has_form(definition: Function, world: str) -> bool:
    result = _only_expression(definition)
    if result is None or any(isinstance(part, ast.NamedExpr) for part in ast.walk(result)):
        return False
    is_conjunction = isinstance(result, ast.BoolOp) and isinstance(result.op, ast.And)
    parts = result.values if isinstance(result, ast.BoolOp) and is_conjunction else [result]
    return all(_is_for_all_nodes(part, world) for part in parts)


def _only_expression(definition: Function) -> ast.expr | None:
    """Return what `definition` returns, if it does nothing else."""
    if isinstance(definition, ast.Lambda):
        return definition.body
    has_docstring = ast.get_docstring(definition) is not None
    match definition.body[has_docstring:]:
        case [ast.Return(value)]:
            return value
    return None


def _is_for_all_nodes(part: ast.expr, world: str) -> bool:
    match part:
        case ast.Call(ast.Name("all"), [ast.GeneratorExp(_, [first, *_])], []):
            uses = sum(isinstance(each, ast.Name) and each.id == world for each in ast.walk(part))
            return uses == _uses_in_list_of_nodes(first.iter, world) > 0
    return False


def _uses_in_list_of_nodes(nodes: ast.expr, world: str) -> int:
    """Return how often `nodes` names `world` to list some nodes, or 0 if it has another form."""
    match nodes:
        case ast.Call(ast.Attribute(ast.Name(name), "nodes")) if name == world:
            return 1
        case ast.List(items) if all(_is_node(item, world) for item in items):
            return len(items)
    return 0


def _is_node(item: ast.expr, world: str) -> bool:
    match item:
        case ast.Subscript(ast.Name(name), ast.Constant()):
            return name == world
        case ast.Call(ast.Attribute(ast.Name(name), "node"), [_, ast.Constant()]):
            return name == world
    return False
