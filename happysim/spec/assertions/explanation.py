"""Explains a failed assertion of a property, whose values may be states, nodes and messages."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from happysim.model.assertions.text import is_from_assert, on_one_line, text_in_property
from happysim.model.assertions.values import ValueWriter
from happysim.sandbox.internal_errors import entries_of
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.views.view import Message, NodeView


def explain(error: BaseException) -> str:
    """Return the reason for a failed assertion, on one line."""
    *_, entry = entries_of(error)
    frame = entry.tb_frame
    if is_from_assert(error):
        return text_in_property(error, _ViewWriter(frame.f_locals.values()))
    return on_one_line(str(error) or f"an assertion failed in {frame.f_code.co_name}")


class _ViewWriter(ValueWriter):
    """Writes a node by its class and name. The state may be among the `variables` of the frame."""

    def __init__(self, variables: Iterable[Any]) -> None:
        self._world: Any = next((e for e in variables if issubclass(type(e), NodesByName)), None)

    def text(self, value: Any, depth: int) -> str:
        kind = type(value)
        if issubclass(kind, NodeView):
            return f"<{kind.__name__} {value.name}>"
        return repr(value) if kind is Message else super().text(value, depth)

    def is_code(self, value: Any) -> bool:
        kind = type(value)
        return issubclass(kind, NodesByName) or (
            super().is_code(value) and not issubclass(kind, NodeView)
        )

    def is_named_by(self, value: Any, source: str) -> bool:
        if not issubclass(type(value), NodeView):
            return super().is_named_by(value, source)
        return source == value.name or source.replace('"', "'").endswith(f"[{value.name!r}]")

    def is_one_of_several(self, value: Any) -> bool:
        if not issubclass(type(value), NodeView):
            return False
        classes = getattr(self._world, "node_classes", None)
        return classes is None or sum(value.__class__ in kinds for kinds in classes.values()) != 1
