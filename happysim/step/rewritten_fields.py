"""Finds the fields that one handler may change, send something, and change again.

A `Past` that must see such a brief value runs the handler a second time. This only selects the
handlers for that, from their source, because to repeat all would double the time of a search. It
does not follow a call into other code, such as a method of an inner object. It assumes that this
changes each field that it gets, and also sends in between if it gets the host.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Sequence
from functools import lru_cache
from typing import Any

from happysim.model.waiting.methods import methods_named
from happysim.sandbox.ownership import Owner, owner_of_file
from happysim.sandbox.source_files import definitions_of

_EFFECTS = frozenset({"send", "broadcast", "reply", "respond", "invoke", "complete"})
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
    parts = [part for definition in definitions_of(code) for part in ast.walk(definition)]
    variables = _Variables(kind, code.co_varnames, parts)
    expressions = [part for part in parts if isinstance(part, ast.expr)]
    for part in sorted(expressions, key=lambda part: (part.end_lineno, part.end_col_offset)):
        match part:
            case ast.Attribute(ctx=ast.Store()) | ast.Subscript(ctx=ast.Store() | ast.Del()):
                yield from variables.fields_in(part)
            case ast.Call(ast.Attribute(target, helper)) if variables.is_node(target):
                for inner in methods_named(kind, [helper]):
                    yield from _changes_in(kind, inner, callers | {method})
            case ast.Call():
                yield from _changes_by(part, variables)


def _changes_by(call: ast.Call, variables: _Variables) -> list[str]:
    """Return the changes and the effects that a `call` of other code may have, in order."""
    given = [*call.args, *(keyword.value for keyword in call.keywords)]
    changed = variables.fields_in(call.func)
    if any(map(variables.is_host, given)):
        changed += [field for value in given for field in variables.fields_in(value)]
        return [*changed, _EFFECT, *changed]
    if isinstance(call.func, ast.Attribute) and call.func.attr in _EFFECTS:
        return [*changed, _EFFECT]
    for value in filter(variables.is_node, given):
        changed += variables.fields_in(value)
    return changed


class _Variables:
    """What the variables with these `names` hold, in a method of `kind` that has these `parts`."""

    def __init__(self, kind: Any, names: Sequence[str], parts: Sequence[ast.AST]) -> None:
        self._node = names[:1]
        self._fields = {name: list(kind.happysim_fields) for name in self._node}
        # The second variable is the host in a handler, and in most helpers.
        self._hosts = {"host", *names[1:2]}
        for part in parts:
            match part:
                case ast.Assign([ast.Name(name)], value):
                    self._fields.setdefault(name, []).extend(self.fields_in(value))

    def is_node(self, value: ast.expr) -> bool:
        return isinstance(value, ast.Name) and value.id in self._node

    def is_host(self, value: ast.expr) -> bool:
        """Return whether `value` may be the host, or a method such as `host.send`."""
        if isinstance(value, ast.Attribute) and value.attr in _EFFECTS:
            return True
        return isinstance(value, ast.Name) and value.id in self._hosts

    def fields_in(self, value: ast.expr) -> list[str]:
        """Return the fields that `value` is, or is a part of. The node itself stands for all."""
        match value:
            case ast.Attribute(target, field) if self.is_node(target):
                return [field]
            case ast.Attribute(value=inner) | ast.Subscript(value=inner):
                return self.fields_in(inner)
            case ast.Name(name):
                return list(self._fields.get(name, ()))
        return []
