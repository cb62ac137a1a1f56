"""Assertion introspection: explains a failed `assert` by the values of its subexpressions.

The text follows pytest's: `assert 2 <= 1, where 2 = len(leaders)`. It is saved in traces, so it
must not depend on whether pytest has rewritten the module, on addresses, or on the hash seed.
Therefore the expression is evaluated again in the frame that failed, and values are written as
traces write them. If that is not possible, the text is the statement without values.
"""

from __future__ import annotations

import ast
import copy
import re
from collections.abc import Iterator
from functools import lru_cache
from types import CodeType, FrameType, ModuleType
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.source_files import Syntax, syntax_of
from happysim.sandbox.type_calls import with_redirected_calls
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.views.view import Message, NodeView

_LENGTH_MAX = 200
_ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+")
_RECORD, _FORGET = "@record", "@forget"
# A second call of these gives another result.
_CONSUMING = frozenset({"next", "pop", "popleft", "popitem", "get_nowait"})
_SIGNS: dict[type, str] = {
    ast.Eq: "==",
    ast.NotEq: "!=",
    ast.Lt: "<",
    ast.LtE: "<=",
    ast.Gt: ">",
    ast.GtE: ">=",
    ast.Is: "is",
    ast.IsNot: "is not",
    ast.In: "in",
    ast.NotIn: "not in",
    ast.And: "and",
    ast.Or: "or",
}
# The values of these follow at a glance from those of their parts.
_EVIDENT = (ast.List, ast.Tuple, ast.Set, ast.Dict, ast.UnaryOp, ast.BoolOp, ast.Compare)
# The position of an expression in its file.
_Span = tuple[int, int, int, int]


def explain(error: BaseException) -> str:
    """Return the reason for a failed assertion, on one line."""
    *_, entry = entries_of(error)
    frame = entry.tb_frame
    asserts = _asserts_at(frame.f_code, frame.f_code.co_filename, entry.tb_lineno)
    if is_from_assert(error):
        explained = (each.explained(frame) for each in asserts)
        text = next(filter(None, explained), None) or asserts[0].as_written()
    else:
        text = str(error) or f"an assertion failed in {frame.f_code.co_name}"
    return _ADDRESS.sub("", " ".join(each.strip() for each in text.splitlines()))


def is_from_assert(error: BaseException) -> bool:
    """Return whether an `assert` statement, whose source can be read, has raised `error`."""
    *_, entry = entries_of(error)
    code = entry.tb_frame.f_code
    asserts = _asserts_at(code, code.co_filename, entry.tb_lineno)
    return bool(asserts) and type(error) is AssertionError


@lru_cache(maxsize=256)
def _asserts_at(code: CodeType, file: str, line: int) -> list[_Assert]:
    """Return the asserts on `line`. `code` is a cache key, because the file may be edited."""
    syntax = syntax_of(file)
    if not syntax:
        return []
    return [
        _Assert(syntax, node, file)
        for node in ast.walk(syntax.tree)
        if type(node) is ast.Assert and node.lineno <= line <= (node.end_lineno or 0)
    ]


def _span(node: ast.expr) -> _Span:
    return node.lineno, node.col_offset, node.end_lineno or 0, node.end_col_offset or 0


class _Recording(ast.NodeTransformer):
    """Wraps each subexpression in a call that records its value."""

    def visit(self, node: ast.AST) -> Any:
        if isinstance(node, ast.Lambda | ast.JoinedStr | ast.Constant):
            return node
        node = self.generic_visit(node)
        if isinstance(node, ast.GeneratorExp):
            # Reset for each item, which may short-circuit a part that the previous item evaluated.
            node.generators[-1].ifs.append(_call(_FORGET, _span(node)))
        if not isinstance(node, ast.expr) or isinstance(node, ast.Starred | ast.Slice):
            return node
        if isinstance(getattr(node, "ctx", None), ast.Store) or getattr(node, "id", "") == "type":
            return node
        return _call(_RECORD, _span(node), node)


def _call(name: str, span: Any, *arguments: ast.expr) -> ast.Call:
    return ast.Call(ast.Name(name, ast.Load()), [ast.Constant(span), *arguments], [])


class _Assert:
    """One `assert` statement, compiled to be evaluated again."""

    def __init__(self, syntax: Syntax, node: ast.Assert, file: str) -> None:
        self.syntax, self.node = syntax, node
        parts = [*ast.walk(node.test)]
        self._names = {each.id for each in parts if isinstance(each, ast.Name)}
        called = (each.func for each in parts if isinstance(each, ast.Call))
        self._is_repeatable = _CONSUMING.isdisjoint(
            getattr(each, "id", None) or getattr(each, "attr", None) for each in called
        ) and not any(isinstance(each, ast.Await | ast.Yield | ast.YieldFrom) for each in parts)
        if self._is_repeatable:
            self._test = compiled_expression(_Recording().visit(copy.deepcopy(node.test)), file)
            self._message = node.msg and compiled_expression(node.msg, file)

    def as_written(self) -> str:
        """Return the statement without values."""
        parts = filter(None, (self.node.test, self.node.msg))
        return f"assert {', '.join(map(self.syntax.text, parts))}"

    def explained(self, frame: FrameType) -> str | None:
        """Return the statement with its values in `frame`, or None if it does not fail again."""
        values: dict[_Span, Any] = {}

        def record(span: _Span, value: Any) -> Any:
            values[span] = value
            return value

        def forget(outer: _Span) -> bool:
            for span in [each for each in values if outer[:2] <= each[:2] <= outer[2:]]:
                del values[span]
            return True

        names = {**frame.f_globals, **frame.f_locals, _RECORD: record, _FORGET: forget}
        if not self._is_repeatable or any(isinstance(names.get(n), Iterator) for n in self._names):
            return None
        try:
            if eval(self._test, names):
                return None
            message = eval(self._message, names) if self._message else ""
        except Exception:
            # `super()` and private names work only inside their class. The violation stands.
            return None
        writer = _Writer(self.syntax, values)
        text = f"assert {writer.filled_in(self.node.test)}"
        if writer.where:
            text += f", where {'; '.join(dict.fromkeys(writer.where))}"
        message = message if isinstance(message, str) else _shown(message)
        return f"{message}: {text}" if message else text


def compiled_expression(node: ast.expr, file: str) -> CodeType:
    """Compile the expression `node` so that `type(view)` in it gives a node's own class.

    It becomes the body of a function, in which the calls of `type` can be redirected.
    """
    no_arguments = ast.arguments([], [], None, [], [], None, [])
    call = ast.Call(ast.Lambda(no_arguments, node), [], [])
    tree = ast.fix_missing_locations(ast.Expression(call))
    return with_redirected_calls(compile(tree, file, "eval"))


class _Writer:
    """Formats a failed assertion with values for its operands, as pytest does.

    `where` collects a clause for each value, such as `2 = len(leaders)`.
    """

    def __init__(self, syntax: Syntax, values: dict[_Span, Any]) -> None:
        self.syntax, self.values = syntax, values
        self.where: list[str] = []

    def filled_in(self, node: ast.expr, is_operand: bool = False) -> str:
        """Return `node` as text. Parts that were not evaluated keep their source text."""
        match node:
            case ast.Constant():
                return _shown(node.value)
            case _ if _span(node) not in self.values:
                return self.syntax.text(node)
            case ast.UnaryOp(op=ast.Not()):
                return f"not {self.filled_in(node.operand, True)}"
            case ast.BoolOp():
                parts = [self.filled_in(each, True) for each in node.values]
                text = f" {_SIGNS[type(node.op)]} ".join(parts)
            case ast.Compare():
                text = self.filled_in(node.left, True)
                for sign, right in zip(node.ops, node.comparators, strict=True):
                    text += f" {_SIGNS[type(sign)]} {self.filled_in(right, True)}"
            case _:
                self._define(node)
                return _shown(self.values[_span(node)])
        return f"({text})" if is_operand else text

    def _define(self, node: ast.expr) -> None:
        """Add a clause `value = source` to `where` for the expression `node` and its operands."""
        if _span(node) not in self.values:
            return
        value, source = self.values[_span(node)], self.syntax.text(node)
        is_evident = isinstance(node, _EVIDENT) or (
            isinstance(node, ast.Subscript) and isinstance(value, NodeView)
        )
        is_code = isinstance(value, type | ModuleType | NodesByName | Iterator) or (
            callable(value) and not isinstance(value, NodeView)
        )
        if not is_evident and not is_code:
            self.where.append(f"{_shown(value)} = {source}")
        for part in self._parts(node, value):
            self._define(part)

    def _parts(self, node: ast.expr, value: Any) -> list[ast.expr]:
        match node:
            case ast.Call(func=ast.Name(id="all" | "any" as name), args=[ast.GeneratorExp() as of]):
                # If it stopped early, the recorded values are those of the item that decided.
                return [] if value is (name == "all") else [of.elt]
            case ast.GeneratorExp() | ast.ListComp() | ast.SetComp() | ast.DictComp():
                return []
        return [each for each in ast.iter_child_nodes(node) if isinstance(each, ast.expr)]


def _shown(value: Any) -> str:
    text = _text(value, depth=4)
    return text if len(text) <= _LENGTH_MAX else f"{text[: _LENGTH_MAX - 3]}..."


def _text(value: Any, depth: int) -> str:
    kind = type(value)
    if issubclass(kind, NodeView):
        return f"<{kind.__name__} {value.name}>"
    if issubclass(kind, type | Message):
        return repr(value) if kind is Message else str(value.__name__)
    try:
        return describe(freeze(value))
    except FreezeError:
        if not depth or kind not in (list, tuple, set, frozenset, dict):
            return f"<{kind.__name__}>"
    items = [_text(each, depth - 1) for each in value]
    if kind is dict:
        items = [f"{k}: {_text(v, depth - 1)}" for k, v in zip(items, value.values(), strict=True)]
    text = ", ".join(sorted(items) if kind in (set, frozenset) else items)
    return f"[{text}]" if kind is list else f"({text})" if kind is tuple else f"{{{text}}}"
