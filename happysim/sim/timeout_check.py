"""Rejects a protocol whose timeouts are too short for the latency of its network."""

from __future__ import annotations

from happysim.errors import ScenarioError
from happysim.model.latency import NS_PER_S
from happysim.step.process import NodeProcess
from happysim.worlds.world import World


def check_timeouts(world: World) -> None:
    """Raise `ScenarioError` if the links are too slow for every node of some protocol."""
    network = world.tables.topology
    links = [network.default, *network.links.values()]
    if all(link is None or link.latency.min_ns < NS_PER_S // 100 for link in links):
        return  # No protocol has a timeout that short.

    def seconds(source: str, target: str) -> float:
        link = network.link(source, target)
        if link is None:
            return float("inf")
        jitter = 0 if link.jitter is None else link.jitter.min_ns
        return (link.latency.min_ns + jitter) / NS_PER_S

    reasons: dict[type, list[str]] = {}
    for process in world.tables.processes:
        if isinstance(process, NodeProcess):
            name, view = process.site.name, world[process.site.name]

            def round_trip(other: str, name: str = name) -> float:
                return seconds(name, other) + seconds(other, name)

            why = view.happysim_too_slow(process.site.peers, round_trip)
            reasons.setdefault(process.kind.happysim_family, []).append(why)
    for found in reasons.values():
        if all(found):
            raise ScenarioError(f"{network}: {found[0]}")
