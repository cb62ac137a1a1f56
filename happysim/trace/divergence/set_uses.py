"""Escape analysis of source code: may it see the order of a set that it makes?

Two runs cannot rule that out, because half of all hash seeds give two strings the same order.
A set is harmless only if each use of it is known to ignore the order. Variables and attributes of
one name count as one, in all modules. So the analysis errs towards yes.
"""

from __future__ import annotations

import ast
import warnings
from collections.abc import Iterable

_CLASSES = frozenset({"set", "frozenset", "Set", "FrozenSet"})
# With a key, `sorted`, `min` and `max` break ties by the order.
_UNORDERED_FUNCTIONS = _CLASSES | {"len", "bool", "sorted", "min", "max", "isinstance"}
_UNORDERED_METHODS = frozenset(
    {"add", "discard", "remove", "clear", "update", "issubset", "issuperset", "isdisjoint"}
)


def may_see_set_order(sources: Iterable[bytes]) -> bool:
    """Return whether the modules with these `sources` may depend on the order of their sets."""
    try:
        with warnings.catch_warnings(action="ignore"):  # Their imports have already shown them.
            nodes = [node for source in sources for node in ast.walk(ast.parse(source))]
    except (SyntaxError, ValueError):  # A file has been edited since its import.
        return True
    parents = {child: node for node in nodes for child in ast.iter_child_nodes(node)}
    reads: dict[str, list[ast.AST]] = {}
    for node in nodes:
        if name := _name_read_by(node):
            reads.setdefault(name, []).append(node)

    sets = [node for node in nodes if _makes_set(node)]
    while sets:
        value = sets.pop()
        use = parents[value]
        if _gives_set(use, value):
            sets.append(use)
        elif names := _assigned_names(use):
            for name in names:
                sets += reads.pop(name, [])
        elif not _ignores_order(use, value):
            return True
    return False


def _name_read_by(node: ast.AST) -> str:
    match node:
        case ast.Name(id=name, ctx=ast.Load()) | ast.Attribute(attr=name, ctx=ast.Load()):
            return name
        case ast.Constant(value=str(name)):  # It may be for `getattr`.
            return name
        case ast.alias(name=name, asname=str()):
            return name
    return ""


def _makes_set(node: ast.AST) -> bool:
    match node:
        case ast.Set() | ast.SetComp():
            return True
        case ast.Name(id=name):
            return name in _CLASSES
        case ast.BinOp(left=left, right=right):
            return _is_dict_view(left) or _is_dict_view(right)
    return False


def _is_dict_view(node: ast.AST) -> bool:
    return isinstance(node, ast.Call) and getattr(node.func, "attr", "") in ("keys", "items")


def _gives_set(use: ast.AST, value: ast.AST) -> bool:
    """Return whether `use` only passes on `value`, as in `set()`, `set[str]` or `a | b`."""
    match use:
        case ast.Call(func=operand) | ast.Subscript(value=operand):
            return operand is value
        case ast.BinOp(op=ast.BitOr() | ast.BitAnd() | ast.BitXor() | ast.Sub()) | ast.BoolOp():
            return True
    return False


def _assigned_names(use: ast.AST) -> list[str]:
    """Return the variables and attributes that `use` sets, or nothing if it does anything else."""
    targets: list[ast.expr] = []
    match use:
        case ast.Assign():
            targets = use.targets
        case ast.AnnAssign() | ast.AugAssign(op=ast.BitOr() | ast.BitAnd() | ast.Sub()):
            targets = [use.target]
    names = [getattr(target, "id", "") or getattr(target, "attr", "") for target in targets]
    return names if all(names) else []


def _ignores_order(use: ast.AST, value: ast.AST) -> bool:
    match use:
        case ast.Compare() | ast.UnaryOp() | ast.Assert():
            return True
        case ast.If(test=test) | ast.While(test=test) | ast.IfExp(test=test):
            return test is value
        case ast.Attribute(attr=method):
            return method in _UNORDERED_METHODS
        case ast.Call(func=ast.Name(id=function), keywords=[]):
            return function in _UNORDERED_FUNCTIONS
    return False
