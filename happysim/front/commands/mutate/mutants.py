"""Generates mutants: copies of a source file with one operator, constant or statement changed.

The mutation operators are the usual ones (DeMillo, Lipton and Sayward 1978):

- `<` becomes `<=` and `>=`, and so on; `==` and `!=`, `is` and `is not`, and `in` and `not in` are
  swapped;
- `and` and `or`, `+` and `-` (except on strings and lists), and `True` and `False` are swapped;
- an integer is incremented and decremented; a `not` is removed;
- the condition of an `if` (in a statement, an expression or a comprehension) becomes True and
  False; that of a `while` becomes False;
- a bare `return`, and a statement that is only a call or an `await`, are removed;
- optionally, an assignment to a field or an item is removed.

Annotations, strings, `raise` and `assert` are not mutated, nor are functions that only validate or
describe (`__post_init__`, `__repr__`, `__str__`). `protocol_bugs.py` has further operators.
"""

from __future__ import annotations

import ast
import hashlib
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import accumulate

_COMPARISONS: dict[type[ast.cmpop], tuple[type[ast.cmpop], ...]] = {
    ast.Lt: (ast.LtE, ast.GtE),
    ast.LtE: (ast.Lt, ast.Gt),
    ast.Gt: (ast.GtE, ast.LtE),
    ast.GtE: (ast.Gt, ast.Lt),
    ast.Eq: (ast.NotEq,),
    ast.NotEq: (ast.Eq,),
    ast.Is: (ast.IsNot,),
    ast.IsNot: (ast.Is,),
    ast.In: (ast.NotIn,),
    ast.NotIn: (ast.In,),
}
_SUMS: dict[type[ast.operator], type[ast.operator]] = {ast.Add: ast.Sub, ast.Sub: ast.Add}
_TEXTS_AND_LISTS = (ast.JoinedStr, ast.List, ast.Tuple, ast.ListComp)
_VALIDATION = ("__post_init__", "__repr__", "__str__")
_NOT_RUN = ("TYPE_CHECKING", "__name__ == '__main__'")
_NOT_BEHAVIOUR = (ast.Raise, ast.Assert, ast.JoinedStr, ast.Import, ast.ImportFrom)


@dataclass(frozen=True)
class Mutant:
    """One mutation: the bytes from `start` to `end` of the source are replaced by `after`.

    `function` is the qualified name of the enclosing scope. `on_import` is True for code at class
    or module level. `lines` are the lines of the statement up to the mutation.
    """

    function: str
    before: str
    after: str
    start: int
    end: int
    lines: range
    on_import: bool
    repeat: int = 1

    @property
    def line(self) -> int:
        """The line number of the mutation, counted from 1."""
        return self.lines[-1]

    @property
    def edit(self) -> tuple[int, int, str]:
        """A key that identifies the change, and sorts mutants in source order."""
        return self.start, self.end, self.after

    @property
    def name(self) -> str:
        """A description of the mutation that does not depend on line numbers."""
        again = f" (no. {self.repeat})" if self.repeat > 1 else ""
        after = "nothing" if self.after == "pass" else self.after
        return f"{self.function or 'module'}: {self.before} -> {after}{again}"

    def source(self, original: str) -> str:
        """Return `original` with this mutation applied. Other lines keep their numbers."""
        data = original.encode()
        after = self._replacement("\n" * data.count(b"\n", self.start, self.end))
        return (data[: self.start] + after.encode() + data[self.end :]).decode()

    def _replacement(self, line_breaks: str) -> str:
        if _is_statement(self.after):
            return self.after + line_breaks
        return f"({self.after}{line_breaks})"


def mutants(source: str, assignments: bool = False) -> list[Mutant]:
    """Return all mutants of `source` in source order. Raises `SyntaxError` for invalid Python.

    With `assignments`, they include the deletion of each assignment to a field or an item.
    """
    found: dict[tuple[int, int, str], Mutant] = {}
    repeats: Counter[str] = Counter()
    starts = line_starts(source)
    for scope, parent in nodes_in_scope(ast.parse(source), Scope()):
        for node, after in (*_own_changes(parent), *_conditions(parent), *_assignments(parent)):
            if isinstance(node, ast.Assign | ast.AugAssign) and after == "pass" and not assignments:
                continue
            mutant = mutant_at(starts, scope, node, after)
            if mutant.edit not in found:
                repeats[mutant.name] += 1
                found[mutant.edit] = replace(mutant, repeat=repeats[mutant.name])
    return sorted(found.values(), key=lambda mutant: mutant.edit)


def line_starts(source: str) -> list[int]:
    """Return the offset in bytes of each line of `source`."""
    return [0, *accumulate(map(len, source.encode().splitlines(keepends=True)))]


def mutant_at(starts: list[int], scope: Scope, node: ast.expr | ast.stmt, after: str) -> Mutant:
    """Return the mutant that replaces `node` by `after`, in a source with these line `starts`."""
    first, last = node.lineno, node.end_lineno or node.lineno
    start = starts[first - 1] + node.col_offset
    end = starts[last - 1] + (node.end_col_offset or 0)
    lines = range(min(scope.statement, first), first + 1)
    return Mutant(scope.function, ast.unparse(node), after, start, end, lines, scope.on_import)


def sample(found: list[Mutant], count: int, seed: int) -> list[Mutant]:
    """Return at most `count` of `found`, in order, chosen by a hash of `seed` and their names."""
    chosen = shuffled(found, seed)[:count]
    return [mutant for mutant in found if mutant in chosen]


def shuffled(found: list[Mutant], seed: int) -> list[Mutant]:
    """Return `found` in the order of a hash of `seed` and their names."""

    def draw(mutant: Mutant) -> bytes:
        return hashlib.sha256(f"{seed} {mutant.name}".encode()).digest()

    return sorted(found, key=draw)


# -- mutation operators ----------------------------------------------------------------------------

_Node = ast.expr | ast.stmt


@dataclass(frozen=True)
class Scope:
    """Where a node is: its function, whether that runs on import, and its statement's line."""

    function: str = ""
    on_import: bool = True
    statement: int = 0


def nodes_in_scope(node: ast.AST, scope: Scope) -> Iterator[tuple[Scope, ast.AST]]:
    """Yield each node that may be mutated in the tree `node`, which is in `scope`, with its own."""
    if isinstance(node, _NOT_BEHAVIOUR) or _is_not_run(node):
        return
    if isinstance(node, ast.stmt):
        scope = replace(scope, statement=node.lineno)
    yield scope, node
    for name, child in _children(node):
        yield from nodes_in_scope(child, _inner(node, name, scope))


def _children(node: ast.AST) -> Iterator[tuple[str, ast.AST]]:
    if isinstance(node, ast.FunctionDef) and node.name in _VALIDATION:
        return
    for name, value in ast.iter_fields(node):
        if name in ("annotation", "returns", "type_params"):
            continue
        for child in value if isinstance(value, list) else [value]:
            if isinstance(child, ast.AST):
                yield name, child


def _inner(node: ast.AST, field: str, scope: Scope) -> Scope:
    """Return the scope of the child `field` of the AST `node`, which itself is in `scope`."""
    if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef) and field == "body":
        name = f"{scope.function}.{node.name}" if scope.function else node.name
        on_import = scope.on_import and isinstance(node, ast.ClassDef)
        return replace(scope, function=name, on_import=on_import)
    return scope


def _is_not_run(node: ast.AST) -> bool:
    return isinstance(node, ast.If) and ast.unparse(node.test) in _NOT_RUN


def _own_changes(node: ast.AST) -> Iterator[tuple[_Node, str]]:
    """Yield the mutations of `node` itself, without those of its children."""
    match node:
        case ast.Compare():
            yield from ((node, after) for after in _compared_otherwise(node))
        case ast.BoolOp(op=operator, values=values):
            flipped = ast.Or() if isinstance(operator, ast.And) else ast.And()
            yield node, ast.unparse(ast.BoolOp(flipped, values))
        case ast.BinOp(op=ast.Add() | ast.Sub(), left=left, right=right):
            if not (_is_text_or_list(left) or _is_text_or_list(right)):
                yield node, ast.unparse(ast.BinOp(left, _SUMS[type(node.op)](), right))
        case ast.AugAssign(op=ast.Add() | ast.Sub(), target=to, value=value):
            if not _is_text_or_list(value):
                yield node, ast.unparse(ast.AugAssign(to, _SUMS[type(node.op)](), value))
        case ast.UnaryOp(op=ast.Not(), operand=operand):
            yield node, ast.unparse(operand)
        case ast.Constant(value=bool() as value):
            yield node, str(not value)
        case ast.Constant(value=int() as value):
            yield from ((node, str(value + more)) for more in (1, -1))
        case ast.Return(value=None) | ast.Expr(value=ast.Call() | ast.Await()):
            yield node, "pass"


def _compared_otherwise(node: ast.Compare) -> Iterator[str]:
    for at, operator in enumerate(node.ops):
        for other in _COMPARISONS[type(operator)]:
            operators = [*node.ops[:at], other(), *node.ops[at + 1 :]]
            yield ast.unparse(ast.Compare(node.left, operators, node.comparators))


def _conditions(node: ast.AST) -> Iterator[tuple[_Node, str]]:
    match node:
        case ast.If(test=test) | ast.IfExp(test=test):
            tests = [test]
        case ast.comprehension(ifs=tests):
            pass
        case ast.While(test=test) if not isinstance(test, ast.Constant):
            yield test, "False"
            return
        case _:
            return
    for test in tests:
        yield test, "True"
        yield test, "False"


def _assignments(node: ast.AST) -> Iterator[tuple[_Node, str]]:
    """Yield the deletion of an assignment, unless it binds a name, whose next use would raise."""
    if isinstance(node, ast.Assign | ast.AugAssign):
        stored = [each for each in ast.walk(node) if isinstance(getattr(each, "ctx", 0), ast.Store)]
        if not any(isinstance(each, ast.Name) for each in stored):
            yield node, "pass"


def _is_text_or_list(node: ast.expr) -> bool:
    text = isinstance(node, ast.Constant) and isinstance(node.value, str)
    return text or isinstance(node, _TEXTS_AND_LISTS)


def _is_statement(text: str) -> bool:
    return not isinstance(ast.parse(text).body[0], ast.Expr)
