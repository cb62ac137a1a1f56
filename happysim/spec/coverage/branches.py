"""Branch coverage: lists the branches of Python source, and traces which were taken.

The branches are both outcomes of an `if`, and the body of a loop, a `case` or an `except`. A body
on the line of its own condition is not counted, because line tracing cannot tell the two apart.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, NamedTuple

from happysim.sandbox.source_files import nodes_in

# For each line that ran: the lines that came next in the same call.
Arcs = dict[int, set[int]]
# The successor of the last line of a call.
_LEFT = -1
_TEXT_MAX = 60


class Branch(NamedTuple):
    """One branch of a statement. `never` is the message if it is not taken: "is never true"."""

    line: int
    text: str
    never: str
    is_reached: bool
    is_taken: bool


@contextmanager
def tracing(
    is_wanted: Callable[[str], bool],
    earlier: dict[str, Arcs] | None = None,
    counts: Callable[[FrameType], bool] | None = None,
) -> Iterator[dict[str, Arcs]]:
    """Trace which line follows which in this thread, in the files that `is_wanted` accepts.

    The context yields these transitions by file, added to the dict `earlier` if it is given. With
    `counts`, only the calls for whose frame it returns True are traced.
    """
    found = {} if earlier is None else earlier
    unwanted: set[str] = set()

    def call(frame: FrameType, event: str, argument: object) -> Any:
        file = frame.f_code.co_filename
        if file not in found and (file in unwanted or not is_wanted(file)):
            unwanted.add(file)
            return None
        if counts is not None and not counts(frame):
            return None
        arcs = found.setdefault(file, {})
        # The return of a lambda or comprehension does not leave the enclosing statement.
        is_statement = not frame.f_code.co_name.startswith("<")
        after = arcs.get(frame.f_lineno, set())  # where a coroutine resumes
        raised_at = 0

        def step(frame: FrameType, event: str, argument: Any) -> Any:
            nonlocal after, raised_at
            # Python 3.13 reports a line again while an exception leaves its `await`.
            if event == "line" and frame.f_lineno != raised_at:
                raised_at = 0
                after.add(frame.f_lineno)
                after = arcs.setdefault(frame.f_lineno, set())
            elif event == "exception" and argument[0] is not StopIteration:
                after, raised_at = set(), frame.f_lineno  # A condition that raises is not false.
            elif event == "return" and is_statement and argument is None:
                # With a value, the frame is suspending, or the line is a `return` statement.
                after.add(_LEFT)
            return step

        return step

    before = sys.gettrace()
    sys.settrace(call)
    try:
        yield found
    finally:
        sys.settrace(before)


def branches(source: str, arcs: Arcs) -> Iterator[Branch]:
    """Yield the branches of the functions in `source` that ran, and whether each was taken.

    `arcs` maps each executed line to the lines that came next.
    """
    for node in nodes_in(source):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and _ran(node.body, arcs):
            yield from _within(node, arcs)


def _within(parent: ast.AST, arcs: Arcs) -> Iterator[Branch]:
    for node in ast.iter_child_nodes(parent):
        if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.expr):
            yield from _ways(node, parent, arcs)
            yield from _within(node, arcs)


def _ways(node: ast.AST, parent: Any, arcs: Arcs) -> Iterator[Branch]:
    head: Any
    match node:
        case ast.If(test=head):
            word, never = "if", "is never true"
        case ast.While(test=head):
            word, never = "while", "is never true"
        case ast.For(iter=head) | ast.AsyncFor(iter=head):
            word, never = "for ... in", "is always empty"
        case ast.match_case(pattern=head):
            word, never = "case", "never matches"
        case ast.ExceptHandler(type=ast.expr() as head):
            word, never = "except", "never catches anything"
        case _:
            return
    line, begins = getattr(node, "lineno", head.lineno), node.body[0].lineno
    if begins <= head.end_lineno:
        return
    text = f"{word} {ast.unparse(head)}"
    text = text if len(text) <= _TEXT_MAX else f"{text[: _TEXT_MAX - 3]}..."
    is_reached = _ran([node if isinstance(node, ast.stmt) else parent], arcs)
    # A branch that only raises is not meant to be taken.
    if not isinstance(node.body[0], ast.Raise):
        yield Branch(line, text, never, is_reached, _ran(node.body, arcs))
    if isinstance(node, ast.If) and not (node.orelse and isinstance(node.orelse[0], ast.Raise)):
        inside = range(line, _lines(node.body).stop)
        came = [after for at in range(line, begins) for after in arcs.get(at, ())]
        yield Branch(line, text, "is never false", is_reached, any(at not in inside for at in came))


def _lines(body: list[ast.stmt]) -> range:
    return range(body[0].lineno, (body[-1].end_lineno or 0) + 1)


def _ran(body: list[ast.stmt], arcs: Arcs) -> bool:
    return any(line in arcs for line in _lines(body))
