"""Finds the classes in the calls `world.nodes(Class)` of a property, from its source."""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator
from types import FunctionType

from happysim.model.node import Node
from happysim.model.note import Note
from happysim.sandbox.cpython import names_in
from happysim.sandbox.reachable_code import ReachableCode
from happysim.search.vacuity.sources import definition_of, is_users, value_of
from happysim.spec.evidence_rule import nothing_to_check, vacuity_doubt
from happysim.spec.property import Property
from happysim.spec.property_marks import PARTS
from happysim.worlds.world import World


def absent_classes(prop: Property, starts: Iterable[World]) -> list[type[Node]]:
    """Return the classes that `prop` passes to `world.nodes`, but that no node in `starts` has.

    A class that a node can be upgraded to counts as present.
    """
    present = classes_in(starts)
    absent = (
        each for each in classes_asked_for(prop) if not any(issubclass(k, each) for k in present)
    )
    return [*dict.fromkeys(group[0] for group in absent)]


def absent_class_doubt(prop: Property, kind: type[Node], starts: Iterable[World]) -> Note:
    """Return the doubt that `prop` reads the class `kind`, which no node in `starts` has."""
    there = ", ".join(each.__name__ for each in classes_in(starts)) or "only scripts"
    lack = f"world.nodes({kind.__name__}) is always empty"
    note = nothing_to_check(prop.name, lack, f"; the scenario has {there}")
    return vacuity_doubt(note, prop, "read a class that the scenario has")


def classes_in(starts: Iterable[World]) -> list[type[Node]]:
    """Return the classes that the nodes of these worlds may have."""
    every = (kind for world in starts for kinds in world.node_classes.values() for kind in kinds)
    return [*dict.fromkeys(every)]


def classes_asked_for(prop: Property) -> list[tuple[type[Node], ...]]:
    """Return the classes that `prop` and its helpers pass to `nodes`.

    Alternatives, as in `world.nodes(A) + world.nodes(B)`, are in one tuple. A class whose
    presence is tested, as in `if world.nodes(A):`, has `Node` as its alternative.
    """
    parts = PARTS.of(prop.function)
    roots = [prop.function, prop.liveness.when, *(each.function for each in parts)]
    found: list[tuple[type[Node], ...]] = []
    optional: set[type[Node]] = set()
    for function in filter(is_users, ReachableCode(roots).functions):
        code = function.__code__
        if "nodes" in names_in(code) and (definition := definition_of(code, code.co_filename)):
            found += _groups(definition, function)
            tests = (getattr(node, "test", None) for node in ast.walk(definition))
            for test in filter(None, tests):
                optional.update(_alternatives(_tested(test), function))
    found = [(*group, Node) if optional & {*group} else group for group in found]
    return sorted(set(found), key=lambda group: [each.__qualname__ for each in group])


def _tested(test: ast.expr) -> ast.expr:
    match test:
        case ast.UnaryOp(ast.Not(), inner) | ast.NamedExpr(value=inner):
            return _tested(inner)
    return test


def _groups(node: ast.AST, function: FunctionType) -> Iterator[tuple[type[Node], ...]]:
    if kinds := _alternatives(node, function):
        yield tuple(kinds)
        return
    for child in ast.iter_child_nodes(node):
        yield from _groups(child, function)


def _alternatives(node: ast.AST, function: FunctionType) -> list[type[Node]]:
    """Return the classes of the nodes that the expression `node` lists."""
    parts: list[ast.expr] = []
    match node:
        case ast.Call(ast.Attribute(attr="nodes"), [argument]):
            kind = value_of(argument, function)
            return [kind] if isinstance(kind, type) and issubclass(kind, Node) else []
        case ast.BinOp(left, ast.Add(), right) | ast.IfExp(body=left, orelse=right):
            parts = [left, right]
        case ast.BoolOp(ast.Or(), values) | ast.Call(ast.Name("chain" | "list" | "tuple"), values):
            parts = values
        case ast.Call(ast.Attribute(attr="chain"), values):
            parts = values
        case ast.List(elts=values) | ast.Tuple(elts=values):
            parts = [each.value for each in values if isinstance(each, ast.Starred)]
    found = [_alternatives(each, function) for each in parts]
    # Beside nodes from elsewhere, such as `world["a"]`, any node will do.
    return [kind for kinds in found for kind in kinds or [Node]] if any(found) else []
