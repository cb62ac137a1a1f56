"""Which names a piece of code binds and reads, by Python's rules of scope.

A code object cannot say so on every Python: from 3.12 on, its locals include the variables of its
comprehensions.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from typing import Any

from happysim.model.waiting.compiler.syntax import COMPREHENSIONS, FUNCTIONS, walk_scope

Names = frozenset[str]


def bindings(*nodes: ast.AST) -> Iterator[tuple[str, Any]]:
    """Yield each name that `nodes` bind or delete in their own scope, and the node that does so."""
    in_comprehensions: set[ast.AST] = set()
    for node in walk_scope(*nodes):
        if isinstance(node, ast.comprehension):
            in_comprehensions.update(ast.walk(node.target))
        elif node not in in_comprehensions and (name := name_bound_by(node)):
            yield name, node


def name_bound_by(node: ast.AST) -> str | None:
    """Return the name that `node` itself binds or deletes, if there is one."""
    match node:
        case ast.Name(ctx=ast.Store() | ast.Del()):
            return node.id
        case ast.arg():
            return node.arg
        case ast.alias():
            return node.asname or node.name.partition(".")[0]
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            return node.name
        case ast.ExceptHandler() | ast.MatchAs() | ast.MatchStar():
            return node.name
        case ast.MatchMapping():
            return node.rest
    return None


def bound_by(*nodes: ast.AST) -> Names:
    """Return the names that `nodes` bind or delete in their own scope."""
    return frozenset(name for name, _ in bindings(*nodes))


def parameters_of(function: Any) -> list[ast.arg]:
    """Return the parameters of a `def` or a `lambda`, in the order of its signature."""
    given = function.args
    listed = [*given.posonlyargs, *given.args, given.vararg, *given.kwonlyargs, given.kwarg]
    return [parameter for parameter in listed if parameter is not None]


def locals_of(function: Any) -> list[str]:
    """Return the locals of a `def` or a `lambda`, in the order in which they are first bound."""
    body = _body_of(function)
    declarations = (
        part for part in walk_scope(*body) if isinstance(part, ast.Global | ast.Nonlocal)
    )
    outer = {name for declaration in declarations for name in declaration.names}
    names = [parameter.arg for parameter in parameters_of(function)]
    names += [name for name, _ in bindings(*body) if name not in outer]
    return list(dict.fromkeys(names))


def nonlocals_in(*nodes: ast.AST) -> Names:
    """Return the names that a function in `nodes` can rebind in an outer function."""
    parts = (part for node in nodes for part in ast.walk(node))
    return frozenset(
        name for part in parts if isinstance(part, ast.Nonlocal) for name in part.names
    )


def reads(*nodes: Any) -> Names:
    """Return the names that `nodes` read or delete, also later by a function that they define."""
    found: set[str] = set()
    for node in filter(None, nodes):
        if isinstance(node, ast.Name):
            if not isinstance(node.ctx, ast.Store):
                found.add(node.id)
        elif isinstance(node, FUNCTIONS):
            found |= reads(*_body_of(node)).difference(locals_of(node))
            found |= reads(node.args, getattr(node, "returns", None))
            found |= reads(*getattr(node, "decorator_list", ()))
        elif isinstance(node, COMPREHENSIONS):
            own = bound_by(*(loop.target for loop in node.generators))
            found |= reads(*ast.iter_child_nodes(node)) - own
            found |= reads(node.generators[0].iter)
        else:
            found |= reads(*ast.iter_child_nodes(node))
            if isinstance(node, ast.AugAssign) and isinstance(node.target, ast.Name):
                found.add(node.target.id)
    return frozenset(found)


def _body_of(function: Any) -> list[Any]:
    return [function.body] if isinstance(function, ast.Lambda) else function.body
