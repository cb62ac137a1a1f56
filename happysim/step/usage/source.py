"""Reads the user's source: the expression that has raised, its operands, and an error's line."""

from __future__ import annotations

import ast
import inspect
from collections import ChainMap
from collections.abc import Iterator, Mapping
from functools import lru_cache
from itertools import islice
from types import CodeType
from typing import Any, TypeVar

from happysim.content.error_lines import at_line
from happysim.errors import HappysimError
from happysim.model.waiting.methods import RemoteMember
from happysim.sandbox.cpython import locals_of
from happysim.sandbox.internal_errors import entries_of, instruction_at
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.source_files import nodes_in, source_of

_Error = TypeVar("_Error", bound=HappysimError)

# The value of an expression that cannot be evaluated without running code.
UNKNOWN: Any = object()
# The instructions that read an attribute whose name is written in the code.
READS = ("LOAD_ATTR", "LOAD_METHOD")
# These raise `TypeError` if their only argument is not a collection.
_OF_COLLECTIONS = frozenset(
    {"all", "any", "dict", "enumerate", "frozenset", "iter", "len", "list", "max", "min"}
    | {"reversed", "set", "sorted", "sum", "tuple"}
)
_TOTAL_COMPARISONS = (ast.Eq, ast.NotEq, ast.Is, ast.IsNot)


class FailedCode:
    """The innermost frame of an exception that is not happysim's own, and what it was doing.

    Attributes:
        opname: The name of the bytecode instruction that has raised.
        below: The frames of happysim that this instruction has called, outermost first.
    """

    def __init__(self, error: BaseException) -> None:
        entries = list(entries_of(error))
        position = len(entries) - 1
        while position and _is_ours(entries[position].tb_frame.f_code):
            position -= 1
        entry = entries[position]
        self.frame = entry.tb_frame
        self.line = entry.tb_lineno or 0
        self.opname = instruction_at(entry)
        self.below = [inner.tb_frame for inner in entries[position + 1 :]]
        # Each instruction has two bytes.
        positions = islice(self.frame.f_code.co_positions(), max(entry.tb_lasti, 0) // 2, None)
        _, end_line, _, end_column = next(positions, (None, None, None, None))
        self._end = end_line, end_column

    @property
    def names(self) -> Mapping[str, Any]:
        """The variables of the frame."""
        return ChainMap(locals_of(self.frame), self.frame.f_globals)

    def is_in_call(self) -> bool:
        """Return whether a call has raised."""
        return self.opname.startswith(("CALL", "PRECALL"))

    def call(self) -> ast.Call | None:
        """Return the call that has raised, or None if something else has."""
        if not self.is_in_call():
            return None
        call: ast.Call | None = self._ending_here(ast.Call)
        return call

    def read_attribute(self) -> ast.Attribute | None:
        """Return the attribute whose read has raised, or None if something else has."""
        return self._ending_here(ast.Attribute) if self.opname in READS else None

    def assigned_attribute(self) -> ast.Attribute | None:
        """Return the target of the assignment that has raised, or None if something else has."""
        return self._ending_here(ast.Attribute) if self.opname == "STORE_ATTR" else None

    def operands(self) -> Iterator[tuple[ast.AST, ast.expr]]:
        """Yield each operation on this line that needs a collection or a number, and that value."""
        for node in nodes_of(self.frame.f_code):
            for operand in _operands_of(node):
                first = getattr(node, "lineno", operand.lineno)
                if first <= self.line <= (operand.end_lineno or first):
                    yield node, operand

    def _ending_here(self, kind: type[ast.expr]) -> Any:
        # The start of an instruction may differ from that of its node, if that has several lines.
        for node in nodes_of(self.frame.f_code):
            if isinstance(node, kind) and (node.end_lineno, node.end_col_offset) == self._end:
                return node
        return None


def _is_ours(code: CodeType) -> bool:
    return owner_of_file(code.co_filename) in (Owner.ENGINE, Owner.GENERATED)


def _operands_of(node: ast.AST) -> list[ast.expr]:
    match node:
        case ast.Subscript() | ast.Starred() | ast.AugAssign():
            return [node.value]
        case ast.For() | ast.comprehension():
            return [node.iter]
        case ast.BinOp():
            return [node.left, node.right]
        case ast.Compare(ops=[ast.In() | ast.NotIn()]):
            return node.comparators
        case ast.Compare(ops=[operator]) if not isinstance(operator, _TOTAL_COMPARISONS):
            return [node.left, *node.comparators]
        case ast.Call(func=ast.Name(id=name), args=[argument]) if name in _OF_COLLECTIONS:
            return [argument]
    return []


def nodes_of(code: CodeType) -> tuple[ast.AST, ...]:
    """Return the syntax nodes in the lines of `code`. There are none if it has no source file."""
    return _nodes_within(code, source_of(code.co_filename))


@lru_cache(maxsize=256)
def _nodes_within(code: CodeType, source: str) -> tuple[ast.AST, ...]:
    first = code.co_firstlineno
    last = max((end or first for _, end, _, _ in code.co_positions()), default=first)
    found = []
    for node in nodes_in(source):
        placed = node.iter if isinstance(node, ast.comprehension) else node
        if first <= getattr(placed, "lineno", 0) <= last:
            found.append(node)
    return tuple(found)


def value_of(node: ast.expr, names: Mapping[str, Any]) -> Any:
    """Return the value of a name or a chain of attributes without running code, or `UNKNOWN`.

    A method gives its function, a property the `property`, and a remote method its request class.
    """
    if isinstance(node, ast.Name):
        return names.get(node.id, UNKNOWN)
    if not isinstance(node, ast.Attribute):
        return UNKNOWN
    owner = value_of(node.value, names)
    if owner is UNKNOWN:
        return UNKNOWN
    member = inspect.getattr_static(owner, node.attr, UNKNOWN)
    if isinstance(member, RemoteMember) and isinstance(owner, type):
        return getattr(owner, node.attr)
    return member


def is_request_class(value: object) -> bool:
    """Return whether `value` is a remote method of a class, as in `Store.get`."""
    return isinstance(value, type) and hasattr(value, "happysim_is_request")


def at_definition(error: _Error, code: CodeType) -> _Error:
    """Return `error` with a note that shows the `def` of `code`, below its decorators."""
    for node in nodes_of(code):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name == code.co_name:
            return at_line(error, code, node.lineno)
    return at_line(error, code, code.co_firstlineno)
