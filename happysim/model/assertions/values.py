"""Chooses the values that explain a failed `assert`, and writes them as traces do.

They are the operands of the comparisons that have decided, and the variables in those. The result
of a test such as `isinstance(x, int)` follows from the failure, and so is left out.
"""

from __future__ import annotations

import ast
from collections.abc import Callable, Iterator
from enum import Enum
from types import ModuleType
from typing import Any

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.model.assertions.evaluation import Values, span_of

_LENGTH_MAX = 200
# Of a long value that differs late from another: the characters that are kept of its start, and
# before the difference.
_CONTEXT = 35
# The most levels of containers that are written around an object that cannot be frozen.
_DEPTH_MAX = 4
_PATHS = (ast.Name, ast.Attribute, ast.Subscript)
_COMPREHENSIONS = (ast.GeneratorExp, ast.ListComp, ast.SetComp, ast.DictComp)
# The values of these follow at a glance from those of their parts.
_EVIDENT = (ast.List, ast.Tuple, ast.Set, ast.Dict, ast.UnaryOp, ast.Slice)


class ValueWriter:
    """Writes the values of an assertion. A subclass knows those that only properties have."""

    def shown(self, value: Any, *others: Any) -> str:
        """Return the text of `value`. A long one is cut, but not where it differs from `others`."""
        text = self.text(value, _DEPTH_MAX)
        if others:
            texts = [self.text(other, _DEPTH_MAX) for other in others]
            common = _common_start(text, *texts)
            if len(common) > _LENGTH_MAX - _CONTEXT:
                text = _shortened(common) + text[len(common) :]
        return text if len(text) <= _LENGTH_MAX else f"{text[: _LENGTH_MAX - 3]}..."

    def text(self, value: Any, depth: int) -> str:
        """Return the text of `value`, with up to `depth` levels around parts that have none."""
        kind = type(value)
        if issubclass(kind, type):
            return str(value.__name__)
        try:
            return describe(freeze(value))
        except FreezeError:
            if not depth or kind not in (list, tuple, set, frozenset, dict):
                return f"<{kind.__name__}>"
        items = [self.text(item, depth - 1) for item in value]
        if kind is dict:
            entries = zip(items, value.values(), strict=True)
            items = [f"{key}: {self.text(item, depth - 1)}" for key, item in entries]
        text = ", ".join(sorted(items) if kind in (set, frozenset) else items)
        return f"[{text}]" if kind is list else f"({text})" if kind is tuple else f"{{{text}}}"

    def is_code(self, value: Any) -> bool:
        """Return whether `value` is not data, so that its source says all about it."""
        return issubclass(type(value), ModuleType | Iterator) or callable(value)

    def is_data(self, value: Any) -> bool:
        """Return whether the text of `value` says more than the name of its class."""
        return not self.is_code(value) and self.shown(value) != f"<{type(value).__name__}>"

    def is_named_by(self, value: Any, source: str) -> bool:
        """Return whether `source` has the name of its `value`, as `Role.LEADER` does."""
        return issubclass(type(value), Enum) and source.rpartition(".")[2] == value.name

    def is_one_of_several(self, value: Any) -> bool:
        """Return whether a reader has to know which `value` it is whose attribute is shown."""
        return False


def _common_start(*texts: str) -> str:
    for index, characters in enumerate(zip(*texts, strict=False)):
        if len(set(characters)) > 1:
            return texts[0][:index]
    return min(texts, key=len)


def _shortened(text: str) -> str:
    """Return the start and the end of the long `text`, if possible with only whole items."""
    start = text[:_CONTEXT]
    end = text[-_CONTEXT:]
    if ", " in start and ", " in end:
        return f"{start.rpartition(', ')[0]}, ..., {end.partition(', ')[2]}"
    return f"{start}...{end}"


class Clauses:
    """The clauses `source = value` for the `values` of a condition. `source` gives its text."""

    def __init__(self, values: Values, writer: ValueWriter, source: Callable[[ast.expr], str]):
        self._values = values
        self._writer = writer
        self._source = source

    def of_test(self, node: ast.expr) -> Iterator[str]:
        """Yield the clauses that explain why `node` is true, or why it is false."""
        if span_of(node) not in self._values:
            return
        value = self._values[span_of(node)]
        match node:
            case ast.UnaryOp(op=ast.Not()):
                yield from self.of_test(node.operand)
            case ast.BoolOp():
                evaluated = [part for part in node.values if span_of(part) in self._values]
                # A false `and` and a true `or` are decided by their last part alone.
                has_stopped = bool(value) is isinstance(node.op, ast.Or)
                for part in evaluated[-1:] if has_stopped else evaluated:
                    yield from self.of_test(part)
            case ast.Compare(ops=[ast.Eq()], comparators=[right]) if not value:
                yield from self._of_operand(node.left, right)
                yield from self._of_operand(right, node.left)
            case ast.Compare():
                for part in (node.left, *node.comparators):
                    yield from self._of_operand(part)
            case ast.Call(func=ast.Name(id="all" | "any" as name), args=[ast.GeneratorExp() as of]):
                has_stopped = value is (name == "any")
                yield from self._of_last_item(of) if has_stopped else self._variables(of)
            case _ if type(value) is not bool:
                yield from self._of_operand(node)
            case ast.Name() | ast.Attribute() | ast.Subscript():
                yield from self._choices_in(node)
            case _:
                yield from self._variables(node)

    def _of_last_item(self, node: ast.GeneratorExp) -> Iterator[str]:
        """Yield the clauses for the item at which `node` was stopped, whose values are recorded."""
        yield from self.of_test(node.elt)
        for inner in node.generators[1:]:
            yield from self._choices_in(inner.iter)

    def _of_operand(self, node: ast.expr, *unequal: ast.expr) -> Iterator[str]:
        """Yield the clauses for `node`, which should have been equal to the operands `unequal`."""
        others = [self._values[span] for span in map(span_of, unequal) if span in self._values]
        if isinstance(node, _PATHS):
            yield from self._clause(node, *others)
            yield from self._choices_in(node)
            return
        if not isinstance(node, _EVIDENT):
            yield from self._clause(node, *others)
        yield from self._variables(node)

    def _variables(self, node: ast.expr) -> Iterator[str]:
        """Yield a clause for each variable, attribute or item that has data for `node`."""
        if isinstance(node, _PATHS):
            if self._writer.is_data(self._values.get(span_of(node), len)):
                yield from self._clause(node)
            yield from self._choices_in(node)
            return
        parts = [part for part in ast.iter_child_nodes(node) if isinstance(part, ast.expr)]
        if isinstance(node, _COMPREHENSIONS):  # The other parts have a value for each item.
            parts = [node.generators[0].iter]
        elif isinstance(node, ast.Call):
            owners = [node.func.value] if isinstance(node.func, ast.Attribute) else []
            parts = [*owners, *node.args, *(keyword.value for keyword in node.keywords)]
        for part in parts:
            yield from self._variables(part)

    def _choices_in(self, path: ast.expr) -> Iterator[str]:
        """Yield the clauses that say which object `path` reads: its indexes, and its node."""
        if not isinstance(path, ast.Attribute | ast.Subscript):
            return
        owner = path.value
        if not isinstance(owner, ast.Name):
            yield from self._choices_in(owner)
        elif self._writer.is_one_of_several(self._values.get(span_of(owner))):
            yield from self._clause(owner)
        if isinstance(path, ast.Subscript):
            yield from self._variables(path.slice)

    def _clause(self, node: ast.expr, *others: Any) -> Iterator[str]:
        if span_of(node) not in self._values:
            return
        value = self._values[span_of(node)]
        source = self._source(node)
        is_named = self._writer.is_named_by(value, source)
        is_class = issubclass(type(value), type) and isinstance(node, ast.Call)
        if is_class or not (is_named or self._writer.is_code(value)):
            text = self._writer.shown(value, *others)
            if text != source:
                yield f"{source} = {text}"
