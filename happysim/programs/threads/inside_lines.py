"""Finds the points inside a line at which a thread may be preempted, and traces them.

CPython can switch threads after a call of a class or of a function in C, so
`h[k] = h.get(k, 0) + 1` can lose an update, and `self.n += 1` cannot. A point follows each such
call, unless the rest of its line touches nothing that another thread could see. CPython's other
switches, at the start of a function and at a backward jump, come with a line event.

If an operator calls a function that is not traced, a point is before that operator. So
`counts[key] += 1` can lose an update if the `__hash__` of `key` is written in Python.

The calls are chosen in the source, because each version of Python adds calls of its own.
"""

from __future__ import annotations

import ast
import dis
import enum
import inspect
import sys
from builtins import id
from collections.abc import Callable, Iterator
from functools import lru_cache, partial
from itertools import pairwise
from types import CodeType, FrameType, FunctionType, MethodType
from typing import Any, NamedTuple

from happysim.sandbox.code_observer import monitoring_tool
from happysim.sandbox.cpython import instructions
from happysim.sandbox.intercept import sandboxed
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.patching import PATCHES
from happysim.sandbox.source_files import parsed, source_at
from happysim.sandbox.stacks import next_callee, operand_addresses, variables_of

_MONITORING: Any = getattr(sys, "monitoring", None)
_CALLS = ("CALL", "CALL_KW", "CALL_FUNCTION_EX")
_FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)
# Python compiles these to calls, which may end where a call in the source does.
_HIDDEN_CALLS = (ast.GeneratorExp, ast.With, ast.AsyncWith, ast.Assert, ast.ClassDef)
_SUSPENDS = inspect.CO_GENERATOR | inspect.CO_COROUTINE | inspect.CO_ASYNC_GENERATOR
_TUPLES_CACHE_HASHES = sys.version_info >= (3, 14)
# A run uses their classes in place of those in C.
_STAND_FOR_C = frozenset({"_pyio", "asyncio.futures", "asyncio.tasks"})
_KNOWN_MAX = 10_000


class _FileCalls(NamedTuple):
    """The calls of one file."""

    # The line and the column at which each call before a point ends, and its lines.
    before_points: dict[tuple[int | None, int | None], range]
    # The positions of `_HIDDEN_CALLS`.
    hidden: set[tuple[int | None, ...]]


class Callee(enum.Enum):
    """What a call runs, which decides whether CPython can switch threads after it."""

    # It can.
    IN_C = enum.auto()
    # It can at the function's own points. If those are not traced, this one stands for them.
    FUNCTION = enum.auto()
    # It cannot, because the call only creates a generator or a coroutine.
    SUSPENDED = enum.auto()


class Points(NamedTuple):
    """The points of `code`: the offsets of the `calls` and of what follows them, and the lines."""

    code: CodeType
    calls: frozenset[int]
    after_calls: frozenset[int]
    lines: frozenset[int]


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


def callee_of(frame: FrameType) -> Callee:
    """Return what the call runs before which `frame` is paused."""
    callee = next_callee(frame)
    if type(callee) is MethodType:
        callee = callee.__func__
    if callee is None:
        return Callee.FUNCTION
    if type(callee) is not FunctionType:
        return Callee.IN_C
    return Callee.SUSPENDED if callee.__code__.co_flags & _SUSPENDS else Callee.FUNCTION


def starts_operator(frame: FrameType, caller: FrameType) -> bool:
    """Return whether an operator in `caller` has called `frame`, also in a real process.

    Only code of the standard library counts, and the methods that `dataclasses` has generated.
    """
    operands = operand_addresses(caller)
    if not operands:
        return False
    code = frame.f_code
    if owner_of_file(code.co_filename) not in (Owner.PYTHON, Owner.GENERATED):
        return False
    if frame.f_globals.get("__name__") in _STAND_FOR_C:
        return False
    # A tuple or a list calls these on its elements, which are not operands.
    if code.co_name == "__eq__" or (code.co_name == "__hash__" and _hashes_again(caller)):
        return True
    # The release of an operand may call a finalizer, and the first use of a module its loader.
    if code.co_name in ("__del__", "__getattr__") or code.co_flags & _SUSPENDS:
        return False
    arguments = variables_of(frame).values()
    # Only Python 3.11 runs code to find a member of an enum in its class.
    return any(id(each) in operands and not issubclass(type(each), type) for each in arguments)


def _hashes_again(frame: FrameType) -> bool:
    """Return whether the operator in `frame` hashes the elements of a tuple in every run."""
    is_new = frame.f_code.co_code[frame.f_lasti - 2] == dis.opmap["BUILD_TUPLE"]
    return is_new or not _TUPLES_CACHE_HASHES


def _find_points(code: CodeType, source: str) -> Points:
    found = _calls_in(source)
    calls: set[int] = set()
    after_calls: set[int] = set()
    lines: set[int] = set()
    ends = {(end_line, end_column) for _, end_line, _, end_column in code.co_positions()}
    if not ends.isdisjoint(found.before_points):
        for step, following in pairwise(instructions(code)):
            if step.opname in _CALLS and step.positions and step.positions not in found.hidden:
                end = step.positions.end_lineno, step.positions.end_col_offset
                if end in found.before_points:
                    calls.add(step.offset)
                    after_calls.add(following.offset)
                    lines.update(found.before_points[end])
    return Points(code, frozenset(calls), frozenset(after_calls), frozenset(lines))


@lru_cache(maxsize=256)
def _calls_in(source: str) -> _FileCalls:
    found = _FileCalls({}, set())
    syntax = parsed(source)
    if not syntax:
        return found
    nodes = [*ast.walk(syntax.tree)]
    # By line: the column at which its last statement begins.
    starts = dict(sorted((it.lineno, it.col_offset) for it in nodes if isinstance(it, ast.stmt)))
    left_out = set(_calls_without_point(syntax.tree, starts, "", set()))
    for node in nodes:
        if isinstance(node, _HIDDEN_CALLS):
            found.hidden.add((node.lineno, node.end_lineno, node.col_offset, node.end_col_offset))
        elif isinstance(node, ast.Call) and node not in left_out and not _is_super(node):
            lines = range(node.lineno, (node.end_lineno or node.lineno) + 1)
            found.before_points[node.end_lineno, node.end_col_offset] = lines
    return found


def _is_super(call: ast.Call) -> bool:
    """Return whether `call` is `super()`, which is not a call from Python 3.12 on."""
    return isinstance(call.func, ast.Name) and call.func.id == "super"


def _calls_without_point(
    node: ast.AST, starts: dict[int, int], function: str, outer: set[str]
) -> Iterator[ast.expr]:
    """Yield the calls in `node` for which the switch before the next line stands.

    `starts` has the column of each line's last statement, and `outer` the names that `function`
    has declared.
    """
    if isinstance(node, _FUNCTIONS):
        function, outer = node.name, set()
    if isinstance(node, ast.Global | ast.Nonlocal):
        outer.update(node.names)
    elif isinstance(node, ast.withitem):
        # From Python 3.12 on, the call of `__exit__` has the same position.
        yield from _last_calls(node.context_expr)
    elif value := _private_value(node, function, outer):
        ends_line = starts.get(value.end_lineno or 0, 0) < (value.end_col_offset or 0)
        if ends_line:
            yield from _last_calls(value)
    # The call that applies a decorator has its position too.
    yield from getattr(node, "decorator_list", ())
    for part in ast.iter_child_nodes(node):
        if not isinstance(part, ast.expr):
            yield from _calls_without_point(part, starts, function, outer)


def _private_value(node: ast.AST, function: str, outer: set[str]) -> ast.expr | None:
    """Return the value of the statement `node`, unless that returns it or may share it."""
    match node:
        case ast.Assign(targets=targets):
            is_shared = any(_may_be_shared(target, function, outer) for target in targets)
            return None if is_shared else node.value
        case ast.AugAssign(target=target) | ast.AnnAssign(target=target):
            return None if _may_be_shared(target, function, outer) else node.value
        case ast.Expr(value=value) | ast.For(iter=value) | ast.If(test=value):
            return value
        case ast.While(test=value) | ast.Assert(test=value):
            return value
        case ast.Raise():
            return node.exc
    return None


def _last_calls(value: ast.expr) -> Iterator[ast.expr]:
    """Yield the calls in `value` after which it computes only with their result and constants."""
    match value:
        case ast.Call():
            yield value
        case ast.UnaryOp(operand=last) | ast.Await(value=last) | ast.BoolOp(values=[*_, last]):
            yield from _last_calls(last)
        case ast.BinOp(left=last, right=ast.Constant()):
            yield from _last_calls(last)
        case ast.Compare(left=last, comparators=[ast.Constant()]):
            yield from _last_calls(last)
        case ast.IfExp(body=body, orelse=other):
            yield from _last_calls(body)
            yield from _last_calls(other)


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
