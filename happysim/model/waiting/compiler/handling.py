"""Keeps the exception that is being handled, for `sys.exception()` and for `__context__`.

An `except` or a `finally` block that waits is moved out of its `try`, because no code can jump into
it. Python then knows of no exception there. So a method with such a block has a second form, which
sets the exception at each entry, and saves it at each await. Only a class that can observe the
difference runs that form; see `observations.py`.
"""

from __future__ import annotations

import ast
import sys
from collections.abc import Callable, Sequence
from typing import Any

from happysim.model.waiting.compiler.intrinsics import Handled, Handling
from happysim.model.waiting.compiler.syntax import NOWHERE, Block, template, walk_scope
from happysim.model.waiting.tasks import Frame
from happysim.sandbox.cpython import set_handled

# Python restores the earlier exception whichever way a real `except` block is left.
_HANDLING = """
    _hs_outer = _hs.exception()
    try: raise _hs.Handling
    except _hs.Handling:
        _hs.handle(ERROR, _hs_outer)
        BODY
"""


def moved_block(body: Block, error: str) -> Block:
    """Return `body`, marked as a block that handles the exception in the temporary `error`."""
    (marked,) = template("try: BODY\nfinally: pass", NOWHERE, BODY=body)
    marked.handled = error
    return [marked]


def is_moved_block(node: ast.AST) -> bool:
    """Return whether `node` comes from `moved_block`."""
    return hasattr(node, "handled")


def handled_at_awaits(body: Block) -> dict[ast.Await, list[str]]:
    """Return the temporaries of the moved blocks around each await, outermost first."""
    found: dict[ast.Await, list[str]] = {}
    for block in filter(is_moved_block, walk_scope(*body)):
        for node in walk_scope(block):
            if isinstance(node, ast.Await):
                found.setdefault(node, []).append(block.handled)
    return found


def set_exceptions(body: Block) -> None:
    """Make each moved block in `body` run with its exception."""
    for block in list(filter(is_moved_block, walk_scope(*body))):
        block.body = template(_HANDLING, NOWHERE, ERROR=block.handled, BODY=block.body)


def resume_handling(resume: Callable[..., Any], callers: Sequence[Frame], *arguments: Any) -> Any:
    """Call `resume`, a method's second form, with the exception that its `callers` handle."""
    current = sys.exception()
    for frame in callers:
        if frame.saved and type(frame.saved[-1]) is Handled:
            for error in frame.saved[-1].errors:
                current = current if error is None else error
    try:
        raise Handling
    except Handling:
        set_handled(current)
        return resume(*arguments)
