"""Finds the points inside a line at which a thread may be preempted, and traces them.

CPython can switch threads after a call of a function in C, so `h[k] = h.get(k, 0) + 1` can lose an
update, and `self.n += 1` cannot. A point follows each call in an assignment to an attribute, an
item or an outer variable.

The calls are chosen in the source, and those are left out that a version of Python compiles to
something else. So all versions have the same points.
"""

from __future__ import annotations

import ast
import sys
from builtins import id
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from itertools import pairwise
from types import CodeType, FrameType
from typing import Any, NamedTuple

from happysim.sandbox.code_observer import monitoring_tool
from happysim.sandbox.cpython import instructions
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.patching import PATCHES
from happysim.sandbox.source_files import parsed, source_at

_MONITORING: Any = getattr(sys, "monitoring", None)
_CALLS = ("CALL", "CALL_KW", "CALL_FUNCTION_EX")
_OWN_SCOPES = (ast.Lambda, ast.GeneratorExp, ast.ListComp, ast.SetComp, ast.DictComp)
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
_BLOCKS = ("body", "orelse", "finalbody", "handlers", "cases")
_KNOWN_MAX = 10_000


class _FileCalls(NamedTuple):
    """The calls of one file."""

    # The line and the column at which each call before a store ends, and its statement's lines.
    before_stores: dict[tuple[int | None, int | None], range]
    # The lines of the `return` statements that make a call.
    returning_lines: set[int]


class Points(NamedTuple):
    """The points of `code`: the offsets of the `calls` and of what follows them, and the lines."""

    code: CodeType
    calls: frozenset[int]
    after_calls: frozenset[int]
    lines: frozenset[int]
    returning_lines: set[int]


# By the `id` of the code, whose hash takes longer the more lines it has.
_KNOWN: dict[int, Points] = {}


def points_of(frame: FrameType) -> Points:
    """Return the points of the code of `frame`. It has none if its source is missing."""
    code = frame.f_code
    points = _KNOWN.get(id(code))
    if points is None:
        if len(_KNOWN) > _KNOWN_MAX:
            _KNOWN.clear()
        points = _KNOWN[id(code)] = sandboxed(None, _find_points, code, source_at(frame))
    return points


def _find_points(code: CodeType, source: str) -> Points:
    found = _calls_in(source)
    calls: set[int] = set()
    after_calls: set[int] = set()
    lines: set[int] = set()
    ends = {(end_line, end_column) for _, end_line, _, end_column in code.co_positions()}
    if not ends.isdisjoint(found.before_stores):
        for step, following in pairwise(instructions(code)):
            if step.opname in _CALLS and step.positions:
                end = step.positions.end_lineno, step.positions.end_col_offset
                if end in found.before_stores:
                    calls.add(step.offset)
                    after_calls.add(following.offset)
                    lines.update(found.before_stores[end])
    return Points(
        code, frozenset(calls), frozenset(after_calls), frozenset(lines), found.returning_lines
    )


@lru_cache(maxsize=256)
def _calls_in(source: str) -> _FileCalls:
    found = _FileCalls({}, set())
    if syntax := parsed(source):
        _add_calls(syntax.tree, found, "", set())
    return found


def _add_calls(node: ast.AST, found: _FileCalls, function: str, outer: set[str]) -> None:
    """Add the calls in `node` to `found`. `outer` has the names that `function` has declared."""
    if isinstance(node, _FUNCTIONS):
        function, outer = node.name, set()
    if isinstance(node, ast.Global | ast.Nonlocal):
        outer.update(node.names)
    elif isinstance(node, ast.Return):
        if any(_direct_calls(node)):
            found.returning_lines.update(_lines_of(node))
    elif isinstance(node, ast.Assign | ast.AugAssign | ast.AnnAssign):
        targets = node.targets if isinstance(node, ast.Assign) else [node.target]
        if any(_may_be_shared(target, function, outer) for target in targets):
            for call in _direct_calls(node):
                found.before_stores[call.end_lineno, call.end_col_offset] = _lines_of(node)
    else:
        for block in _BLOCKS:
            for statement in getattr(node, block, ()):
                _add_calls(statement, found, function, outer)


def _lines_of(statement: ast.stmt) -> range:
    return range(statement.lineno, (statement.end_lineno or statement.lineno) + 1)


def _may_be_shared(target: ast.expr, function: str, outer: set[str]) -> bool:
    """Return whether another thread could see a store to `target` in `function`."""
    match target:
        case ast.Name(id=name):
            return name in outer
        case ast.Tuple(elts=parts) | ast.List(elts=parts):
            return any(_may_be_shared(part, function, outer) for part in parts)
        case ast.Attribute(value=ast.Name(id="self")):
            return function != "__init__"
    return isinstance(target, ast.Attribute | ast.Subscript)


def _direct_calls(node: ast.AST) -> Iterator[ast.Call]:
    """Yield the calls that the frame of `node` makes on every Python, except the awaited ones."""
    for part in ast.iter_child_nodes(node):
        if isinstance(part, ast.Call) and not isinstance(node, ast.Await):
            is_super = isinstance(part.func, ast.Name) and part.func.id == "super"
            if not (is_super or any(isinstance(each, ast.GeneratorExp) for each in part.args)):
                yield part
        if not isinstance(part, _OWN_SCOPES):
            yield from _direct_calls(part)


def trace_points(frame: FrameType, tracer: Callable[..., Any]) -> bool:
    """Give the trace function of `frame` "opcode" events, if its line has points.

    That function must be the method `tracer`. Return False if other tools prevent it.
    """
    points = points_of(frame)
    code, has_points = points.code, frame.f_lineno in points.lines
    if _MONITORING is None:
        frame.f_trace_opcodes = has_points
    elif has_points:
        # On Python 3.12, `f_trace_opcodes` would slow down all traced code for good.
        tool = monitoring_tool()
        if tool is None:
            return False
        if not _MONITORING.get_local_events(tool, code):
            event = _MONITORING.events.INSTRUCTION
            _MONITORING.register_callback(tool, event, partial(_on_instruction, tracer))
            _MONITORING.set_local_events(tool, code, event)
            PATCHES.at_end.append(partial(_MONITORING.set_local_events, tool, code, 0))
    return True


def _on_instruction(tracer: Callable[..., Any], code: CodeType, offset: int) -> Any:
    frame = sys._getframe(1)
    trace: Any = frame.f_trace
    points = points_of(frame)
    if offset not in points.calls and offset not in points.after_calls:
        return _MONITORING.DISABLE
    if getattr(trace, "__func__", None) is tracer:
        trace(frame, "opcode", None)
    return None
