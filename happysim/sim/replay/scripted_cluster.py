"""Strict replay: a cluster in which only the schedule's steps happen."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.errors import HappysimError
from happysim.model.choice import Choice, Kind
from happysim.model.fault_steps import Sides
from happysim.model.script import CHOOSE, Operation
from happysim.sim.replay.scripted_client import ScriptedClient
from happysim.sim.replay.scripted_node import ScriptedHost, ScriptedNode, ScriptedTimers
from happysim.sim.replay.scripted_route import ScriptedRoute
from happysim.sim.runtime.client import LiveClient
from happysim.sim.runtime.cluster import Cluster, Process
from happysim.sim.runtime.route import Route
from happysim.step.local_step import NEW, UP, Event, NodeState


class ScriptedCluster(Cluster):
    """A cluster whose processes only take the steps that a schedule gives them."""

    node_class = ScriptedNode
    host_class = ScriptedHost
    timers_class = ScriptedTimers
    client_class = ScriptedClient
    route_class = ScriptedRoute

    # The sides of the current `Kind.PARTITION` choice, which delays messages.
    sides: Sides = ()

    def _route(self, source: str, to: str) -> Route:
        route = super()._route(source, to)
        assert isinstance(route, ScriptedRoute)
        # Losses and duplicates are already in the schedule, so the route does not log them.
        route.log, route.copies = None, self.delivery == "duplicating"
        return route

    def _plan_start(self, live: Process) -> None:
        """Do nothing: if starting `live` is a step, the replayed schedule contains that step."""

    def are_partitioned(self, source: str, target: str) -> bool:
        """Return whether a partition separates `source` and `target`. Clients reach all sides."""
        here, there = (
            {at for at, side in enumerate(self.sides) if name in side} for name in (source, target)
        )
        return bool(here and there) and here != there

    def choices(self, held_up: bool = False) -> Iterator[Choice]:
        """Yield the possible steps in process order, without faults and ignoring time.

        With `held_up`, include the steps that a pause or a clog delays.
        """
        for live in self.processes.values():
            name, is_free = live.name, live.gate is None or (held_up and live.is_up)
            for source in self.processes:
                route = self._routes[source].get(name)
                is_open = is_free and not self.are_partitioned(source, name)
                if isinstance(route, ScriptedRoute) and is_open:
                    texts = dict.fromkeys(pending.text for pending in route.coming(held_up))
                    yield from (Choice(Kind.DELIVER, name, source, text) for text in texts)
            if isinstance(live, ScriptedClient):
                if live.waits is not None:
                    yield Choice(Kind.FIRE, name, what=live.waits[0])
                if live.asks is not None:
                    yield Choice(Kind.INVOKE, name, what=live.request_text)
                if live.is_choosing:
                    yield Choice(Kind.ACT, name, what=CHOOSE)
            elif isinstance(live, ScriptedNode):
                if live.status == NEW:
                    yield Choice(Kind.START, name)
                if is_free:
                    yield from (
                        Choice(Kind.FIRE, name, what=each) for each in live.timers.deadlines
                    )
                    yield from (Choice(Kind.ACT, name, what=each) for each in live.enabled())

    def _coming(self) -> Iterator[tuple[Route, Any, Operation | None]]:
        """Yield each message that can still arrive with its route and call, in order of sending."""
        found = [
            (pending.ticket, route, pending)
            for route in self.routes()
            if isinstance(route, ScriptedRoute)
            for pending in route.in_flight
            if not pending.lost
        ]
        for _, route, pending in sorted(found, key=lambda of: of[0]):
            yield route, pending.message, pending.operation

    def lingering(self) -> Iterator[tuple[Route, Frozen]]:
        """Yield the lost messages that the schedule has not dropped."""
        for route in self.routes():
            assert isinstance(route, ScriptedRoute)
            for pending in route.in_flight:
                if pending.lost:
                    yield route, freeze(pending.message)

    @property
    def is_quiescent(self) -> bool:
        """Whether no client is waiting and no possible step has an effect, as for a `World`."""
        clients = [each for each in self.processes.values() if isinstance(each, ScriptedClient)]
        waits = any(each.waiting for each in clients)
        return not waits and all(map(self._is_idle, self.choices(held_up=True)))

    @property
    def is_terminal(self) -> bool:
        is_idle = all(map(self._is_idle, self.choices(held_up=True)))
        return is_idle and all(each.is_up for each in self.nodes)

    def _is_idle(self, choice: Choice) -> bool:
        """Return whether `choice` is a delivery without effect, or an action without an outcome."""
        if choice.kind is Kind.ACT:
            node = self.processes[choice.node]
            return isinstance(node, ScriptedNode) and not node.has_outcome(choice.what)
        if choice.kind is not Kind.DELIVER or self.delivery == "ordered":
            return False
        live, route = self.processes[choice.node], self.route(choice.source, choice.node)
        pending = route.find(choice.what) if isinstance(route, ScriptedRoute) else None
        assert pending is not None
        if isinstance(live, LiveClient):
            return not live.awaits(pending.message.number)
        process, timers = live.process, tuple(sorted(live.timers.deadlines))
        state = process.disk.tracked(NodeState(UP, live.fields(), timers))
        event = Event("deliver", freeze(pending.message), choice.source, pending.operation)
        try:
            outcomes = process.run(state, event)
        except HappysimError:
            return False
        return all(each[:3] == (state, (), ()) and not each.forged for each in outcomes)
