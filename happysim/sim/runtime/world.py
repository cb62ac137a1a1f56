"""The read-only view of a running simulation that properties and predicates get.

It has the interface of `happysim.World`, but shows the current state as time advances. Reads can be
logged, so that a property is evaluated again only if something that it read has changed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from typing import Any, NoReturn

from happysim.content.describe import describe
from happysim.content.freeze import Frozen, freeze, thaw
from happysim.errors import ScenarioError
from happysim.model.latency import NS_PER_S
from happysim.model.node import Node, own_fields
from happysim.model.program_node import ProgramNode
from happysim.model.script import Operation, Request
from happysim.model.site import Site
from happysim.model.topology import Network
from happysim.sandbox.class_cache import cache_by_node_class
from happysim.sim.runtime.changed_fields import ACCESSED, STATUS, TIMERS
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.node import LiveNode
from happysim.spec.judging.errors import NotInSimulation
from happysim.spec.property import PropertyError
from happysim.step.local_step import DOWN, UP, NodeState
from happysim.worlds.client_history.history import History
from happysim.worlds.client_history.impossible import checked
from happysim.worlds.clients import has_waiting_node
from happysim.worlds.past import Past, index_of, not_kept
from happysim.worlds.tables.rows import Envelope
from happysim.worlds.tables.tables import Tables
from happysim.worlds.views.nodes_by_name import NodesByName
from happysim.worlds.views.view import Message
from happysim.worlds.views.view_class import NodeView, view_class

# Pseudo-fields for reads other than node fields. A node's status is logged as one of its fields.
HISTORY, WIDE, PAST, TIME = "(history)", "(wide)", "(past)", "(time)"
# The key for a node's class in a snapshot of its earlier values.
KIND = "(kind)"
Reads = set[tuple[int, str]]
_NO_COPY = (
    "the world of a running simulation cannot be copied; copy the fields that you need, as in "
    "copy.deepcopy(world[name].field)"
)


class LiveView(NodeView):
    """A view of a simulated node. Its attributes are prefixed so they do not hide the node's."""

    __slots__ = ()
    _happysim_world: LiveWorld
    _happysim_live: LiveNode
    _happysim_slot: int
    # The fields. A snapshot of an earlier state also has `STATUS`, `TIMERS` and `KIND`.
    _happysim_values: dict[str, Any]

    @property
    def name(self) -> str:
        return self._happysim_live.name

    @property
    def is_up(self) -> bool:
        return _status_of(self) == UP

    @property
    def timers(self) -> tuple[str, ...]:
        return _timers_of(self)

    @property
    def _happysim_site(self) -> Site:
        return self._happysim_live.host._site

    def __eq__(self, other: object) -> bool:
        """Return whether both views have the same name and state, as in a search."""
        if not isinstance(other, LiveView):
            return NotImplemented
        return self.name == other.name and _state_of(self) == _state_of(other)

    def __hash__(self) -> int:
        # A monitor may keep a view as a key for the node, so hash the name. In a property, hash the
        # state too, so that a cache does not return the result for an earlier state.
        is_logged = self._happysim_world.reads is not None
        return hash((self.name, _state_of(self)) if is_logged else self.name)

    def __copy__(self) -> LiveView:
        """Return the node as it is now, which later steps do not change."""
        kind, status, timers, fields = _state_of(self)
        values = dict(zip(kind.happysim_fields, map(thaw, fields), strict=True))
        values |= {STATUS: status, TIMERS: timers, KIND: kind}
        return _view(self._happysim_world, self._happysim_live, values)

    def __deepcopy__(self, memo: object) -> LiveView:
        return LiveView.__copy__(self)

    def __reduce_ex__(self, protocol: object) -> NoReturn:
        raise PropertyError(_NO_COPY)

    def __repr__(self) -> str:
        kind, status, timers, fields = _state_of(self)
        texts = [
            f"{name}={describe(value)}"
            for name, value in zip(kind.happysim_fields, fields, strict=True)
            if name not in kind.happysim_hidden
            and (value is not None or name not in kind.happysim_optional)
        ]
        texts.append(f"timers={describe((list, *map(str, timers)))}")
        return f"<{self.name}: {STATUS}={status}, {', '.join(texts)}>"


def _note(view: LiveView, what: str) -> None:
    if (reads := view._happysim_world.reads) is not None:
        reads.add((view._happysim_live.slot, what))


def _status_of(view: LiveView) -> str:
    _note(view, STATUS)
    status: str = view._happysim_values.get(STATUS, view._happysim_live.status)
    return status


def _timers_of(view: LiveView) -> tuple[str, ...]:
    _note(view, TIMERS)
    earlier: tuple[str, ...] | None = view._happysim_values.get(TIMERS)
    return tuple(sorted(view._happysim_live.timers.deadlines)) if earlier is None else earlier


def _state_of(view: LiveView) -> tuple[Any, str, tuple[str, ...], tuple[Any, ...]]:
    """Return the class, status, timers and frozen fields, and log them as read."""
    fields = tuple(freeze(getattr(view, name), name) for name in view.happysim_fields)
    return view.__class__, _status_of(view), _timers_of(view), fields


_SLOTS = ("_happysim_world", "_happysim_live", "_happysim_values", "_happysim_slot")


def _view(world: LiveWorld, live: LiveNode, values: dict[str, Any]) -> LiveView:
    view = object.__new__(_view_class(values.get(KIND, live.kind)))
    for name, value in zip(_SLOTS, (world, live, values, live.slot), strict=True):
        object.__setattr__(view, name, value)
    return view


@cache_by_node_class
def _view_class(kind: type[Node]) -> type[LiveView]:
    fields = {name: _field(name) for name in kind.happysim_fields}
    if hasattr(kind, "happysim_steps"):  # A simulated program describes its tasks only on demand.
        fields["happysim_steps"] = property(lambda view: view._happysim_live.node.happysim_steps)
        fields["happysim_accessed"] = property(_accessed)
        fields["tasks"] = property(lambda view: view.happysim_local().task_texts())
    made: type[LiveView] = view_class(LiveView, kind, _SLOTS, fields)
    return made


def _accessed(view: LiveView) -> Any:
    """Return the view of a program for accessors, whose reader depends only on their values."""
    live = view._happysim_live
    node: Any = live.node
    is_live = view._happysim_values is live.values and live.status == UP and node.happysim_steps
    if not is_live or (found := node.happysim_steps.accessed(node.happysim_local())) is None:
        return view
    _note(view, ACCESSED)
    _note(view, STATUS)
    return found


def _field(name: str) -> property:
    def read(view: LiveView) -> Any:
        # `_note`, inlined for speed.
        reads = view._happysim_world.reads
        if reads is not None:
            reads.add((view._happysim_slot, name))
        return view._happysim_values[name]

    return property(read)


def _of_node(operation: Operation | None) -> Operation | None:
    """Return `operation` if a node has made that call. A stopped script needs no answer."""
    return operation if operation is not None and operation._is_of_node else None


def _only_in_searches(name: str) -> property:
    def read(world: LiveWorld) -> NoReturn:
        raise NotInSimulation(
            f"world.{name} is not available in a simulation; check this property with a search"
        )

    return property(read)


class LiveWorld(NodesByName):
    """A view of the current state of a simulation."""

    after = _only_in_searches("after")
    choices = _only_in_searches("choices")
    follow = _only_in_searches("follow")
    step = _only_in_searches("step")
    steps = _only_in_searches("steps")

    def __init__(self, cluster: Cluster, values: dict[int, dict[str, Any]] | None = None):
        """Create a view of `cluster` as it is now or, with `values`, as before the latest step.

        `values` maps the index of a node to the fields that it had then.
        """
        self._cluster = cluster
        self._is_past = values is not None
        self.reads: Reads | None = None
        # Whether anything has read the messages in flight, or what depends on them.
        self.are_messages_read = False
        # Whether `in_flight` has the messages that it would have in a search; see `lingering.py`.
        self.shows_lingering = False
        # The nodes whose faults stay in the fault-free period; see `sim/liveness.py`.
        self.outside_core: frozenset[str] = frozenset()
        self._views: dict[str, LiveView] = {}
        self._upgradable: dict[str, LiveView] = {}
        self._instead = values or {}
        # The ghost state that properties read, and its values by slot. `LivePasts` updates them.
        self.pasts: Sequence[Past[Any]] = ()
        self.past_values: dict[int, tuple[Frozen, ...]] = {}

    def __getitem__(self, name: str) -> LiveView:
        """Return a view of node `name`. Raises `ScenarioError` for an unknown name."""
        view = self._views.get(name)
        if view is not None:
            return view
        live = self._cluster.processes.get(name)
        if not isinstance(live, LiveNode):
            for node in self.nodes():
                if isinstance(node, ProgramNode) and name in node.happysim_members:
                    member: LiveView = node.happysim_member(name)
                    return member
            raise ScenarioError(self._unknown(name))
        values = self._instead.get(live.slot, live.values)
        if not live.original_process.upgrades:
            view = self._views[name] = _view(self, live, values)
            return view
        # An upgrade replaces the node's dict of values.
        view = self._upgradable.get(name)
        if view is None or view._happysim_values is not values:
            view = self._upgradable[name] = _view(self, live, values)
        # `isinstance` reads the class without being logged. The class only changes with the status.
        _note(view, STATUS)
        return view

    @property
    def node_classes(self) -> dict[str, tuple[type[Node], ...]]:
        """For the engine: the classes that each node can run, including upgrades, by its name."""
        return self._cluster.initial_world.node_classes

    def view_of(self, live: LiveNode, values: dict[str, Any]) -> LiveView:
        """For the engine: return a view of the node `live` with other `values` for its fields."""
        return _view(self, live, values)

    def frozen_past(self, past: Past[Any], name: str) -> Frozen:
        """For the engine: return the frozen value of the history variable `past` at node `name`."""
        index, view = index_of(past, self.pasts), self[name]
        if index is None:
            raise not_kept(past)
        _note(view, PAST)
        return self.past_values[view._happysim_slot][index]

    def has_called(self, client: str, number: int) -> bool:
        """For the engine: see `NodesByName.has_called`."""
        live = self._cluster.processes.get(client)
        if not isinstance(live, LiveClient):
            return False
        is_unsent = isinstance(live.script.request, Request) and not live.waiting
        if number <= live.script.number - is_unsent:
            return True  # That never changes, so it is not logged as a read.
        self._note(HISTORY)
        return False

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
        """Return the nodes that are instances of `kind`, in the world's order."""
        return tuple(
            [
                view
                for live in self._cluster.nodes
                if (live.original_process.upgrades or issubclass(live.kind, kind))
                and isinstance(view := self[live.name], kind)
            ]
        )

    def __hash__(self) -> int:
        """Hash the current state while a property runs, and otherwise the identity."""
        if self.reads is None:
            return id(self)
        parts = self.now, self._cluster.history.version, *map(_state_of, self.nodes())
        return hash(parts)

    def __copy__(self) -> LiveWorld:
        """Return `self`, so that the copy stays live and its reads are logged too."""
        return self

    def __deepcopy__(self, memo: object) -> LiveWorld:
        raise PropertyError(_NO_COPY)

    def __reduce__(self) -> NoReturn:
        raise PropertyError(_NO_COPY)

    def _note(self, what: str) -> None:
        if self.reads is not None:
            self.reads.add((-1, what))

    def _note_present(self, what: str) -> None:
        """Log a property's read of `what`. Raise `PropertyError` if this is the previous state."""
        self._note(WIDE)
        self.are_messages_read = True
        if self._is_past:
            raise NotInSimulation(
                f"{what} of the previous state is not kept in a simulation; keep what you need "
                "in a @monitor"
            )

    @property
    def now(self) -> int:
        """Nanoseconds since the run began."""
        self._note(TIME)
        return self._cluster.event_queue.now

    @property
    def now_seconds(self) -> float:
        """Seconds since the run began."""
        return self.now / NS_PER_S

    @property
    def history(self) -> History:
        """The client operations so far."""
        self._note(HISTORY)
        history = self._cluster.history
        return checked(history.before_step() if self._is_past else history.so_far())

    @property
    def in_flight(self) -> tuple[Message, ...]:
        """Each copy of each message in flight, by receiver and then in order of arrival."""
        self._note_present("in_flight")
        found = [
            Message(route.source, route.target.name, freeze(message))
            for route, message in self._cluster.on_their_way()
        ]
        if self.shows_lingering:
            for route, frozen in self._cluster.lingering():
                found.append(Message(route.source, route.target.name, frozen))
            if self._cluster.delivery == "duplicating":
                found = list(dict.fromkeys(found))
        order = {name: at for at, name in enumerate(self._cluster.processes)}
        return tuple(sorted(found, key=lambda message: order[message.target]))

    def in_flight_to(self, name: str) -> tuple[Message, ...]:
        """Return the messages in flight to the process `name`."""
        if name not in self._cluster.processes:
            known = ", ".join(self._cluster.processes)
            raise ScenarioError(f"no messages go to {name!r}; this world has {known}")
        return tuple(each for each in self.in_flight if each.target == name)

    def waiting(self) -> Iterator[tuple[str, str, Frozen, Operation | None]]:
        """For the engine: yield (sender, receiver, value, operation) for each message in flight."""
        self._note_present("in_flight")
        for route, message, operation in self._cluster.flights_with_operations():
            yield route.source, route.target.name, freeze(message), operation

    @property
    def network(self) -> Network:
        """A read-only copy of the `Network` that the world was created on."""
        return self._cluster.network

    @property
    def faults_left(self) -> dict[str, float]:
        """The remaining fault budgets of a timed check's run. Others raise `PropertyError`."""
        left = self._cluster.faults_left()
        if left is None:
            raise NotInSimulation(
                "a simulation has no fault budgets, so world.faults_left cannot be read; count the "
                "faults in a @monitor, or check this property with a search such as bfs()"
            )
        self._note_present("faults_left")
        return left

    @property
    def is_quiescent(self) -> bool:
        """Whether no event is pending and no client is waiting for a response."""
        self._note_present("is_quiescent")
        return self._cluster.is_quiescent and not has_waiting_node(self)

    @property
    def is_terminal(self) -> bool:
        """For the engine: True if all nodes are up and nothing is left to happen."""
        self._note_present("is_terminal")
        return self._cluster.is_terminal

    @property
    def initial_tables(self) -> Tables:
        """For the engine: the tables that a search from the initial state would use."""
        return self._cluster.initial_world.tables

    def without_time(
        self, has_stopped: Callable[[int, str, Any], bool]
    ) -> tuple[list[Any], list[Envelope]] | None:
        """For the engine: return the local states and messages that a search would have.

        Return None while a node or a link is blocked, or a client script has not ended. It counts
        as ended if it awaits no response, and `has_stopped(slot, name, its next request)`.
        """
        cluster, states = self._cluster, list[Any]()
        for each in cluster.processes.values():
            if not isinstance(each, LiveNode):
                asked = each.script.request
                is_stopped = not each.waiting and has_stopped(each.slot, each.name, asked)
                if asked is not None and not is_stopped:
                    return None
                states.append(cluster.initial_state(each))
            elif each.status != DOWN and (each.gate is not None or each.waiting):
                return None
            else:
                timers = tuple(sorted(each.timers.deadlines))
                states.append(NodeState(each.status, each.fields(), timers, version=each.version))
        is_cut = any(each.cuts or each.clogs or each.holds_back for each in cluster.routes())
        if is_cut and not cluster.is_quiescent:
            return None
        slots = self.initial_tables.slot_of
        if cluster.sockets:
            return self._with_connections(states)
        envelopes = []
        for route, message, operation in cluster.flights_with_operations():
            source, target = slots[route.source], slots[route.target.name]
            envelopes.append(Envelope(source, target, freeze(message), _of_node(operation), ""))
        return states, envelopes

    def _with_connections(self, states: list[Any]) -> tuple[list[Any], list[Envelope]]:
        """Return the result of `without_time` on `tcp()`, given the `states` of the processes."""
        slots = self.initial_tables.slot_of
        envelopes = []
        for slot, sockets in enumerate(self._cluster.sockets.values()):
            states[slot] = states[slot]._replace(network=sockets.pairs)
            for source, segment in sockets.in_flight():
                message = freeze(segment.message)
                number = segment.stream.connection
                call = _of_node(segment.operation)
                envelopes.append(Envelope(slots[source], slot, message, call, "", number))
        return states, envelopes

    @property
    def script_calls(self) -> dict[str, Any]:
        """For the engine: the request that each client script is waiting on, or None, by name."""
        self._note_present("script_calls")
        return {
            name: each.script.request if each.waiting else None
            for name, each in self._cluster.processes.items()
            if not isinstance(each, LiveNode)
        }

    def has_running_script(self, names: Collection[str]) -> bool:
        """For the engine: return whether a client script with one of `names` has not ended."""
        self._note_present("has_running_script")
        processes = (self._cluster.processes[name] for name in names)
        clients = (live for live in processes if not isinstance(live, LiveNode))
        return any(client.script.request is not None for client in clients)

    @property
    def partition(self) -> str | None:
        """The partitions in force, as text, or None."""
        self._note(WIDE)
        return ", ".join(self._cluster.cuts) or None

    @property
    def cut_links(self) -> frozenset[tuple[str, str]]:
        """The (sender, receiver) of each link that a partition or another cut has cut."""
        self._note(WIDE)
        return self._cluster.cut_links()

    def lines(self) -> list[str]:
        """Return one line of text for each field of each node, like `World.lines`."""
        return [
            f"{view.name}.{name} = {describe(freeze(value, name))}"
            for view in self.nodes()
            for name in own_fields(view)
            if (value := getattr(view, name)) is not None or name not in view.happysim_optional
        ]
