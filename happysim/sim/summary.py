"""Statistics of a run: by node, by link and in total."""

from __future__ import annotations

from dataclasses import dataclass, fields

from happysim.content.plain_text import count_of
from happysim.sim.runtime.cluster import Cluster
from happysim.sim.runtime.event_queue import seconds_text
from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.route import Traffic


@dataclass(frozen=True)
class NodeCounts:
    """The handler calls, sent messages and received messages of one node or client script."""

    handled: int
    sent: int
    received: int
    is_up: bool


@dataclass(frozen=True)
class Summary:
    """Statistics of a simulated run.

    Attributes:
        ns: The virtual time in nanoseconds.
        nodes: The counts of each node and client script, by name.
        links: The traffic of each link that was used, by `(source, target)`.
        calls: The number of client operations.
    """

    ns: int
    nodes: dict[str, NodeCounts]
    links: dict[tuple[str, str], Traffic]
    calls: int

    @classmethod
    def of(cls, cluster: Cluster) -> Summary:
        """Return the current statistics of `cluster`."""
        links = {
            (route.source, route.target.name): route.counts()
            for route in sorted(cluster.routes(), key=lambda r: (r.source, r.target.name))
        }
        nodes = {}
        for name, live in cluster.processes.items():
            sent = sum(each.sent for (source, _), each in links.items() if source == name)
            received = sum(each.delivered for (_, to), each in links.items() if to == name)
            handled = live.calls if isinstance(live, LiveNode) else received
            nodes[name] = NodeCounts(handled, sent, received, live.is_up)
        return cls(cluster.event_queue.now, nodes, links, len(cluster.history.so_far().calls))

    @property
    def traffic(self) -> Traffic:
        """The traffic of all links together."""
        total = Traffic()
        for each in self.links.values():
            for field in fields(Traffic):
                setattr(total, field.name, getattr(total, field.name) + getattr(each, field.name))
        return total

    @property
    def handled(self) -> int:
        """Handler calls of all nodes."""
        return sum(each.handled for each in self.nodes.values())

    def __str__(self) -> str:
        handled, calls = count_of(self.handled, "handler call"), count_of(self.calls, "call")
        lines = [f"{seconds_text(self.ns)} s, {handled}, {calls}"]
        counts = [f"{each.name} {getattr(self.traffic, each.name)}" for each in fields(Traffic)]
        lines.append("messages: " + ", ".join(counts))
        lines += [
            f"{name}: handled {each.handled}, sent {each.sent}, received {each.received}"
            + ("" if each.is_up else ", down")
            for name, each in self.nodes.items()
        ]
        return "\n".join(lines)
