"""What a world shows of its nodes and of the messages in flight: to read, never to change."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache, lru_cache
from types import FunctionType, MethodType
from typing import TYPE_CHECKING, Any, NoReturn

from happysim.content.codec import native_part
from happysim.content.describe import describe
from happysim.content.freeze import Frozen, thaw
from happysim.model.node import Node
from happysim.step.local_step import UP, NodeState
from happysim.step.process import NodeProcess
from happysim.worlds.by_number import FieldsByCell

if TYPE_CHECKING:
    from happysim.worlds.world import World


class Message:
    """A message in flight, to read: `source`, `target`, and `message`, a copy of what was sent.

    Two are equal where their contents are.
    """

    __slots__ = ("_frozen", "source", "target")

    def __init__(self, source: str, target: str, frozen: Frozen) -> None:
        self.source = source
        self.target = target
        self._frozen = frozen

    @property
    def message(self) -> Any:
        return thaw(self._frozen)

    def _content(self) -> tuple[str, str, Frozen]:
        return self.source, self.target, self._frozen

    def __eq__(self, other: object) -> bool:
        return self._content() == other._content() if isinstance(other, Message) else NotImplemented

    def __hash__(self) -> int:
        return hash(self._content())

    def __repr__(self) -> str:
        return f"<{self.source} -> {self.target} {describe(self._frozen)}>"


class NodeView:
    """A node of a world, to read: its fields, and the properties and methods of its class.

    A mutable field is a fresh copy each time it is read. Assigning raises. Two views are equal
    where they show a node of one name in one local state: of one world, or of two.
    """

    # The world, the slot, and the contents of the fields. In one: attributes are slow here.
    __slots__ = ("__weakref__", "_at")

    def __init__(self, world: World, slot: int) -> None:
        _set_at(self, views_of(world, (slot,))[0]._at)

    @property
    def _world(self) -> World:
        world: World = self._at[0]
        return world

    @property
    def _slot(self) -> int:
        slot: int = self._at[1]
        return slot

    @property
    def name(self) -> str:
        world, slot, _ = self._at
        name: str = world.tables.names[slot]
        return name

    @property
    def is_up(self) -> bool:
        """False while the node is crashed (or has not started)."""
        world, slot, _ = self._at
        up: bool = world._read(("status", slot)) == UP
        return up

    @property
    def timers(self) -> tuple[str, ...]:
        """Names of the timers that are set, sorted."""
        timers: tuple[str, ...] = self._world._read(("timers", self._slot))
        return timers

    @property
    def _kind(self) -> type[Node]:
        """The class that the node runs now."""
        world, slot, _ = self._at
        process = world.tables.processes[slot]
        assert isinstance(process, NodeProcess)
        if not process.upgrades:
            return process.kind
        return process.at(self._content()).kind

    def __getattr__(self, name: str) -> Any:
        kind = self._kind
        if name in kind.happysim_fields:
            return _reader(kind.happysim_fields.index(name))(self)
        if name.startswith("__"):
            raise AttributeError(name)
        return of_class(self, kind, name)

    def __setattr__(self, name: str, value: object) -> None:
        refuse_assignment(self, name)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, NodeView):
            return NotImplemented
        return self.name == other.name and self._content() == other._content()

    def __hash__(self) -> int:
        return hash((self.name, self._content()))

    def _content(self) -> NodeState:
        """The local state; noted as read."""
        number = self._world._read_state(self._slot)
        state: NodeState = self._world.tables.states[self._slot].values[number]
        return state

    def __copy__(self) -> NodeView:
        return self

    def __deepcopy__(self, memo: object) -> NodeView:
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        return NodeView, (self._world, self._slot)

    def __repr__(self) -> str:
        state = self._world._read_state(self._slot)
        texts = self._world.tables.state_text(self._slot, state)
        return f"<{self.name}: {', '.join(f'{field}={text}' for field, text in texts)}>"


# The slot of a view, which refuses assignments.
_set_at: Callable[[NodeView, Any], None] = vars(NodeView)["_at"].__set__
_new = object.__new__


def views_of(world: World, slots: tuple[int, ...]) -> tuple[NodeView, ...]:
    """The views of some nodes: in one world each is one object."""
    views, tables = world._views, world.tables
    if views is None:
        views = world._views = {}
    return _make(world, slots, views, _view_classes(tables.fixed_kinds), tables.fields_by_cell)


def _make_views(
    world: World,
    slots: tuple[int, ...],
    views: dict[int, NodeView],
    classes: tuple[type[NodeView], ...],
    fields_by_cell: list[FieldsByCell],
) -> tuple[NodeView, ...]:
    for slot in slots:
        if slot not in views:
            view = _new(classes[slot])
            _set_at(view, (world, slot, fields_by_cell[slot][world.cells[slot]]))
            views[slot] = view
    return tuple(map(views.__getitem__, slots))


_make: Callable[..., tuple[NodeView, ...]] = native_part("make_views") or _make_views


@lru_cache(maxsize=64)
def _view_classes(kinds: tuple[type[Node] | None, ...]) -> tuple[type[NodeView], ...]:
    return tuple(map(_view_class, kinds))  # type: ignore[arg-type]


@lru_cache(maxsize=256)
def _view_class(kind: type[Node] | None) -> type[NodeView]:
    """Views with a property for each field: Python makes an error before each `__getattr__`."""
    names = enumerate(() if kind is None else kind.happysim_fields)
    fields = {name: _field(index) for index, name in names if name not in vars(NodeView)}
    return type(NodeView.__name__, (NodeView,), {"__slots__": (), **fields})


def _field(index: int) -> object:
    native = native_part("FieldReader")
    return property(_reader(index)) if native is None else native(index, thaw)


@cache
def _reader(index: int) -> Callable[[NodeView], Any]:
    """What reads a field of a view: as `World._read`, without its calls."""

    def read(view: NodeView) -> Any:
        world, slot, fields = view._at
        frozen = fields[index]
        if world._log is not None:
            world._log.append(("field", slot, index))
        return thaw(frozen) if type(frozen) is tuple else frozen

    return read


def of_class(view: Any, kind: type[Node], name: str) -> Any:
    """What a view of a node shows beside its fields: a property, method or constant of its class.

    Properties and methods run on the view, so that what they read is read of its world. Raises
    `AttributeError` where the class has nothing of that name.
    """
    for base in kind.__mro__:
        if name in base.__dict__:
            found = base.__dict__[name]
            break
    else:
        fields = ", ".join(kind.happysim_fields)
        raise AttributeError(
            f"{view.name} ({kind.__name__}) has no field {name!r}; its fields are {fields}"
        )
    if isinstance(found, property) and found.fget is not None:
        return found.fget(view)
    if isinstance(found, FunctionType):
        return MethodType(found, view)
    return getattr(kind, name)


def refuse_assignment(view: Any, name: str) -> NoReturn:
    """Raise `AttributeError`: a view is to read."""
    raise AttributeError(f"{view.name}.{name}: a world is read-only; only handlers change it")
