"""Finds the fields that one handler may change, send something, and change again.

A `Past` that must see such a brief value runs the handler a second time. This only selects the
handlers for that, from their source, so that most steps do not pay for it.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from functools import lru_cache
from typing import Any

from happysim.model.waiting.methods import methods_named
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.source_files import definitions_of

_EFFECTS = frozenset({"send", "broadcast", "reply", "respond", "invoke", "complete"})
_MUTATORS = frozenset({"add", "append", "clear", "discard", "pop", "remove", "update"})
# Stands for an effect, among the names of the fields that are changed.
_EFFECT = ""


@lru_cache(maxsize=1024)
def rewritten_fields(kind: Any, handler: str | None = None) -> frozenset[str]:
    """Return the fields that the `handler` of `kind`, or any, changes before and after a send."""
    # A handler that waits goes on in the steps of other handlers.
    is_any = handler is None or kind.happysim_routines is not None
    found: set[str] = set()
    for method in methods_named(kind, None if is_any else [handler or ""]):
        changed: set[str] = set()
        announced: set[str] = set()
        for name in _changes_in(kind, method, set()):
            if name == _EFFECT:
                announced |= changed
            elif name in announced:
                found.add(name)
            else:
                changed.add(name)
    return frozenset(found)


def _changes_in(kind: Any, method: Any, callers: set[Any]) -> Iterator[str]:
    """Yield the changed fields and the effects of `method` and its helpers, in source order."""
    code = method.__code__
    if method in callers or owner_of_file(code.co_filename) in (Owner.ENGINE, Owner.PROTOCOL):
        return
    own = code.co_varnames[:1]
    parts = [part for definition in definitions_of(code) for part in ast.walk(definition)]
    expressions = [part for part in parts if isinstance(part, ast.expr)]
    for part in sorted(expressions, key=lambda part: (part.end_lineno, part.end_col_offset)):
        match part:
            case ast.Attribute(ctx=ast.Store()) | ast.Subscript(ctx=ast.Store() | ast.Del()):
                yield from _field_of(part, own)
            case ast.Call(ast.Attribute(ast.Name(name), helper)) if name in own:
                for inner in methods_named(kind, [helper]):
                    yield from _changes_in(kind, inner, callers | {method})
            case ast.Call(ast.Attribute(attr=name)) if name in _EFFECTS:
                yield _EFFECT
            case ast.Call(ast.Attribute(target, name)) if name in _MUTATORS:
                yield from _field_of(target, own)


def _field_of(target: ast.expr, own: tuple[str, ...]) -> Iterator[str]:
    """Yield `field` if `target` is `self.field` or a part of it. `own` has the name of `self`."""
    match target:
        case ast.Attribute(ast.Name(name), field) if name in own:
            yield field
        case ast.Attribute(value=inner) | ast.Subscript(value=inner):
            yield from _field_of(inner, own)
