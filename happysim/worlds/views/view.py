"""Read-only views of a world's nodes and of its messages in flight."""

from __future__ import annotations

import operator
from collections.abc import Callable
from functools import cache
from typing import Any

from happysim.content.codec import native_part
from happysim.content.freeze import Frozen, thaw, thaw_shared
from happysim.model.answers import Reply, reply_in
from happysim.model.node import Node
from happysim.model.site import Site
from happysim.model.waiting.text import value_text
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.step.local_step import UP, NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.tables.lookup_caches import FieldsByCell
from happysim.worlds.views.view_class import NodeView as NodeView  # noqa: PLC0414 - its public home
from happysim.worlds.views.view_class import view_class
from happysim.worlds.world_parts import WorldParts


class Message:
    """A read-only message in flight, with `source`, `target` and `message` (a copy of the payload).

    Messages are compared by value. For the answer to a call, read `answer` instead of `message`.
    """

    __slots__ = ("_frozen", "source", "target")

    def __init__(self, source: str, target: str, frozen: Frozen) -> None:
        self.source = source
        self.target = target
        self._frozen = frozen

    @property
    def message(self) -> Any:
        return thaw(self._frozen)

    @property
    def answer(self) -> Reply | None:
        """The `name`, `value` and `outcome` of the answer to a call, or None for other messages."""
        return reply_in(self._frozen)

    def _content(self) -> tuple[str, str, Frozen]:
        return self.source, self.target, self._frozen

    def __eq__(self, other: object) -> bool:
        return self._content() == other._content() if isinstance(other, Message) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._content())

    def __repr__(self) -> str:
        return f"<{self.source} -> {self.target} {value_text(self._frozen)}>"


class _StateView(NodeView):
    """A read-only node in one world. Its private names are prefixed, to hide none of the node's."""

    __slots__ = ()
    # The world, the slot and the frozen fields, in one tuple because attributes are slow here.
    _happysim_at: tuple[WorldParts, int, tuple[Frozen, ...]]

    @property
    def name(self) -> str:
        world, slot, _ = self._happysim_at
        return world.tables.names[slot]

    @property
    def is_up(self) -> bool:
        world, slot, _ = self._happysim_at
        up: bool = world._read(("status", slot)) == UP
        return up

    @property
    def timers(self) -> tuple[str, ...]:
        world, slot, _ = self._happysim_at
        timers: tuple[str, ...] = world._read(("timers", slot))
        return timers

    @property
    def _happysim_site(self) -> Site:
        world, slot, _ = self._happysim_at
        return world.tables.processes[slot].site

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, _StateView):
            return NotImplemented
        return self.name == other.name and _state_of(self) == _state_of(other)

    def __hash__(self) -> int:
        return hash((self.name, _state_of(self)))

    def __copy__(self) -> NodeView:
        return self

    def __deepcopy__(self, memo: object) -> NodeView:
        return self

    def __reduce_ex__(self, protocol: object) -> tuple[Any, ...]:
        return operator.getitem, (self._happysim_at[0], self.name)

    def __repr__(self) -> str:
        world, slot, _ = self._happysim_at
        texts = world.tables.state_text(slot, world._read_state(slot))
        return f"<{self.name}: {', '.join(f'{field}={text}' for field, text in texts)}>"


def _state_of(view: _StateView) -> tuple[Any, ...]:
    """Return the state of the node that `view` shows, and log that a property has read it.

    That omits the engine's own parts, such as the connections, which a peer's step may change.
    """
    world, slot, _ = view._happysim_at
    state: NodeState = world.tables.states[slot].values[world._read_state(slot)]
    return state.version, state.status, state.timers, state.fields


_new, _set = object.__new__, object.__setattr__


def views_of(world: WorldParts, slots: tuple[int, ...]) -> tuple[NodeView, ...]:
    """Return read-only views of the nodes with the indexes `slots`. A world caches one per node."""
    views, tables = world._views, world.tables
    if views is None:
        views = world._views = {}
    if tables.view_classes is None:
        tables.view_classes = _view_classes(tables.fixed_kinds)
    classes, upgradable = tables.view_classes
    for slot in upgradable:
        if slot in slots and slot not in views:
            views[slot] = _upgradable_view(world, slot)
    return _make(world, slots, views, classes, tables.fields_by_cell)


def _upgradable_view(world: WorldParts, slot: int) -> NodeView:
    """Return a view of the class that the node runs now.

    Reads by `isinstance` are not logged, so the state that decides the class is logged here.
    """
    tables = world.tables
    process = tables.processes[slot]
    assert isinstance(process, NodeProcess)
    state = tables.states[slot].values[world._read_state(slot)]
    kind: Any = process.at(state).kind
    view = _new(_view_class(kind))
    _set(view, "_at", (world, slot, state.fields))
    return view


def _make_views(
    world: WorldParts,
    slots: tuple[int, ...],
    views: dict[int, NodeView],
    classes: tuple[Any, ...],
    fields_by_cell: list[FieldsByCell],
) -> tuple[NodeView, ...]:
    for slot in slots:
        if slot not in views:
            view = _new(classes[slot])
            _set(view, "_at", (world, slot, fields_by_cell[slot][world.cells[slot]]))
            views[slot] = view
    return tuple(map(views.__getitem__, slots))


_make: Callable[..., tuple[NodeView, ...]] = native_part("make_views") or _make_views


def _view_classes(kinds: tuple[Any, ...]) -> tuple[tuple[Any, ...], tuple[int, ...]]:
    """Return the view class for each node class in `kinds`, and the indexes that have None."""
    classes = tuple(None if kind is None else _view_class(kind) for kind in kinds)
    return classes, tuple(slot for slot, kind in enumerate(kinds) if kind is None)


@cache_by_node_class
def _view_class(kind: type[Node]) -> type[NodeView]:
    # The native library knows the slot as `_at`, and cannot read it if the node has that name too.
    is_taken = "_at" in kind.happysim_fields or hasattr(kind, "_at")
    fields: dict[str, Any] = {
        name: property(_reader(index)) if is_taken else _field(index)
        for index, name in enumerate(kind.happysim_fields)
    }
    made: type[NodeView] = view_class(_StateView, kind, ("_happysim_at",), fields)
    at = vars(made)["_happysim_at"]
    if is_taken:
        read = fields["_at"].fget if "_at" in fields else lambda view: super(made, view)._at
        at = property(read, at.__set__)
    type.__setattr__(made, "_at", at)
    return made


def view_class_with(kind: type[Node], fields: dict[str, Any]) -> type[NodeView]:
    """Return a view class for `kind` that reads its fields through the descriptors `fields`.

    A view is a read-only node. The caller must set its `_happysim_at` to (world, node index, frozen
    fields).
    """
    made: type[NodeView] = view_class(_StateView, kind, ("_happysim_at",), fields)
    return made


def _field(index: int) -> object:
    native = native_part("FieldReader")
    return property(_reader(index)) if native is None else native(index, thaw_shared)


@cache
def _reader(index: int) -> Callable[[_StateView], Any]:
    """Return a view's getter for a node's field `index`. It is `World._read`, inlined for speed."""

    def read(view: _StateView) -> Any:
        world, slot, fields = view._happysim_at
        frozen = fields[index]
        if world._log is not None:
            world._log.append(("field", slot, index))
        return thaw_shared(frozen) if type(frozen) is tuple else frozen

    return read
