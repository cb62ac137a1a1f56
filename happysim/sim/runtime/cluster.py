"""The processes of a simulation: its nodes and clients, and the routes between them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import cached_property, partial
from types import MethodType
from typing import Any, ClassVar

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.content.prng import Random
from happysim.content.random_streams import floats
from happysim.errors import ScenarioError
from happysim.model.host_arguments import DEFAULT_RANGE
from happysim.model.link import Link
from happysim.model.script import Operation
from happysim.model.site import Site
from happysim.sandbox.set_reads import sorting_sets
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.client_history import ClientHistory
from happysim.sim.runtime.event_queue import EventQueue, ns_of
from happysim.sim.runtime.host import LiveHost
from happysim.sim.runtime.lingering import Lingering
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.route import Log, Route, Routes
from happysim.sim.runtime.segment import (
    is_outdated,
)
from happysim.sim.runtime.sockets import Sockets, receive
from happysim.sim.runtime.stable_fields import FieldsWithSets
from happysim.sim.runtime.timers import Timers
from happysim.step.local_step import DOWN, NEW
from happysim.step.process import NodeProcess
from happysim.step.script_process import ScriptProcess
from happysim.worlds.client_history.history import History
from happysim.worlds.schedule_steps import schedule_start
from happysim.worlds.tables.tcp_tables import TcpTables
from happysim.worlds.world import World

Process = LiveNode | LiveClient


class Cluster:
    """The running processes of `world`, by name. Call `start` to start them.

    Each use of randomness has its own stream, derived from `seed`. `link` transforms each link of
    the world's network, and `log` records the messages that routes lose or duplicate.
    """

    node_class: ClassVar[type[LiveNode]] = LiveNode
    host_class: ClassVar[type[LiveHost]] = LiveHost
    timers_class: ClassVar[type[Timers]] = Timers
    client_class: ClassVar[type[LiveClient]] = LiveClient
    route_class: ClassVar[type[Route]] = Route

    def __init__(
        self,
        world: World,
        event_queue: EventQueue,
        seed: int = 0,
        link: Callable[[Link], Link] | None = None,
        log: Log | None = None,
    ) -> None:
        tables = world.tables
        self.initial_world, self.event_queue = world, event_queue
        self._seed, self.transform_link, self._log = seed, link, log
        self.random_of_crashes = Random(seed, "links at crashes")
        self.network, self.delivery = tables.topology, tables.network.kind
        self.declared = tables.declared
        # A start whose draws are varied is not run again, because it could draw other values.
        self._is_fresh = tables.first == world.numbers and not tables.other_starts
        # A fresh world's nodes are started again here, which records their history again.
        self.history = ClientHistory(History() if self._is_fresh else world.history)
        # The cuts in force, as text.
        self.cuts: list[str] = []
        self._sites: dict[str, Site] = {each.name: each.site for each in tables.processes}
        self._routes: dict[str, Routes] = {}
        # Whether `lingering` is needed. It must be set before `start`.
        self.keeps_lingering = False
        self._fields_with_sets = FieldsWithSets()
        self.processes: dict[str, Process] = {
            process.name: self._live(process, slot) for slot, process in enumerate(tables.processes)
        }
        # By process, and empty unless the network is `tcp()`.
        self.sockets: dict[str, Sockets] = {}
        if tables.network.has_connections:
            for live in self.processes.values():
                self._add_sockets(live)

    # -- construction ----------------------------------------------------------------------------

    def _live(self, process: NodeProcess | ScriptProcess, slot: int) -> Process:
        name, event_queue, record = process.name, self.event_queue, self.history.add
        routes = Routes(list(self._sites), lambda to: self._new_route(name, to))
        self._routes[name] = routes
        if isinstance(process, ScriptProcess):
            draw = floats(self._seed, f"sleeps of {name}")
            client = self.client_class(process, event_queue, routes, record, draw, slot)
            client.script.delay_of = self.declared.drawn_delay_ns if self.declared.timing else None
            return client
        timers = self.timers_class(name, event_queue, floats(self._seed, f"timers of {name}"))
        random = Random(self._seed, f"choices of {name}")
        host = self.host_class(process, event_queue, routes, self.route, timers, random, record)
        host.delay_of = self.declared.drawn_delay_ns
        return self.node_class(process, event_queue, host, slot, self._fields_with_sets)

    def _add_sockets(self, live: Process) -> None:
        sockets = Sockets(live.process.site, self.sockets, self.route, partial(_departure, live))
        if self._log is not None:
            sockets.log = []
        self.sockets[live.name] = live.sockets = sockets
        if isinstance(live, LiveNode):
            live.host.use_sockets(sockets)

    def _new_route(self, source: str, to: str) -> Route:
        route = self._route(source, to)
        if self.sockets:
            route.arrive = MethodType(receive, route)
            route.has_connections = True
            route.log = None
            route.latency_max = self.declared.latency_ns(source, to)[1]
        elif self.keeps_lingering:
            route.lingering = Lingering(self.delivery)
            if route.lingering.is_duplicating:
                route.arrive = MethodType(_receive_and_keep, route)
                route.use(route.link)
        return route

    def link(self, source: str, to: str) -> Link | None:
        """Return the link from `source` to `to` without any fault, or None if there is no route."""
        link = self.network.link(source, to)
        if link is not None and self.transform_link is not None and source != to:
            link = self.transform_link(link)
        return link and self.declared.bounded(link, source, to)

    def _route(self, source: str, to: str) -> Route:
        handlers = self._sites[to].receivers[to]
        route = self.route_class(
            self.event_queue,
            source,
            self.processes[to],
            None if handlers is None else handlers.messages,
            self.link(source, to),
            floats(self._seed, f"link {source} -> {to}"),
            ordered=self.delivery == "ordered",
        )
        route.sender = self.processes[source]
        route.log = self._log
        route.is_reliable = self.declared.is_reliable(source, to)
        route.cuts_datagrams = not self.declared.must_arrive
        route.use(route.link)
        return route

    def faults_left(self) -> dict[str, float] | None:
        """Return the remaining fault budgets, or None if this run does not obey any."""
        return None

    def cut_links(self) -> frozenset[tuple[str, str]]:
        """Return the sender and the receiver of each link that is cut."""
        return frozenset((each.source, each.target.name) for each in self.routes() if each.cuts)

    # -- starting --------------------------------------------------------------------------------

    @sorting_sets()
    def start(self) -> None:
        """Start the processes or, if the initial world is in mid-run, restore their state."""
        for live in self.processes.values():
            if not self._is_fresh:
                self._resume(live)
            elif self._is_new(live):
                self._plan_start(live)
        if self._is_fresh:
            for live in self.processes.values():
                if not self._is_new(live):
                    live.start()
            return
        if self.sockets:
            self._resume_connections()
            return
        for source, target, frozen, operation in self.initial_world.waiting():
            self._routes[source][target].send(thaw(frozen), operation, 0)

    def _resume_connections(self) -> None:
        world = self.initial_world
        assert isinstance(world.tables, TcpTables)
        connections = world.tables.connections_in(world.cells)
        for name, live in self.processes.items():
            self.sockets[name].restore(connections[live.slot])
            self.sockets[name].is_down = isinstance(live, LiveNode) and live.status == DOWN
        for source, target, frozen, operation, number in schedule_start(world).in_flight:
            self.sockets[target].expect(source, thaw(frozen), operation, number, 0)

    def drive_object_clocks(self) -> None:
        """Let connected objects read their nodes' clocks, as they do anyway under a timing."""
        for live in self.nodes:
            if hasattr(live.node, "_clock_ns") and not live.process.site.has_timing:
                began = not self._is_fresh and self.initial_world[live.name]._clock_ns
                live.host.object_start = began or 0

    def initial_state(self, live: Process) -> Any:
        """Return the local state of `live` in the initial world."""
        world = self.initial_world
        return world.tables.states[live.slot].values[world.state_number(live.slot)]

    def _is_new(self, live: Process) -> bool:
        """Return whether the process `live` has yet to start in the initial world, as a step."""
        return getattr(self.initial_state(live), "status", "") == NEW

    def _plan_start(self, live: Process) -> None:
        self.event_queue.at(0, _start, live)

    def _resume(self, live: Process) -> None:
        state = self.initial_state(live)
        live.resume_as(state)
        if isinstance(live, LiveNode):
            if state.status == NEW:
                self._plan_start(live)
            for name, seconds in self._initial_timers.get(live.name, {}).items():
                low, high = map(ns_of, seconds or DEFAULT_RANGE)
                low, high = self.declared.drawn_delay_ns(name, low, high)
                live.timers.resume(name, low, high - low)
            live.resume_actions()

    @cached_property
    def _initial_timers(self) -> dict[str, dict[str, tuple[float, float] | None]]:
        """By node: the timers that are pending in the initial world, with their delays if known."""
        return schedule_start(self.initial_world).timers

    # -- lookup ----------------------------------------------------------------------------------

    @cached_property
    def nodes(self) -> tuple[LiveNode, ...]:
        """The nodes, in the order the world lists them."""
        return tuple(each for each in self.processes.values() if isinstance(each, LiveNode))

    def node(self, name: str, what: str) -> LiveNode:
        """Return the node `name`, or raise a `ScenarioError` whose message starts with `what`."""
        _check_is_name(name, what)
        found = self.processes.get(name)
        if not isinstance(found, LiveNode):
            known = ", ".join(each.name for each in self.nodes)
            raise ScenarioError(f"{what}: there is no node {name!r} in this world; it has {known}")
        return found

    def check_names(self, names: Iterable[str], what: str) -> None:
        """Raise a `ScenarioError` prefixed by `what` unless all `names` are nodes or clients."""
        for name in names:
            _check_is_name(name, what)
            if name not in self.processes:
                known = ", ".join(self.processes)
                raise ScenarioError(f"{what}: there is no {name!r} in this world; it has {known}")

    def routes(self) -> Iterator[Route]:
        """Yield every route that has been used, by sender."""
        for routes in self._routes.values():
            yield from routes.values()

    def route(self, source: str, target: str) -> Route:
        """Return the route from `source` to `target`. Raises `ScenarioError` if one is unknown."""
        try:
            return self._routes[source][target]
        except (KeyError, TypeError):
            known = ", ".join(self.processes)
            raise ScenarioError(
                f"{source!r} -> {target!r}: this world has no such processes; it has {known}"
            ) from None

    # -- quiescence ------------------------------------------------------------------------------

    def on_their_way(self) -> Iterator[tuple[Route, Any]]:
        """Yield each message in flight with its route, also if a fault makes it wait."""
        return ((route, message) for route, message, _ in self.flights_with_operations())

    def flights_with_operations(self) -> Iterator[tuple[Route, Any, Operation | None]]:
        """Like `on_their_way`, but also yield the call that each message is a request for."""
        if not self.sockets:
            for live in self.nodes:
                for route, message, operation, epoch in live.waiting_messages():
                    if epoch == route.epoch:
                        yield route, message, operation
            yield from self._coming()
            for route in self.routes():
                yield from ((route, message, operation) for message, operation in route.held_back())
        for name, sockets in self.sockets.items():
            for source, segment in sockets.in_flight():
                yield self.route(source, name), segment.message, segment.operation

    def _coming(self) -> Iterator[tuple[Route, Any, Operation | None]]:
        """Yield each message that will arrive with its route and call, in order of arrival."""
        for route, message, operation, epoch in self._arrivals():
            if epoch == route.epoch:
                yield route, message, operation

    def _arrivals(self) -> Iterator[tuple[Route, Any, Operation | None, int]]:
        """Yield (route, message, call, epoch) for each arrival in the queue, even a lost one."""
        for _, _, call, message, operation, epoch in self.event_queue.queue.entries():
            route = getattr(call, "__self__", None)
            if isinstance(route, Route) and call == route.arrive:
                yield route, message, operation, epoch

    def lingering(self) -> Iterator[tuple[Route, Frozen]]:
        """Yield the messages that only a search still has in flight; see `lingering.py`."""
        for route in self.routes():
            if route.lingering is not None:
                yield from ((route, frozen) for frozen in route.lingering.frozen(route.delivered))
        waiting = [arrival for live in self.nodes for arrival in live.waiting_messages()]
        for route, message, _, epoch in (*waiting, *self._arrivals()):
            if epoch != route.epoch and not route.ordered:
                yield route, freeze(message)

    @property
    def is_quiescent(self) -> bool:
        """Whether no event is pending and no client script is waiting for a response.

        Events that wait at a paused node or on a clogged link count as pending.
        """
        return not any(each.waiting for each in self.processes.values()) and self._has_nothing_left

    @property
    def is_terminal(self) -> bool:
        """Whether all nodes are up and no event is pending, even if a client is waiting."""
        return all(each.is_up for each in self.nodes) and self._has_nothing_left

    @property
    def _has_nothing_left(self) -> bool:
        waits = any(each.waiting for each in self.nodes)
        waits = waits or any(
            each.is_up and (each.timers.deadlines or each.enabled()) for each in self.nodes
        )
        waits = waits or any(each.holds_back for each in self.routes())
        return not waits and not any(map(_is_pending, self.event_queue.queue.entries()))


def _check_is_name(name: object, what: str) -> None:
    """Raise `ScenarioError` if `name` is not a string, as when a list of names is given."""
    if not isinstance(name, str):
        raise ScenarioError(
            f"{what}: give the name of one process, not {name!r}; for several, write one for each"
        )


def _departure(live: Process) -> int:
    """Return when a notice from `live` leaves. Like its messages, it is late if `live` is slow."""
    return live.event_queue.now + (live.host.lag if isinstance(live, LiveNode) else 0)


def _receive_and_keep(route: Route, message: Any, operation: Any, epoch: int) -> None:
    route.linger(message)
    route.target.receive(route, message, operation, epoch)


def _start(live: Process, *_: Any) -> None:
    live.start()


def optional(call: Callable[[], None], *_: Any) -> None:
    """Run `call`. The nemesis wraps its events in this, so that they do not prevent quiescence."""
    call()


def _is_pending(entry: Any) -> bool:
    """Return whether `entry` of the event queue keeps a run from being quiescent."""
    if entry[2] is optional:
        return False
    owner = getattr(entry[2], "__self__", None)
    if isinstance(owner, Route):
        return entry[5] == owner.epoch and not is_outdated(entry[3], entry[0])
    if isinstance(owner, LiveClient) and entry[2].__func__ is LiveClient.expire:
        return owner.awaits(entry[3])
    return not (isinstance(owner, LiveNode) and entry[2].__func__ is LiveNode.on_timer_event)
