"""Digests of the statements of a function, which survive harmless edits.

A *site* is a statement, or one operand of a condition that joins several checks. Its digest covers
its syntax and the condition that guards it, without positions and messages. A local variable stands
for the expression that was assigned to it, so it can be renamed or introduced.

Traces have these digests. If they change, old traces fall back on the text of their reason.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property, lru_cache
from types import CodeType
from typing import NamedTuple

from happysim.content.describe import digest
from happysim.sandbox.source_files import syntax_of
from happysim.spec.identity.failed_check import short_digest
from happysim.spec.identity.operands import Operand, operands_of

Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda


@dataclass(eq=False)
class Statement:
    """A statement, and the innermost condition, pattern or exception class that leads to it."""

    node: ast.stmt
    guard: ast.AST | None

    @cached_property
    def operands(self) -> list[Operand]:
        """The parts of which each alone makes it fail or give False, in the order of evaluation."""
        if isinstance(self.node, ast.Assert):
            return operands_of(self.node.test, False)
        value = getattr(self.node, "value", None)
        if value is not None and not isinstance(value, ast.Constant):
            return operands_of(value, False)
        return self.guard_operands

    @cached_property
    def guard_operands(self) -> list[Operand]:
        """The parts of its guard of which each alone leads to it."""
        return operands_of(self.guard, True) if isinstance(self.guard, ast.expr) else []


class FunctionSites:
    """The `statements` of the function `definition`, in the order of the source."""

    def __init__(self, definition: Definition) -> None:
        self.definition = definition
        body = definition.body
        if not isinstance(body, list):
            body = [ast.copy_location(ast.Return(body), body)]
        self.statements = [*_statements(body, None)]
        self._forms: dict[ast.AST, str] = {}

    def at(self, line: int) -> list[Statement]:
        """Return the statements that contain `line`, innermost first."""
        return [found for found in reversed(self.statements) if has_line(found.node, line)]

    @cached_property
    def returned_variables(self) -> set[str]:
        """The variables that the function returns as they are, as in `return is_fine`."""
        nodes = (statement.node for statement in self.statements)
        values = (node.value for node in nodes if isinstance(node, ast.Return))
        return {value.id for value in values if isinstance(value, ast.Name)}

    @cached_property
    def digests(self) -> dict[tuple[ast.stmt, Operand | None], str]:
        """The digest of each statement as a whole, and with each operand if it has several."""
        forms: dict[tuple[ast.stmt, Operand | None], str] = {}
        for statement in self.statements:
            node = statement.node
            parts = filter(None, (statement.guard, *_expressions(node)))
            forms[node, None] = " ".join([type(node).__name__, *map(self._form, parts)])
            if len(operands := statement.operands) > 1:
                for operand in operands:
                    forms[node, operand] = f"{type(node).__name__} {self._form(operand.node)}"
        # Sites of one form are distinguished by their own words, and failing that by their order.
        guards = {statement.node: statement.guard for statement in self.statements}
        totals = Counter(forms.values())
        seen: Counter[str] = Counter()
        digests = {}
        for site, form in forms.items():
            words = _words(site[0], guards[site[0]]) if totals[form] > 1 else ""
            seen[form + words] += 1
            digests[site] = short_digest(f"{form} {words} {seen[form + words]}")
        return digests

    def _form(self, node: ast.AST) -> str:
        """Return the canonical form of `node`, which is the same on every Python."""
        if node not in self._forms:
            self._forms[node] = "cycle"
            self._forms[node] = self._new_form(node)
        return self._forms[node]

    def _new_form(self, node: ast.AST) -> str:
        match node:
            case ast.JoinedStr():
                return "text"
            case ast.Constant(value=value):
                return "text" if isinstance(value, str) and " " in value else ascii(value)
            case ast.Name():
                return self._form_of_variable(node)
        parts = " ".join(map(self._form, ast.iter_child_nodes(node)))
        return digest(f"{type(node).__name__} {getattr(node, 'attr', '')} {parts}")

    def _form_of_variable(self, name: ast.Name) -> str:
        bindings = self._bindings.get(name.id)
        if bindings is None:
            return name.id
        earlier = [found for found in bindings if found.start <= (name.lineno, name.col_offset)]
        if not earlier:
            return "variable"
        binding = max(earlier, key=lambda found: found.start)
        return binding.role + (self._form(binding.value) if binding.value else "")

    @cached_property
    def _bindings(self) -> dict[str, list[_Binding]]:
        bindings: dict[str, list[_Binding]] = {}
        for node in ast.walk(self.definition):
            for name, binding in _bindings_by(node):
                bindings.setdefault(name, []).append(binding)
        return bindings


class _Binding(NamedTuple):
    """From the line and column `start` on, a variable is `value`, or the part `role` of it."""

    start: tuple[int, int]
    role: str
    value: ast.expr | None


def _bindings_by(node: ast.AST) -> Iterator[tuple[str, _Binding]]:
    match node:
        case ast.arguments():
            for index, given in enumerate([*node.posonlyargs, *node.args, *node.kwonlyargs]):
                yield given.arg, _Binding(_end(given), f"argument {index}", None)
        case ast.Assign():
            for target in node.targets:
                yield from _unpacked(target, _Binding(_end(node), "", node.value))
        case ast.AnnAssign() | ast.NamedExpr():
            yield from _unpacked(node.target, _Binding(_end(node), "", node.value))
        case ast.For():
            yield from _unpacked(node.target, _Binding(_end(node.iter), "item ", node.iter))
        case ast.ListComp() | ast.SetComp() | ast.DictComp() | ast.GeneratorExp():
            start = node.lineno, node.col_offset
            for loop in node.generators:
                yield from _unpacked(loop.target, _Binding(start, "item ", loop.iter))


def _unpacked(target: ast.expr, binding: _Binding) -> Iterator[tuple[str, _Binding]]:
    if isinstance(target, ast.Name):
        yield target.id, binding
    elif isinstance(target, ast.Tuple | ast.List):
        for index, part in enumerate(target.elts):
            yield from _unpacked(part, binding._replace(role=f"{binding.role}{index} "))


def _statements(body: list[ast.stmt], guard: ast.AST | None) -> Iterator[Statement]:
    for node in body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            continue
        yield Statement(node, guard)
        if isinstance(node, ast.If):
            yield from _statements(node.body, node.test)
            yield from _statements(node.orelse, ast.UnaryOp(ast.Not(), node.test))
            continue
        for child in ast.iter_child_nodes(node):
            if isinstance(child, ast.stmt):
                yield from _statements([child], guard)
            elif isinstance(child, ast.match_case):
                yield from _statements(child.body, child.guard or child.pattern)
            elif isinstance(child, ast.ExceptHandler):
                yield from _statements(child.body, child.type)


def _expressions(node: ast.stmt) -> list[ast.AST]:
    """Return the expressions that the statement `node` evaluates, without its message."""
    for name in ("test", "value", "iter", "exc", "subject"):
        if expression := getattr(node, name, None):
            return [expression]
    return [item.context_expr for item in getattr(node, "items", ())]


def _words(node: ast.stmt, guard: ast.AST | None) -> str:
    """Return the names and the texts in the statement `node` and in its `guard`."""
    words = []
    for root in filter(None, (guard, node)):
        for part in ast.walk(root):
            if isinstance(part, ast.Name):
                words.append(part.id)
            elif isinstance(part, ast.Constant) and isinstance(part.value, str):
                words.append(part.value)
    return "".join(words)


def _end(node: ast.stmt | ast.expr | ast.arg) -> tuple[int, int]:
    return node.end_lineno or 0, node.end_col_offset or 0


def has_line(node: ast.stmt | ast.expr, line: int) -> bool:
    """Return whether `line` is one of those of `node`."""
    return node.lineno <= line <= (node.end_lineno or 0)


def sites_of(code: CodeType) -> FunctionSites | None:
    """Return the sites of the function with `code`, or None if its source cannot be read."""
    return _sites_in(code, code.co_filename)  # Equal code may be in several files.


@lru_cache(maxsize=1024)
def _sites_in(code: CodeType, file: str) -> FunctionSites | None:
    tree = tree_of(file)
    if tree is None:
        return None
    found = _definitions(tree).get((code.co_name, code.co_firstlineno))
    if not found:
        return None
    # A line may have several lambdas. Inner ones come last, and win a tie.
    return FunctionSites(max(reversed(found), key=lambda node: _instructions_in(node, code)))


def tree_of(file: str) -> ast.Module | None:
    """Return the syntax tree of `file`, or None if it cannot be read."""
    if file.startswith("<"):  # Only newer Pythons keep the source of `python -c`.
        return None
    syntax = syntax_of(file)
    return syntax.tree if syntax else None


@lru_cache(maxsize=32)
def _definitions(tree: ast.Module) -> dict[tuple[str, int], list[Definition]]:
    """Return the functions in `tree` by name and first line."""
    found: dict[tuple[str, int], list[Definition]] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Lambda):
            found.setdefault(("<lambda>", node.lineno), []).append(node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            first = node.decorator_list[0] if node.decorator_list else node
            found[node.name, first.lineno] = [node]
    return found


def _instructions_in(node: Definition, code: CodeType) -> int:
    """Count the instructions of `code` that begin inside `node`."""
    starts = ((line or 0, column or 0) for line, _, column, _ in code.co_positions())
    return sum((node.lineno, node.col_offset) < start < _end(node) for start in starts)
