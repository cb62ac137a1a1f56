"""Quotes the condition that decided how a function ended, with the values that it tested.

A diagram shows the values that change. But a handler that answers wrongly often changes nothing.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Container, Iterator

from happysim.model.assertions.staleness import cleanup_blocks
from happysim.model.program_step import Ending, Slice
from happysim.sandbox.source_files import syntax_of


def condition_of(part: Slice, watched: Container[str]) -> str:
    """Describe the last condition of the function that ended last in `part`, or return "".

    If `part` has changed an attribute, that shows its decision, so the condition must test one of
    the attributes `watched`. Changed ones are left out, because they may have differed then.
    Variables are shown only for an exception.
    """
    if part.returned is None or (syntax := syntax_of(part.returned.line.file)) is None:
        return ""
    (line, entered, values), has_failed = part.returned, part.ending is Ending.RAISES
    tests = [each for each in _tests(syntax.tree, line.number) if each.lineno >= entered]
    if has_failed and tests and cleanup_blocks(syntax.tree, tests[-1].lineno):
        return ""  # The values are those after the cleanup.
    changed = {name for each in part.edits for name in re.findall(r"\.(\w+)", each.path)}
    used = (e for test in tests[-1:] for e in ast.walk(test) if has_failed or hasattr(e, "attr"))
    paths = {e for e in map(ast.unparse, used) if e in values and e.split(".")[-1] not in changed}
    if not any(has_failed or not changed or e.split(".")[-1] in watched for e in paths):
        return ""
    known = ", ".join(f"{each} = {values[each]}" for each in sorted(paths))
    return f"evaluates `{syntax.text(tests[-1])}` with {known}"


def _tests(block: ast.AST, line: int) -> Iterator[ast.expr]:
    """Yield the conditions in `block` that are evaluated on every path to `line`, in order."""
    others = [e for e in getattr(block, "orelse", ()) if e.lineno <= line]
    for each in others or ast.iter_child_nodes(block):
        if isinstance(each, ast.stmt | ast.ExceptHandler) and each.lineno <= line:
            if isinstance(each, ast.If | ast.While | ast.Assert):
                yield each.test
            if line <= (each.end_lineno or 0):
                yield from _tests(each, line)
        elif type(block) is ast.Return and isinstance(each, ast.IfExp | ast.BoolOp | ast.Compare):
            yield each
