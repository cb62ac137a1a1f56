"""Functions that outlive an await. They are not plain data, so they are made again, not saved.

These are the conditions of `until` and `quorum=`, and locals that only `def`, `lambda` or `import`
bind. A default such as `n=self.n` must keep its first value, so that is saved in a temporary.
"""

from __future__ import annotations

import ast
import functools
from copy import deepcopy
from typing import Any, NamedTuple

from happysim.model.waiting.compiler.scopes import (
    Names,
    bindings,
    locals_of,
    nonlocals_in,
    parameters_of,
    reads,
)
from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import (
    NOWHERE,
    Block,
    Temporaries,
    defaults_of,
    expression,
    method_called,
    replace_nodes,
    template,
    walk_scope,
    with_followers,
)


class LocalFunction(NamedTuple):
    """How a local is made again: the statements that `remake` it, and the locals that they read."""

    remake: Block
    needs: Names


def local_functions(source: Source, temporaries: Temporaries) -> dict[str, LocalFunction]:
    """Return the locals of the flattened `source` that can be made again.

    Each of their definitions is changed to record in a temporary that it is the current one.
    """
    tree = source.tree
    statements = _defining_statements(tree.body)
    bound = list(bindings(tree.args, *tree.body))
    others = {name for name, node in bound if node not in statements} | nonlocals_in(tree)
    followers: dict[ast.AST, Block] = {}
    found = {}
    for name in (name for name in locals_of(tree) if name not in others):
        current = temporaries.new()
        remake = []
        definitions = [node for bound_name, node in bound if bound_name == name]
        for number, node in enumerate(definitions):
            statement = statements[node]
            again = _again(statement, node, temporaries)
            test = f"if CURRENT == {number}: AGAIN"
            remake += template(test, NOWHERE, CURRENT=current, AGAIN=[again])
            recorded = template(f"CURRENT = {number}", statement, CURRENT=current)
            followers.setdefault(statement, []).extend(recorded)
        found[name] = LocalFunction(remake, reads(*remake))
    tree.body = with_followers(tree.body, followers)
    return found


def _defining_statements(body: Block) -> dict[ast.AST, ast.stmt]:
    """Return the statements that can be repeated without effect, by the node that binds a name."""
    found: dict[ast.AST, ast.stmt] = {}
    for node in walk_scope(*body):
        match node:
            case ast.FunctionDef(decorator_list=[]):
                found[node] = node
            case ast.Assign(targets=[ast.Name() as target], value=ast.Lambda()):
                found[target] = node
            case ast.AnnAssign(target=ast.Name() as target, value=ast.Lambda()):
                found[target] = node
            case ast.Import() | ast.ImportFrom():
                found.update(dict.fromkeys(node.names, node))
    return found


def _again(statement: Any, binding: Any, temporaries: Temporaries) -> ast.stmt:
    """Return a statement that repeats the `binding` of one name by `statement`."""
    again = deepcopy(statement)
    if isinstance(statement, ast.FunctionDef):
        again = _remade(statement, defaults_of(statement), temporaries)
        again.returns = None
        for parameter in parameters_of(again):
            parameter.annotation = None
    elif isinstance(binding, ast.alias):
        again.names = [binding]
    else:
        again.value = _remade(statement.value, defaults_of(statement.value), temporaries)
    result: ast.stmt = again
    return result


def condition_of(
    wait: ast.expr, source: Source, temporaries: Temporaries, functions: Names
) -> ast.expr | None:
    """Return code that makes the function of `until` or of `quorum=` in `wait` again, or None.

    `functions` are the names of the local functions.
    """
    node = _condition_argument(wait, source.host_name)
    match node:
        case ast.Lambda():
            parts = defaults_of(node)
        case ast.Name(id=name) if name in functions or not source.is_local(name):
            parts = []
        case ast.Attribute():
            parts = _receiver(node, source)
        case ast.Call(args=[ast.Name() | ast.Attribute() as function, *arguments]) if (
            source.resolve(node.func) is functools.partial
        ):
            parts = _receiver(function, source) if isinstance(function, ast.Attribute) else []
            parts += [part.value if isinstance(part, ast.Starred) else part for part in arguments]
            parts += [keyword.value for keyword in node.keywords]
        case _:
            return None
    remade: ast.expr = _remade(node, parts, temporaries)
    return remade


def _condition_argument(wait: Any, host_name: str) -> ast.expr | None:
    method = method_called(wait, host_name)
    if method not in ("until", "call_all"):
        return None
    keywords: dict[str, ast.expr] = {keyword.arg: keyword.value for keyword in wait.keywords}
    if method == "call_all":
        return keywords.get("quorum")
    return wait.args[0] if wait.args else keywords.get("condition")


def _receiver(method: ast.Attribute, source: Source) -> list[ast.expr]:
    """Return the object of `method` in a list, unless that is always the same one."""
    root = method.value
    while isinstance(root, ast.Attribute):
        root = root.value
    is_global = isinstance(root, ast.Name) and not source.is_local(root.id)
    return [] if is_global else [method.value]


def _remade(node: Any, parts: list[ast.expr], temporaries: Temporaries) -> Any:
    """Make `node` save the values of its `parts`, and return a copy that reads those values."""
    saving: dict[ast.AST, Any] = {}
    # As the memo of `deepcopy`, this replaces the parts in the copy.
    reading = {}
    for part in parts:
        if not isinstance(part, ast.Constant) and not _stays(part, node):
            name = temporaries.new(part)
            saving[part] = expression("(NAME := VALUE)", part, NAME=name, VALUE=part)
            reading[id(part)] = expression("NAME", part, NAME=name)
    again = deepcopy(node, reading)
    replace_nodes(node, saving)
    return again


def _stays(part: ast.expr, node: ast.AST) -> bool:
    """Return whether `part` is a name in a condition, which no code rebinds during the wait."""
    return isinstance(part, ast.Name) and isinstance(node, ast.Attribute | ast.Call)
