"""Rewrites the head of a `for` loop that waits, so that it makes no iterator; see `loops.py`."""

from __future__ import annotations

import ast
import itertools
from typing import Any

from happysim.model.waiting.compiler.scopes import bound_by, nonlocals_in
from happysim.model.waiting.compiler.source import Source
from happysim.model.waiting.compiler.syntax import NOWHERE, expression, template

# Each built-in, and the function of `intrinsics.py` that replaces it.
_REPLACED = ((enumerate, "enumerated"), (zip, "zipped"), (reversed, "backward"), (iter, "forward"))
# These only iterate over an argument that is a set.
_ITERATING = (map, filter, itertools.islice, itertools.pairwise, itertools.zip_longest)


def with_exact_items(iterable: Any, source: Source) -> Any:
    """Return the expression `iterable`, with replacements for `enumerate` and its like."""
    if not isinstance(iterable, ast.Call):
        return iterable
    function = source.resolve(iterable.func)
    for builtin, name in _REPLACED:
        if function is builtin:
            iterable.func = expression(f"_hs.{name}", iterable.func)
            # `reversed` needs a real sequence, and `iter` may take a function.
            if builtin in (enumerate, zip):
                iterable.args = [with_exact_items(part, source) for part in iterable.args]
    if any(function is iterating for iterating in _ITERATING):
        iterable.args = [_visible(part) for part in iterable.args]
    return iterable


def _visible(argument: ast.expr) -> Any:
    if isinstance(argument, ast.Starred):
        return argument
    return expression("_hs.visible(VALUE)", argument, VALUE=argument)


def rebound_in(loop: ast.For, source: Source) -> tuple[str, ...]:
    """Return the variables of the closures of the method `source` that `loop` may assign."""
    assigned = bound_by(loop.target, *loop.body) | nonlocals_in(*loop.body)
    cells = source.function.__code__.co_cellvars
    return tuple(sorted(name for name in map(source.mangled, assigned) if name in cells))


def inlined(loop: Any) -> Any:
    """Return a `loop` over a generator expression as a loop for each clause of that expression.

    So each item is computed when it is needed. The expression's variables must be temporaries.
    """
    item = loop.iter.elt
    clauses = list(loop.iter.generators)
    if isinstance(item, ast.Starred):
        clauses.append(ast.comprehension(loop.target, item.value, [], 0))
        body = loop.body
    else:
        body = template("TARGET = ITEM", loop, TARGET=loop.target, ITEM=item) + loop.body
    for clause in reversed(clauses):
        for test in reversed(clause.ifs):
            body = template("if not TEST: continue", loop, TEST=test) + body
        parts = {"TARGET": clause.target, "ITEMS": clause.iter, "BODY": body}
        (outer,) = template("for TARGET in ITEMS: BODY", loop, **parts)
        # A `break` leaves all these loops.
        outer.orelse = template("continue", NOWHERE)
        body = [outer, ast.copy_location(ast.Break(), NOWHERE)]
    outer.orelse = loop.orelse
    return outer
