"""The read-only view of a running simulation that properties and predicates get.

It has the interface of `happysim.World`, but shows the current state as time advances. Reads can be
logged, so that a property is evaluated again only if something that it read has changed.
"""

from __future__ import annotations

from typing import Any, NoReturn

from happysim.content.describe import describe
from happysim.content.freeze import freeze
from happysim.errors import ScenarioError
from happysim.model.latency import NS_PER_S
from happysim.model.node import Node
from happysim.sim.runtime.changed_fields import STATUS, TIMERS
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.node import LiveNode
from happysim.spec.property import PropertyError
from happysim.step.local_step import UP
from happysim.worlds.history import History
from happysim.worlds.view import Message, of_class, refuse_assignment

# What is read of a world besides fields of nodes. The status of a node counts as a field of it.
HISTORY, WIDE = "(history)", "(wide)"
Reads = set[tuple[int, str]]
_NO_COPY = (
    "a world in virtual time goes on, and cannot be copied; copy what you need of it, such as "
    "copy.deepcopy(world[name].field)"
)


class LiveView:
    """A node in virtual time, to read: its fields, and the properties and methods of its class."""

    __slots__ = ("_live", "_slot", "_values", "_world")

    def __init__(self, world: LiveWorld, live: LiveNode, values: dict[str, Any]) -> None:
        set_ = object.__setattr__
        set_(self, "_world", world)
        set_(self, "_live", live)
        set_(self, "_slot", live.slot)
        set_(self, "_values", values)

    @property
    def name(self) -> str:
        name: str = self._live.name
        return name

    @property
    def is_up(self) -> bool:
        """False while the node is crashed (or has not started)."""
        if self._world.reads is not None:
            self._world.reads.add((self._slot, STATUS))
        if self._is_past:
            return bool(self._values[STATUS] == UP)
        up: bool = self._live.is_up
        return up

    @property
    def timers(self) -> tuple[str, ...]:
        """Names of the timers that are set, sorted."""
        if self._world.reads is not None:
            self._world.reads.add((self._slot, TIMERS))
        if self._is_past:
            timers: tuple[str, ...] = self._values[TIMERS]
            return timers
        return tuple(sorted(self._live.timers.deadlines))

    @property
    def _is_past(self) -> bool:
        """True for a node as it was before a step."""
        return self._values is not self._live.values

    def __getattr__(self, name: str) -> Any:
        return self._read(name)

    def _read(self, name: str) -> Any:
        """A field, noted as read where somebody wants to know."""
        values = self._values
        if name in values:
            reads = self._world.reads
            if reads is not None:
                reads.add((self._slot, name))
            return values[name]
        return of_class(self, self._live.kind, name)

    def __setattr__(self, name: str, value: object) -> None:
        refuse_assignment(self, name)

    def __eq__(self, other: object) -> bool:
        """Whether both show a node of one name in one state, as of views in a search."""
        if not isinstance(other, LiveView):
            return NotImplemented
        return self.name == other.name and self._content() == other._content()

    def __hash__(self) -> int:
        # To a monitor a view is the node, which it may remember; to a property it is a state, so
        # that what a cache knows of one moment is not taken for another.
        return hash(self.name if self._world.reads is None else (self.name, self._content()))

    def _content(self) -> tuple[Any, ...]:
        kind = self._live.kind
        fields = [freeze(self._read(name), name) for name in kind.happysim_fields]
        return kind, self.is_up, self.timers, *fields

    def __copy__(self) -> LiveView:
        return self

    def __deepcopy__(self, memo: object) -> LiveView:
        raise PropertyError(_NO_COPY)

    def __reduce__(self) -> NoReturn:
        raise PropertyError(_NO_COPY)

    def __repr__(self) -> str:
        values = ", ".join(f"{name}={value!r}" for name, value in self._values.items())
        return f"<{values}>"


def view_of(kind: type[Node]) -> type[LiveView]:
    """The class of views of nodes of a class.

    Its fields are properties: `__getattr__` is only asked once Python has looked everywhere else.
    """
    known = _VIEWS.get(kind)
    if known is None:
        names = [name for name in kind.happysim_fields if not hasattr(LiveView, name)]
        fields = {name: _field(name) for name in names}
        known = _VIEWS[kind] = type("LiveView", (LiveView,), {"__slots__": (), **fields})
    return known


_VIEWS: dict[type[Node], type[LiveView]] = {}


def _field(name: str) -> property:
    def read(view: LiveView) -> Any:
        # As in `_read`, in one call less.
        reads = view._world.reads
        if reads is not None:
            reads.add((view._slot, name))
        try:
            return view._values[name]
        except KeyError:
            return view._read(name)

    return property(read)


class LiveWorld:
    """The world of a simulation at its present moment."""

    def __init__(self, cluster: Cluster, values: dict[int, dict[str, Any]] | None = None):
        """With `values`, the moment before the latest step: they replace the fields of nodes."""
        self._cluster = cluster
        self._is_past = values is not None
        self.reads: Reads | None = None
        self._views: dict[str, LiveView] = {}
        self._instead = values or {}

    def __getitem__(self, name: str) -> LiveView:
        """The node of that name, to read. Raises `ScenarioError` for an unknown name."""
        view = self._views.get(name)
        # A node of another class than before has other values.
        if view is None or (
            view._values is not view._live.values and view._slot not in self._instead
        ):
            live = self._cluster.processes.get(name)
            if not isinstance(live, LiveNode):
                for node in self.nodes():
                    if name in node.happysim_members:
                        member: LiveView = node.happysim_member(name)
                        return member
                raise ScenarioError(self._unknown(name))
            values = self._instead.get(live.slot, live.values)
            view = self._views[name] = view_of(live.kind)(self, live, values)
        return view

    def _unknown(self, name: str) -> str:
        if name in self._cluster.processes:
            return f"{name} is a client script; read world.history instead"
        known = ", ".join(self._cluster.processes)
        return f"there is no node {name!r} in this world; it has {known}"

    @property
    def names(self) -> tuple[str, ...]:
        """The names of all nodes and client scripts."""
        return tuple(self._cluster.processes)

    def nodes(self, kind: type[Node] = Node) -> tuple[LiveView, ...]:
        """The nodes of a class, in the order the world lists them."""
        return tuple(
            [self[live.name] for live in self._cluster.nodes if issubclass(live.kind, kind)]
        )

    def __hash__(self) -> int:
        """To a property another one at each moment, as of a view."""
        if self.reads is None:
            return id(self)
        parts = self.now, self._cluster.history.version, self.nodes()
        return hash(parts)

    def __copy__(self) -> LiveWorld:
        """It is alive, and so is its copy: what is read of that is noted too."""
        return self

    def __deepcopy__(self, memo: object) -> LiveWorld:
        raise PropertyError(_NO_COPY)

    def __reduce__(self) -> NoReturn:
        raise PropertyError(_NO_COPY)

    def _note(self, what: str) -> None:
        if self.reads is not None:
            self.reads.add((-1, what))

    def _note_present(self, what: str) -> None:
        """Note that something is read which is known of the present alone."""
        self._note(WIDE)
        if self._is_past:
            raise PropertyError(
                f"{what} of the world before a step is gone in a simulation; keep what you need "
                "in a @monitor"
            )

    @property
    def now(self) -> int:
        """Nanoseconds since the run began."""
        self._note(WIDE)
        return self._cluster.agenda.now

    @property
    def now_seconds(self) -> float:
        """Seconds since the run began."""
        return self.now / NS_PER_S

    @property
    def history(self) -> History:
        """What clients invoked and got back so far."""
        self._note(HISTORY)
        history = self._cluster.history
        return history.before_step() if self._is_past else history.so_far()

    @property
    def in_flight(self) -> tuple[Message, ...]:
        """Every message on its way, each copy, by receiver, in order of arrival."""
        self._note_present("in_flight")
        found = [
            Message(route.source, route.target.name, freeze(message))
            for route, message in self._cluster.on_their_way()
        ]
        order = {name: at for at, name in enumerate(self._cluster.processes)}
        return tuple(sorted(found, key=lambda message: order[message.target]))

    def in_flight_to(self, name: str) -> tuple[Message, ...]:
        """Those for one process."""
        if name not in self._cluster.processes:
            known = ", ".join(self._cluster.processes)
            raise ScenarioError(f"no messages go to {name!r}; this world has {known}")
        return tuple(each for each in self.in_flight if each.target == name)

    @property
    def is_quiescent(self) -> bool:
        """True where nothing is left to happen, and no client script awaits an answer."""
        self._note_present("is_quiescent")
        return self._cluster.is_quiescent

    @property
    def partition(self) -> str | None:
        """The partitions in force, as text, or None."""
        self._note(WIDE)
        return ", ".join(self._cluster.cuts) or None

    def lines(self) -> list[str]:
        """The fields of every node as text, a line each, as `World.lines` has them."""
        found = []
        for live in self._cluster.processes.values():
            if isinstance(live, LiveNode):
                texts = zip(live.kind.happysim_fields, live.fields(), strict=True)
                found += [
                    f"{live.name}.{name} = {describe(value)}"
                    for name, value in texts
                    if value is not None or name not in live.kind.happysim_optional
                ]
        return found
