"""Doubts a node that may tear a write, but does not make it in the order of its fields.

A torn write keeps the fields that are declared first (`model/disk.py`). If a handler changes a
commit mark and then a log that is declared before it, no crash would keep only the mark. So while a
handler of such a node runs, a subclass watches each access to its durable fields.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial, wraps
from typing import Any

from happysim.content.freeze import freeze
from happysim.errors import FreezeError
from happysim.model.host import Host
from happysim.model.node import Node
from happysim.model.note import Note, doubt, unexplored
from happysim.sandbox.type_calls import View, redirect_type_calls
from happysim.step.tracked_node import fields_of

# A view reports the node's own class as `__class__`, so that attribute cannot be assigned.
_set_class = vars(object)["__class__"].__set__


class WriteOrder:
    """Watches the handlers of one node of the class `kind`, whose durable fields are `names`."""

    def __init__(self, kind: type[Node], names: tuple[str, ...]) -> None:
        self._kind = kind
        self._names = names
        self._view = _view_class(kind, {name: self._watched(name) for name in names})
        # The frozen value of each field that the running handler has accessed.
        self._values: dict[str, object] = {}
        # The field that has changed last in the current write, or "".
        self._latest = ""
        self._doubts: set[str] = set()

    def watching(
        self,
        handler: Callable[..., Any],
        node: Node,
        host: Host,
        doubts: set[str],
    ) -> Callable[..., Any]:
        """Return `handler` of `node`, which now adds to `doubts` if it writes out of order."""
        if type(node) is not self._kind:  # It repeats a step with real coroutines.
            return handler

        @wraps(handler)
        def watched(*arguments: Any) -> Any:
            self._values = {}
            self._latest = ""
            self._doubts = doubts
            on_sync = host._on_sync
            host._on_sync = partial(self._end_write, node, on_sync)
            _set_class(node, self._view)
            try:
                return handler(*arguments)
            finally:
                _set_class(node, self._kind)
                host._on_sync = on_sync
                self._note_changes(node)

        return watched

    def _end_write(self, node: Node, on_sync: Callable[[], Any]) -> Any:
        self._note_changes(node)
        self._latest = ""
        return on_sync()

    def _watched(self, name: str) -> property:
        def read(node: Node) -> Any:
            self._note_changes(node)
            if name not in self._values:
                self._values[name] = _frozen(node, name)
            return fields_of(node)[name]

        def assign(node: Node, value: Any) -> None:
            read(node)
            fields_of(node)[name] = value
            self._note_changes(node)

        return property(read, assign)

    def _note_changes(self, node: Node) -> None:
        """Compare the order of the changes since the last access with that of the fields."""
        # If several have changed through local variables, their order is unknown. Assume the worst.
        for name in reversed(self._names):
            if name not in self._values or (value := _frozen(node, name)) == self._values[name]:
                continue
            self._values[name] = value
            if self._latest and self._names.index(self._latest) > self._names.index(name):
                self._doubts.add(_out_of_order(self._kind.__name__, self._latest, name))
            self._latest = name


class _Watched(View):
    __slots__ = ()

    def __init_subclass__(cls) -> None:
        """Do nothing, so that the hooks of a node's class do not run for its view."""


def _view_class(kind: type[Node], overrides: dict[str, property]) -> Any:
    """Return a subclass with `overrides` that the code of `kind` takes for `kind` itself."""
    redirect_type_calls([member for base in kind.__mro__[:-1] for member in vars(base).values()])
    namespace = {
        **overrides,
        "__slots__": (),
        "__module__": kind.__module__,
        "__qualname__": kind.__qualname__,
        "__class__": property(lambda node: kind),
    }

    # With `_Watched` as a base it would have another layout, and a node could not change to it.
    def mro(view: type) -> list[type]:
        return [view, _Watched, View, *kind.__mro__]

    metaclass = type("WatchedType", (type(kind),), {"mro": mro})
    return metaclass(kind.__name__, (kind,), namespace)


def _frozen(node: Node, name: str) -> object:
    try:
        return freeze(fields_of(node)[name])
    except FreezeError:
        return FreezeError  # The handler may yet replace it. If not, its step raises this error.


def _out_of_order(kind: str, first: str, second: str) -> Note:
    text = (
        f"{kind} may change `{first}` before `{second}` in one write, but no tear keeps only "
        f"`{first}`, because it is declared later"
    )
    answer = f"declare `{first}` before `{second}`, or call host.sync() between the two"
    note = unexplored(text, "tears in only one order")
    return doubt(note, answer, waiver=f"tear-order:{kind}", place="World.of or the suite")
