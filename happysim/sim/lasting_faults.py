"""Describes the faults that are still in force in a simulation, for a liveness failure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from happysim.sim.runtime.node import LiveNode
from happysim.sim.runtime.route import Route
from happysim.sim.simulation import Simulation

Losses = Mapping[Route, int]
_LINKS_MAX = 4


def losses_so_far(simulation: Simulation) -> Losses:
    """Return how many messages each route of `simulation` has lost or corrupted at random."""
    return {route: _losses(route) for route in simulation.routes()}


def of_nodes(simulation: Simulation) -> list[str]:
    """Return a phrase for each kind of fault that nodes still have, such as "n1 n2 down"."""
    nodes: dict[str, list[str]] = {}
    for live in simulation.nodes:
        for text in _node_faults(live, simulation.now):
            nodes.setdefault(text, []).append(live.name)
    return [text.format(" ".join(names)) for text, names in sorted(nodes.items(), reverse=True)]


def of_links(simulation: Simulation, before: Losses) -> list[str]:
    """Return a phrase for each kind of fault that links still have, such as "link a -> b cut".

    A route is also lossy if it has lost messages since `losses_so_far` returned `before`. That is
    the only sign in a replay, whose losses come from the recorded run and not from its links.
    """
    links: dict[str, list[tuple[str, str]]] = {}
    for route in simulation.routes():
        ends, link = (route.source, route.target.name), route.link
        has_lost = _losses(route) > before.get(route, 0)
        states = {
            "cut": route.cuts,
            "clogged": route.clogs,
            "lossy": has_lost or (link and (link.loss or link.corrupt)),
            "degraded": simulation.is_degraded(*ends),
        }
        if state := next((name for name, applies in states.items() if applies), None):
            links.setdefault(state, []).append(ends)
    return [f"{_links_text(pairs)} {state}" for state, pairs in sorted(links.items())]


def _losses(route: Route) -> int:
    return route.traffic.lost + route.traffic.corrupted


def _node_faults(live: LiveNode, now: int) -> Iterator[str]:
    """Yield a template for each fault of the node `live` at the time `now`."""
    if not live.is_up or live.is_paused:
        yield "{} paused" if live.is_up else "{} down"
        return
    clock, disk = live.timers.clock, live.host.disk
    if live.host.lag > 0:
        yield "{} slow"
    if clock is not None and (clock.frozen or clock.drift):
        yield "the clock of {} stopped" if clock.frozen else "the clock of {} drifting"
    elif live.timers.wall_ahead or (clock is not None and clock.read(now) != now):
        yield "the clock of {} skewed"
    if disk is not None and (disk.full or disk.is_slowed):
        yield "the disk of {} full" if disk.full else "the disk of {} slow"


def _links_text(pairs: list[tuple[str, str]]) -> str:
    """List the first few links of `pairs`, writing both directions as `a <-> b`."""
    texts = [
        f"{source} {'<->' if (target, source) in pairs else '->'} {target}"
        for source, target in sorted(pairs)
        if source <= target or (target, source) not in pairs
    ]
    if len(texts) > _LINKS_MAX:
        texts[_LINKS_MAX - 1 :] = [f"{len(texts) - _LINKS_MAX + 1} more"]
    return f"{'links' if len(texts) > 1 else 'link'} {' and '.join(texts)}"
