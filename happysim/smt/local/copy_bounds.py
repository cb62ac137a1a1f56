"""Local state graphs in which no message is received more often than it can be sent.

A plain closure lets a message arrive any number of times. That is too generous for a network that
does not duplicate, and the closure is infinite if each arrival leads to a new local state, as in a
server that counts requests. Here each message has a limit on the copies received.

The limits are computed as a fixed point. Start with one copy of each message, compute the closure,
and find the most copies that the sender can send on any path of its graph. If that exceeds the
limit, raise it and repeat.

The result contains every run. The first step to leave it would receive one copy too many, so the
sender would already have sent that many on a path inside the closure, and no such path exists.
"""

from __future__ import annotations

import math
from collections.abc import Callable

from happysim.smt.errors import TooLargeError
from happysim.smt.local.closure import RAISED, Closure, Graph, build_closure
from happysim.smt.local.strong_components import components
from happysim.worlds.tables.rows import DUPLICATE
from happysim.worlds.world import World

_ROUNDS_MAX = 8


def are_copies_bounded(world: World) -> bool:
    """Return whether the network of `world` can make only finitely many duplicates."""
    budget = world.tables.fault_budgets.values[world.ledger].budgets[DUPLICATE - 1]
    return world.tables.network.kind != "duplicating" and not math.isinf(budget)


def build_closure_with_copy_bounds(
    start: World,
    within: Callable[[World], str | None] | None = None,
    *,
    effects_max: int = 200_000,
    deadline: float = math.inf,
) -> Closure:
    """Build the local state graphs, receiving no message more often than it can be sent.

    The arguments and errors are those of `build_closure`. Requires `are_copies_bounded(start)`.
    Also raises `TooLargeError` if the limits on copies keep growing.
    """
    duplicates: float = start.tables.fault_budgets.values[start.ledger].budgets[DUPLICATE - 1]
    found: dict[int, float] = {}

    def copies_max(envelope: int) -> float:
        return found.get(envelope, 1 + duplicates)

    for _ in range(_ROUNDS_MAX):
        closure = build_closure(
            start,
            within,
            effects_max=effects_max,
            deadline=deadline,
            copies_max=copies_max,
        )
        grown = False
        for envelope in _received(closure):
            source = closure.tables.envelopes.values[envelope].source
            graph = closure.graphs[source]
            needed = _sent_max(graph, envelope, components(graph))
            needed += closure.in_flight.get(envelope, 0) + duplicates
            if needed > copies_max(envelope):
                found[envelope] = needed
                grown = True
        if not grown:
            return closure
    raise TooLargeError(
        f"the number of message copies was still growing after {_ROUNDS_MAX} attempts"
    )


def _received(closure: Closure) -> list[int]:
    received = {edge.receives for graph in closure.graphs for edge in graph.edges}
    return sorted(received - {-1})


def received_max(closure: Closure) -> dict[int, float]:
    """Map each message's number to an upper bound, possibly infinite, on its receipts in a run.

    A message is received at most as often as it is sent or duplicated. If it is only sent in
    response to other messages, their bounds limit it too. The bounds are tightened to a fixed point
    or for `_ROUNDS_MAX` rounds. They are sound after every round.
    """
    budgets = closure.ledger.budgets
    duplicates = budgets[DUPLICATE - 1]
    received = _received(closure)
    most: dict[int, float] = dict.fromkeys(received, math.inf)
    if closure.tables.network.kind == "duplicating" or math.isinf(duplicates):
        return most
    found = [components(graph) for graph in closure.graphs]
    sent, causes = {}, {}
    for envelope in received:
        slot = closure.tables.envelopes.values[envelope].source
        graph = closure.graphs[slot]
        sent[envelope] = _sent_max(graph, envelope, found[slot])
        # For each message that triggers it (-1 for none): the most copies sent in one step.
        causes[envelope] = _causes(graph, envelope)
    for _ in range(_ROUNDS_MAX):
        before = dict(most)
        for envelope in received:
            caused = sum(n * before.get(cause, math.inf) for cause, n in causes[envelope].items())
            free = closure.in_flight.get(envelope, 0) + duplicates
            most[envelope] = min(sent[envelope], caused) + free
        if most == before:
            break
    return most


def _causes(graph: Graph, envelope: int) -> dict[int, int]:
    causes: dict[int, int] = {}
    for edge in graph.edges:
        if envelope in edge.sends:
            causes[edge.receives] = max(causes.get(edge.receives, 0), edge.sends.count(envelope))
    return causes


def _sent_max(graph: Graph, envelope: int, component: list[int]) -> float:
    """Return the most copies of message `envelope` that a path of the local state `graph` sends.

    It is infinite if a cycle sends it. `component` has each vertex's strongly connected component.
    """
    # Tarjan's algorithm numbers components in reverse topological order.
    best: dict[int, float] = {}
    leaving: dict[int, list[tuple[int, int]]] = {}
    for edge in graph.edges:
        sends = edge.sends.count(envelope)
        here = component[edge.source]
        there = -1 if edge.target == RAISED else component[edge.target]
        if there == here and sends:
            return math.inf
        leaving.setdefault(here, []).append((there, sends))
    for here in sorted(set(component)):
        ways = [
            sends + best.get(there, 0) for there, sends in leaving.get(here, ()) if there != here
        ]
        best[here] = max(ways, default=0)
    return best[component[0]]
