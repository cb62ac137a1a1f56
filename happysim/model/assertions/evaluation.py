"""Evaluates the condition of a failed `assert` again, and records the value of each part."""

from __future__ import annotations

import ast
import copy
from collections.abc import Iterator
from types import CodeType
from typing import Any

from happysim.model.assertions import guards
from happysim.sandbox.type_calls import with_redirected_calls

_RECORD = "@record"
_FORGET = "@forget"
_ATTRIBUTE = "@attribute"
_CALL = "@call"
_OPERAND = "@operand"
# A second call of these gives another result.
_CONSUMING = frozenset({"next", "pop", "popleft", "popitem", "get_nowait"})
_SUSPENDING = (ast.Await, ast.Yield, ast.YieldFrom)
# The parts of these are not recorded, and so cannot be guarded either.
_UNRECORDED = (ast.Lambda, ast.JoinedStr)

# The position of an expression in its file.
Span = tuple[int, int, int, int]
Values = dict[Span, Any]


def span_of(node: ast.expr) -> Span:
    """Return the position of `node`."""
    return node.lineno, node.col_offset, node.end_lineno or 0, node.end_col_offset or 0


def is_consuming(node: ast.expr) -> bool:
    """Return whether the expression `node` takes an item out of a container or an iterator."""
    called = (part.func for part in ast.walk(node) if isinstance(part, ast.Call))
    names = (
        getattr(function, "id", None) or getattr(function, "attr", None) for function in called
    )
    return not _CONSUMING.isdisjoint(names)


def compiled_expression(node: ast.expr, file: str) -> CodeType:
    """Compile the expression `node` so that `type(view)` in it gives a node's own class.

    It becomes the body of a function, in which the calls of `type` can be redirected.
    """
    no_arguments = ast.arguments([], [], None, [], [], None, [])
    call = ast.Call(ast.Lambda(no_arguments, node), [], [])
    tree = ast.fix_missing_locations(ast.Expression(call))
    return with_redirected_calls(compile(tree, file, "eval"))


class Condition:
    """The condition `test` of an assertion in `file`, compiled to be evaluated again.

    If it `is_guarded`, it runs none of the user's code that may have an effect; see `guards.py`.
    """

    def __init__(self, test: ast.expr, file: str, is_guarded: bool) -> None:
        parts = [*ast.walk(test)]
        self._names = {part.id for part in parts if isinstance(part, ast.Name)}
        unfit = (*_SUSPENDING, *_UNRECORDED) if is_guarded else _SUSPENDING
        self._code = None
        if not is_consuming(test) and not any(isinstance(part, unfit) for part in parts):
            recording = _Recording(is_guarded).visit(copy.deepcopy(test))
            self._code = compiled_expression(recording, file)

    def values_in(self, variables: dict[str, Any]) -> Values | None:
        """Return the values of its parts under `variables`, or None if it does not fail again."""
        if self._code is None or any(isinstance(variables.get(e), Iterator) for e in self._names):
            return None
        values: Values = {}

        def record(span: Span, value: Any) -> Any:
            values[span] = value
            return value

        def forget(outer: Span) -> bool:
            for span in [span for span in values if outer[:2] <= span[:2] <= outer[2:]]:
                del values[span]
            return True

        helpers = {
            _RECORD: record,
            _FORGET: forget,
            _ATTRIBUTE: guards.attribute,
            _CALL: guards.call,
            _OPERAND: guards.operand,
        }
        try:
            return None if eval(self._code, variables | helpers) else values
        except Exception:
            # A guard has raised, or the condition has `super()` or a private name, which work only
            # inside their class. The failure stands, without its values.
            return None


class _Recording(ast.NodeTransformer):
    """Wraps each subexpression in a call that records its value, and in a guard if `is_guarded`."""

    def __init__(self, is_guarded: bool) -> None:
        self._is_guarded = is_guarded

    def visit(self, node: ast.AST, is_operand: bool = True) -> Any:
        if isinstance(node, (*_UNRECORDED, ast.Constant)):
            return node
        is_stored = isinstance(getattr(node, "ctx", None), ast.Store)
        if not isinstance(node, ast.expr) or isinstance(node, ast.Starred | ast.Slice) or is_stored:
            return self.generic_visit(node)
        if getattr(node, "id", "") == "type":  # Its calls are redirected by name.
            return node
        span = span_of(node)
        value = self._guarded(node, is_operand) if self._is_guarded else self._with_parts(node)
        return _call(_RECORD, ast.Constant(span), value)  # type: ignore[arg-type]

    def _with_parts(self, node: ast.expr) -> ast.expr:
        item = span_of(node.elt) if isinstance(node, ast.GeneratorExp) else None
        self.generic_visit(node)
        if isinstance(node, ast.GeneratorExp):
            # Reset for each item, which may short-circuit a part that the previous item evaluated.
            node.generators[-1].ifs.append(_call(_FORGET, ast.Constant(item)))  # type: ignore[arg-type]
        return node

    def _guarded(self, node: ast.expr, is_operand: bool) -> ast.expr:
        if isinstance(node, ast.Attribute):
            owner = self.visit(node.value, is_operand=False)
            node = _call(_ATTRIBUTE, owner, ast.Constant(node.attr))
        elif isinstance(node := self._with_parts(node), ast.Call):
            return ast.Call(ast.Name(_CALL, ast.Load()), [node.func, *node.args], node.keywords)
        is_made_here = isinstance(node, ast.GeneratorExp)
        return _call(_OPERAND, node) if is_operand and not is_made_here else node


def _call(name: str, *arguments: ast.expr) -> ast.Call:
    return ast.Call(ast.Name(name, ast.Load()), [*arguments], [])
