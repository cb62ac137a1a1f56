"""Mutation operators for the usual bugs of protocols. `Bug` lists them."""

from __future__ import annotations

import ast
import enum
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import NamedTuple

from happysim.front.commands.mutate.mutants import (
    Mutant,
    Scope,
    line_starts,
    mutant_at,
    nodes_in_scope,
)
from happysim.front.commands.mutate.syntax import last_name, names_in, written_fields

_SYNC = re.compile(r"_*(sync|fsync|fdatasync|flush|persist|save)(_\w+)?")
_LOCK = re.compile(r"(\w*_)?(r?lock|mutex|semaphore)s?", re.IGNORECASE)
# A mutant cannot add an import statement, because it is one edit.
_PLAIN_FIELD = "__import__('dataclasses').field"
# What follows the last item of a `with`, up to its colon.
_END_OF_HEADER = re.compile(rb"(?:#.*|[^:#])*")
# The parameter through which `connect` passes the durable part after a restart.
_SAVED = "saved"


class Bug(enum.Enum):
    """A kind of bug in a protocol."""

    FORGOTTEN_FIELD = "a durable field is lost in a crash"
    DROPPED_SYNC = "a write is not synced"
    DROPPED_CONDITION = "one of several conditions is not checked"
    DROPPED_GUARD = "a guard is not checked"
    OVERWRITE = "a value is overwritten instead of merged"
    DROPPED_LOCK = "a lock is not taken"


BUGS_OF_DISKS = Bug.FORGOTTEN_FIELD, Bug.DROPPED_SYNC


@dataclass(frozen=True, kw_only=True)
class ProtocolBug(Mutant):
    """A mutant that makes a `bug`. `title` describes it, if the replacement would not.

    `fields` are the durable fields that it forgets. With a `keyword`, it replaces the header of a
    block, and `after` follows that keyword.
    """

    bug: Bug
    title: str = ""
    fields: tuple[str, ...] = ()
    keyword: str = ""

    def _replacement(self, line_breaks: str) -> str:
        if self.keyword:
            return f"{self.keyword} ({self.after}{line_breaks})"
        return super()._replacement(line_breaks)

    @property
    def name(self) -> str:
        """A description of the mutation that does not depend on line numbers."""
        if not self.title:
            return super().name
        again = f" (no. {self.repeat})" if self.repeat > 1 else ""
        return f"{self.function or 'module'}: {self.title}{again}"


def bug_of(mutant: Mutant) -> Bug | None:
    """Return the kind of bug that `mutant` makes, or None if a general operator has made it."""
    return mutant.bug if isinstance(mutant, ProtocolBug) else None


class _Edit(NamedTuple):
    bug: Bug
    node: ast.expr | ast.stmt
    after: str
    title: str = ""
    fields: tuple[str, ...] = ()


def protocol_bugs(source: str) -> list[ProtocolBug]:
    """Return the mutants of `source` that make a `Bug`, in source order."""
    found: dict[tuple[int, int, str], ProtocolBug] = {}
    repeats: Counter[str] = Counter()
    tree, starts = ast.parse(source), line_starts(source)
    has_saved = any(isinstance(node, ast.arg) and node.arg == _SAVED for node in ast.walk(tree))
    refusals = _refusals(tree)
    for scope, node in nodes_in_scope(tree, Scope()):
        edits = [*_forgotten_fields(node), *_dropped_syncs(node), *_overwrites(node)]
        # With `saved`, a shorter list of attributes would only break the code that unpacks it.
        edits += _forgotten_saved(node) if has_saved else _forgotten_attributes(node)
        edits += _dropped_conditions(node, refusals)
        bugs = [_bug_for(edit, starts, scope) for edit in edits]
        if isinstance(node, ast.With | ast.AsyncWith):
            bugs += _dropped_locks(node, source, starts, scope)
        for mutant in bugs:
            if mutant.edit not in found:
                repeats[mutant.name] += 1
                found[mutant.edit] = replace(mutant, repeat=repeats[mutant.name])
    return sorted(found.values(), key=lambda mutant: mutant.edit)


def _bug_for(edit: _Edit, starts: list[int], scope: Scope) -> ProtocolBug:
    plain = mutant_at(starts, scope, edit.node, edit.after)
    return ProtocolBug(**vars(plain), bug=edit.bug, title=edit.title, fields=edit.fields)


def _forgotten(node: ast.expr | ast.stmt, after: str, fields: list[str]) -> _Edit:
    title = f"a crash loses {', '.join(fields) or 'the saved state'}"
    return _Edit(Bug.FORGOTTEN_FIELD, node, after, title, tuple(fields))


def _forgotten_fields(node: ast.AST) -> Iterator[_Edit]:
    """Turn `name: T = durable(...)` into an ordinary field with the same default."""
    if not (isinstance(node, ast.AnnAssign) and isinstance(node.value, ast.Call)):
        return
    call = node.value
    if last_name(call) != "durable":
        return
    keywords = {keyword.arg: keyword.value for keyword in call.keywords}
    default = call.args[0] if call.args else keywords.get("default")
    if default is not None:
        after = ast.unparse(default)
    elif "factory" in keywords:
        after = f"{_PLAIN_FIELD}(default_factory={ast.unparse(keywords['factory'])})"
    else:
        after = f"{_PLAIN_FIELD}()"
    yield _forgotten(call, after, [ast.unparse(node.target)])


def _forgotten_attributes(node: ast.AST) -> Iterator[_Edit]:
    """Leave one attribute out of `connect(durable=[...])`."""
    match node:
        case ast.keyword(arg="durable", value=ast.List(elts=names) | ast.Tuple(elts=names)):
            for name in names:
                others = [other for other in names if other is not name]
                after = ast.unparse(ast.List(others)) if others else "None"
                yield _forgotten(node.value, after, [ast.unparse(name).strip("'")])


def _forgotten_saved(node: ast.AST) -> Iterator[_Edit]:
    """Ignore `saved`, or one attribute that is restored from it."""
    match node:
        case ast.BoolOp(op=ast.Or(), values=[ast.Name(id=name), fresh]) if name == _SAVED:
            yield _forgotten(node, ast.unparse(fresh), [])
        case ast.Assign(value=ast.IfExp(test=test)) if _SAVED in names_in(test):
            yield from _without_saved(test, written_fields(node))
        case ast.If(test=test) if _SAVED in names_in(test):
            yield from _without_saved(test, [])
            for statement in node.body:
                is_restore = isinstance(statement, ast.Assign) and _SAVED in names_in(statement)
                if is_restore and not node.orelse and (fields := written_fields(statement)):
                    yield _forgotten(statement, "pass", fields)


def _without_saved(test: ast.expr, fields: list[str]) -> Iterator[_Edit]:
    text = ast.unparse(test)
    if text in (_SAVED, f"{_SAVED} is not None"):
        yield _forgotten(test, "False", fields)
    elif text in (f"not {_SAVED}", f"{_SAVED} is None"):
        yield _forgotten(test, "True", fields)


def _dropped_syncs(node: ast.AST) -> Iterator[_Edit]:
    """Leave out a call that syncs."""
    match node:
        case ast.Expr(value=ast.Call() | ast.Await() as call) if _SYNC.fullmatch(last_name(call)):
            yield _Edit(Bug.DROPPED_SYNC, node, "pass")


def _dropped_locks(
    node: ast.With | ast.AsyncWith, source: str, starts: list[int], scope: Scope
) -> Iterator[ProtocolBug]:
    """Leave a lock out of a `with`. A node accepts no other context manager in its place."""
    last = node.items[-1].optional_vars or node.items[-1].context_expr
    rest = _END_OF_HEADER.match(source.encode(), mutant_at(starts, scope, last, "").end)
    assert rest is not None, "the pattern matches an empty text"
    for item in node.items:
        lock = item.context_expr
        name = last_name(lock.value if isinstance(lock, ast.Subscript) else lock)
        if item.optional_vars is not None or not _LOCK.fullmatch(name):
            continue
        others = ", ".join(ast.unparse(other) for other in node.items if other is not item)
        keyword = "with" if isinstance(node, ast.With) else "async with"
        title = f"{ast.unparse(lock)} is not taken"
        bug = _bug_for(_Edit(Bug.DROPPED_LOCK, lock, others or "True", title), starts, scope)
        start = starts[node.lineno - 1] + node.col_offset
        yield replace(bug, start=start, end=rest.end(), keyword=keyword if others else "if")


def _overwrites(node: ast.AST) -> Iterator[_Edit]:
    """Replace a maximum, a minimum or a union by one of its operands."""
    match node:
        case ast.Call(func=ast.Name(id="max" | "min"), args=[one, other], keywords=[]):
            for operand in (one, other):
                if not isinstance(operand, ast.Starred):
                    yield _Edit(Bug.OVERWRITE, node, ast.unparse(operand))
        case ast.BinOp(op=ast.BitOr(), left=one, right=other):
            if not isinstance(other, ast.Constant):
                yield _Edit(Bug.OVERWRITE, node, ast.unparse(other))
        case ast.AugAssign(op=ast.BitOr(), target=target, value=value):
            yield _Edit(Bug.OVERWRITE, node, f"{ast.unparse(target)} = {ast.unparse(value)}")


def _refusals(tree: ast.Module) -> set[ast.AST]:
    """Return each `raise` in a remote method that sends exceptions to its caller."""
    found: set[ast.AST] = set()
    for node in ast.walk(tree):
        for decorator in getattr(node, "decorator_list", ()):
            if isinstance(decorator, ast.Call) and last_name(decorator) == "remote":
                found.update(inner for inner in ast.walk(node) if isinstance(inner, ast.Raise))
    return found


def _dropped_conditions(node: ast.AST, refusals: set[ast.AST]) -> Iterator[_Edit]:
    """Leave out one condition of a guard, or the guard if it has only one.

    A guard that only raises validates its input, unless that is one of the `refusals`.
    """
    match node:
        case ast.BoolOp(op=ast.And()):
            yield from _without_one_operand(node)
        case ast.If(test=ast.BoolOp(op=ast.Or()) as test):
            yield from _without_one_operand(test)
        case ast.comprehension(ifs=[ast.BoolOp(op=ast.Or()) as test]):
            yield from _without_one_operand(test)
        case ast.If(test=test, body=body, orelse=[]) if not isinstance(test, ast.BoolOp):
            is_rejection = isinstance(body[-1], ast.Return | ast.Continue | ast.Raise)
            if body[0] in refusals or not isinstance(body[0], ast.Raise):
                yield _Edit(Bug.DROPPED_GUARD, test, str(not is_rejection))
        case ast.keyword(arg="when", value=ast.Lambda(body=test)):
            if not (isinstance(test, ast.BoolOp) and isinstance(test.op, ast.And)):
                yield _Edit(Bug.DROPPED_GUARD, test, "True")


def _without_one_operand(test: ast.BoolOp) -> Iterator[_Edit]:
    for operand in test.values:
        others = [other for other in test.values if other is not operand]
        after = ast.unparse(ast.BoolOp(test.op, others) if len(others) > 1 else others[0])
        yield _Edit(Bug.DROPPED_CONDITION, test, after, f"does not check {ast.unparse(operand)}")
