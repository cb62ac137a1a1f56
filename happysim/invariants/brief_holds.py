"""Doubts on critical sections that begin and end in one step.

`mutual_exclusion` sees nodes only between their steps, so it would miss such a holder. The source
shows which constants a method assigns without a wait, and the accessor says what they mean.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from enum import Enum
from inspect import getattr_static
from types import FunctionType
from typing import Any

from happysim.errors import ScenarioError
from happysim.invariants.accessors import Accessor, Accessors, unwrapped
from happysim.model.note import Note, doubt, unexplored
from happysim.model.waiting.methods import functions_of
from happysim.sandbox.cpython import closure_of, names_in
from happysim.sandbox.source_files import definitions_of
from happysim.worlds.world import World

_WAITS = (ast.Await, ast.AsyncWith, ast.AsyncFor)
_JUMPS = (ast.Return, ast.Raise, ast.Break, ast.Continue)
# The value of an expression that is not a constant.
_COMPUTED = object()


def brief_holds(read: Accessors, holds: Accessor, start: World) -> Iterator[Note]:
    """Yield a doubt for each method that sets and clears a flag of `holds` without a wait.

    It looks at the classes in the initial state `start` that `read` covers.
    """
    names = {kind: name for name, kinds in start.node_classes.items() for kind in kinds}
    for kind in filter(read.covers, names):
        for method, field in _Flags(read, holds, kind, start[names[kind]]).brief():
            place = f"{kind.__name__}.{method}"
            brief = f"mutual_exclusion skips the critical section of {place}"
            note = unexplored(f"{brief}, which sets and clears `{field}` in one step", brief)
            answer = "wait inside it, as with `await host.sleep(1)`, or clear it in another handler"
            yield doubt(note, answer, waiver=f"skipped:{place}")


class _Flags:
    """The fields of `kind` that `holds` reads. `node` has that class, or gets it by an upgrade."""

    def __init__(self, read: Accessors, holds: Accessor, kind: Any, node: Any) -> None:
        self._read = read
        self._kind = kind
        self._node = node
        self._fields = _names_read(holds, kind).intersection(kind.happysim_fields)
        # An overridden method may never run.
        latest = {method: function.__qualname__ for method, function in functions_of(kind)}
        self._methods = [
            (method, function)
            for method, function in functions_of(kind)
            if function.__qualname__ == latest[method]
        ]
        # The values that methods assign to those fields, as (field, value). 1 stands for a token.
        self._values = [
            (field, 1 if value is _COMPUTED else value)
            for _, function in self._methods
            for part in _parts_of(function)
            for field, value in self._assigned(part, function)
        ]

    def brief(self) -> list[tuple[str, str]]:
        """Return each method with each of the fields that it sets only briefly."""
        found = set()
        for method, function in self._methods:
            for part in _parts_of(function):
                for block in getattr(part, "body", None), getattr(part, "orelse", None):
                    if isinstance(block, list):
                        fields = self._set_and_cleared(block, function)
                        found |= {(method, field) for field in fields}
        return sorted(found)

    def _set_and_cleared(self, block: list[ast.stmt], function: FunctionType) -> set[str]:
        """Return the fields that `block` of `function` sets and clears, with no wait in between."""
        raised: set[str] = set()
        found = set()
        for statement, owner in self._in_sequence(block, function, ()):
            found |= raised & self._cleared_in_branch(statement, owner)
            if _contains([statement], (ast.Return,)) or _always_waits(statement):
                raised.clear()
            for field, value in self._assigned(statement, owner):
                if self._may_hold(field, value):
                    raised.add(field)
                elif field in raised:
                    found.add(field)
            raised |= self._set_in_branch(statement, owner)
        return found

    def _set_in_branch(self, statement: ast.stmt, function: FunctionType) -> set[str]:
        """Return the fields that `statement` may set, if it is an `if` without a wait or a jump."""
        if not isinstance(statement, ast.If) or _contains([statement], (*_WAITS, *_JUMPS)):
            return set()
        return {
            field
            for inner in (*statement.body, *statement.orelse)
            for field, value in self._assigned(inner, function)
            if self._may_hold(field, value)
        }

    def _cleared_in_branch(self, statement: ast.stmt, function: FunctionType) -> set[str]:
        """Return the fields that `statement` may clear before any wait, if it is an `if`."""
        if not isinstance(statement, ast.If) or _contains([statement.test], _WAITS):
            return set()
        cleared = set()
        for branch in statement.body, statement.orelse:
            for inner in branch:
                if _contains([inner], _WAITS):
                    break
                for field, value in self._assigned(inner, function):
                    if not self._may_hold(field, value):
                        cleared.add(field)
        return cleared

    def _in_sequence(
        self, block: list[ast.stmt], function: FunctionType, callers: tuple[FunctionType, ...]
    ) -> Iterator[tuple[ast.stmt, FunctionType]]:
        """Yield the statements of `block` and of the helpers that it calls, with their function."""
        for statement in block:
            yield statement, function
            match statement:
                case ast.Try(body=body, orelse=then, finalbody=last):
                    yield from self._in_sequence([*body, *then, *last], function, callers)
                case ast.With(body=body):
                    yield from self._in_sequence(body, function, callers)
                case ast.Expr(ast.Call(ast.Attribute(ast.Name("self"), name))):
                    helper = dict(self._methods).get(name)
                    if helper is None or helper in callers:
                        continue
                    for definition in definitions_of(helper.__code__):
                        if isinstance(definition, ast.FunctionDef):
                            yield from self._in_sequence(
                                definition.body, helper, (*callers, helper)
                            )

    def _assigned(self, part: ast.AST, function: FunctionType) -> list[tuple[str, object]]:
        """Return each field and the value that `part` of `function` assigns to it."""
        found: list[tuple[str, object]] = []
        for target, value in _assignments_in(part):
            match target:
                case ast.Attribute(ast.Name("self"), field) if field in self._fields:
                    found.append((field, _constant(value, function)))
        return found

    def _may_hold(self, field: str, value: object) -> bool:
        """Return whether a node may be a holder if its `field` has `value`."""
        if value is _COMPUTED or value is True:  # A token is computed.
            return True
        if value is None or value is False:
            return False
        # The accessor may also need a value in another field, or be true by that alone.
        settings = [{}, *({other: given} for other, given in self._values if other != field)]
        rivals = [given for other, given in self._values if other == field]
        deciding = [
            setting
            for setting in settings
            if not all(self._holds_with({**setting, field: rival}) for rival in rivals)
        ]
        holds = (self._holds_with({**setting, field: value}) for setting in deciding)
        return not deciding or any(holds)

    def _holds_with(self, changes: dict[str, object]) -> bool:
        """Return whether the node in its initial state, but with these `changes`, is a holder."""
        node = object.__new__(self._kind)
        known = (field for field in self._kind.happysim_fields if hasattr(self._node, field))
        vars(node).update({field: getattr(self._node, field) for field in known})
        vars(node).update(changes, name=self._node.name, is_up=True, timers=())
        try:
            return bool(self._read.read("holds", node))
        except ScenarioError:  # No run need have this state.
            return False


def _names_read(holds: Accessor, kind: Any) -> set[str]:
    """Return the names that `holds` uses, also through the methods and properties of `kind`."""
    names: set[str] = set()
    pending: list[Any] = [holds]
    while pending:
        accessor = unwrapped(pending.pop())
        if isinstance(accessor, FunctionType):
            pending += names_in(accessor.__code__)
        elif isinstance(accessor, str) and accessor not in names:
            names.add(accessor)
            if accessor not in kind.happysim_fields:
                pending.append(getattr_static(kind, accessor, None))
    return names


def _parts_of(function: FunctionType) -> Iterator[ast.AST]:
    for definition in definitions_of(function.__code__):
        yield from ast.walk(definition)


def _assignments_in(part: ast.AST) -> list[tuple[ast.expr, ast.expr]]:
    """Return each target of `part` with its value. A count is taken to go from 0 to 1 and back."""
    match part:
        case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)) if len(targets) == len(values):
            return list(zip(targets, values, strict=True))
        case ast.Assign(targets, value):
            return [(target, value) for target in targets]
        case ast.AugAssign(target, ast.Add()):
            return [(target, ast.Constant(1))]
        case ast.AugAssign(target, ast.Sub()):
            return [(target, ast.Constant(0))]
    return []


def _constant(value: ast.expr, function: FunctionType) -> object:
    """Return the literal, named text or member of an enum that `value` is, or else `_COMPUTED`."""
    if isinstance(value, ast.Constant):
        return value.value
    first, *attributes = ast.unparse(value).split(".")
    if first in function.__code__.co_varnames:
        return _COMPUTED
    found = (function.__globals__ | closure_of(function)).get(first, _COMPUTED)
    for attribute in attributes:
        found = getattr(found, attribute, _COMPUTED)
    return found if isinstance(found, str | int | Enum) else _COMPUTED


def _always_waits(statement: ast.stmt) -> bool:
    """Return whether `statement` waits. An `if` must do that in its test, or in both branches."""
    if isinstance(statement, ast.If) and not _contains([statement.test], _WAITS):
        return _contains(statement.body, _WAITS) and _contains(statement.orelse, _WAITS)
    return _contains([statement], _WAITS)


def _contains(nodes: Sequence[ast.AST], kinds: tuple[type, ...]) -> bool:
    return any(isinstance(part, kinds) for node in nodes for part in ast.walk(node))
