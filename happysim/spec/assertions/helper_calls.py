"""Names the call of a helper whose `assert` has failed, if its caller has several such calls.

`assert_empty(lost)` and `assert_empty(duplicates)` fail in the same line, for different bugs. The
reason has the source of the call, because its line may move.
"""

from __future__ import annotations

import ast
from functools import lru_cache
from itertools import pairwise

from happysim.model.assertions.text import is_from_assert
from happysim.sandbox.internal_errors import entries_of
from happysim.sandbox.ownership import is_installed
from happysim.sandbox.source_files import parsed, source_at
from happysim.spec.assertions.explanation import explain

# Traces have this text, so it cannot be reworded.
BEFORE_CALL = ", in the call "


def explain_with_calls(error: BaseException) -> str:
    """Return the reason for the failed assertion `error`, with the calls that distinguish it."""
    reason = explain(error)
    if not is_from_assert(error):  # The whole message is the user's.
        return reason
    calls: list[str] = []
    for caller, called in pairwise(entries_of(error)):
        if is_installed(caller.tb_frame.f_code.co_filename):
            continue
        helper = called.tb_frame.f_code.co_name
        call = _one_of_several_calls(source_at(caller.tb_frame), caller.tb_lineno, helper)
        if call and call not in calls:
            calls.append(call)
    return BEFORE_CALL.join([reason, *reversed(calls)])


@lru_cache(maxsize=256)
def _one_of_several_calls(source: str, line: int, helper: str) -> str:
    """Return the call of `helper` on `line` if its function has another one, or else ""."""
    syntax = parsed(source)
    if syntax is None:
        return ""
    functions = [
        node
        for node in ast.walk(syntax.tree)
        if isinstance(node, ast.FunctionDef) and _has_line(node, line)
    ]
    # The path of a recursion depends on the data, and not on the bug.
    if not functions or functions[-1].name == helper:
        return ""
    calls = [
        node
        for node in ast.walk(functions[-1])
        if isinstance(node, ast.Call) and _name_called(node) == helper
    ]
    on_line = [call for call in calls if _has_line(call, line)]
    if len(calls) == 1 or len(on_line) != 1:
        return ""
    return syntax.text(on_line[0])


def _has_line(node: ast.stmt | ast.expr, line: int) -> bool:
    return node.lineno <= line <= (node.end_lineno or 0)


def _name_called(call: ast.Call) -> str | None:
    return getattr(call.func, "id", None) or getattr(call.func, "attr", None)
