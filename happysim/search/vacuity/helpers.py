"""Resolves the calls and local variables of a property, so that its helpers can be read too."""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from types import FunctionType

from happysim.sandbox.reachable_code import ReachableCode
from happysim.search.vacuity.matches import without_matches
from happysim.search.vacuity.shapes import fills, nodes_in
from happysim.search.vacuity.sources import definition_of, is_users, value_of

# Methods of a world or a container. Nearly every property calls one.
_NOT_HELPERS = frozenset({"node", "nodes", "read", "items", "keys", "values"})
# How many helpers or variables may stand for one another.
_DEPTH_MAX = 6


def body_of(function: object) -> list[ast.stmt] | None:
    """Return the statements of the user's `function`, or None if they may not be all that runs."""
    if not is_users(function) or hasattr(function, "__wrapped__"):
        return None
    definition = definition_of(function.__code__, function.__code__.co_filename)
    if definition is None:
        return None
    if isinstance(definition, ast.Lambda):
        return [ast.Return(definition.body)]
    return without_matches(definition)


class Methods:
    """The user's methods that a property may call: those of the classes that `roots` reach."""

    def __init__(self, roots: Sequence[object]) -> None:
        self._roots = roots

    @cached_property
    def _functions(self) -> list[FunctionType]:
        functions = ReachableCode(self._roots).functions
        return sorted(functions, key=lambda function: (function.__module__, function.__qualname__))

    def named(self, name: str) -> list[FunctionType]:
        """Return the methods that are called `name`, in an order that does not vary."""
        if name in _NOT_HELPERS:
            return []
        return [method for method in self._functions if method.__qualname__.endswith(f".{name}")]


@dataclass(frozen=True)
class Scope:
    """The `body` of a property or of one of its helpers.

    Attributes:
        function: The function whose source has `body`, which may be that of a nested function.
        callers: The bodies that have led here, through a call or a variable.
    """

    function: FunctionType
    body: list[ast.stmt]
    methods: Methods
    callers: tuple[list[ast.stmt], ...] = ()

    @classmethod
    def of(cls, function: FunctionType, methods: Methods) -> Scope:
        """Return the scope of `function`. Its body is empty if its source is not known."""
        return cls(function, body_of(function) or [], methods)

    def deeper(self) -> Scope | None:
        """Return this scope for reading a variable or a helper, or None if that leads too far."""
        if len(self.callers) >= _DEPTH_MAX:
            return None
        return replace(self, callers=(*self.callers, self.body))

    def callees(self, call: ast.expr) -> list[Scope]:
        """Return the helpers that `call` may run, or [] unless the source of each is known."""
        scope = self.deeper()
        if scope is None or not isinstance(call, ast.Call):
            return []
        if nested := self._nested(getattr(call.func, "id", "")):
            return [replace(scope, body=nested)]
        functions = [value_of(call.func, self.function)]
        if functions[0] is None and isinstance(call.func, ast.Attribute):
            functions = [*self.methods.named(call.func.attr)]
        found = [replace(scope, function=each, body=body_of(each) or []) for each in functions]
        is_readable = all(each.body and each.body not in scope.callers for each in found)
        return found if is_readable else []

    def _nested(self, name: str) -> list[ast.stmt] | None:
        """Return the body of the function `name`, if this scope defines it."""
        for statement in self.body:
            match statement:
                case ast.FunctionDef(own, body=body, decorator_list=[]) if own == name:
                    return body
                case ast.Assign([ast.Name(own)], ast.Lambda(body=result)) if own == name:
                    return [ast.Return(result)]
        return None

    @property
    def result(self) -> ast.expr | None:
        """The expression that the function returns, if it has only assignments before that."""
        *before, last = self.body
        if all(
            isinstance(statement, ast.Assign | ast.AnnAssign | ast.Expr) for statement in before
        ):
            return last.value if isinstance(last, ast.Return) else None
        return None

    def assigned(self, name: str) -> ast.expr | None:
        """Return the value of the local variable `name`, if a single assignment gives it one."""
        match [node for node in nodes_in(self.body) if fills(name, node)]:
            case [ast.Assign([ast.Name()], value) | ast.AnnAssign(ast.Name(), value=value)]:
                return value
        return None

    def inlined(self, value: ast.expr) -> Iterator[ast.expr]:
        """Yield what `value` is without variables and helpers, once for each overriding method.

        Names are not substituted, so the result has only the right shape.
        """
        match value:
            case ast.UnaryOp(sign, operand):
                yield from (ast.UnaryOp(sign, inner) for inner in self.inlined(operand))
            case ast.Compare(left, signs, others):
                yield from (ast.Compare(inner, signs, others) for inner in self.inlined(left))
            case ast.NamedExpr(_, inner):
                yield from self.inlined(inner)
            case ast.Name(name) if (own := self.assigned(name)) and (scope := self.deeper()):
                yield from scope.inlined(own)
            case ast.Call() if helpers := self.callees(value):
                for helper in helpers:
                    yield from helper.inlined(helper.result) if helper.result else [value]
            case _:
                yield value
