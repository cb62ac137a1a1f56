"""Helpers that several scenarios use to build and advance their states."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator

from happysim import (
    Choice,
    Link,
    Network,
    World,
    call,
    constant,
    duplicating,
    ordered,
    unordered,
)
from happysim.worlds.tables.rows import is_ignored

# Keyed by the names that scenario arguments have in traces.
NETWORKS = {"unordered": unordered, "ordered": ordered, "duplicating": duplicating}


def after_first(world: World, fits: Callable[[Choice], bool]) -> World | None:
    """Return the state after the first enabled choice with `fits(choice)`, or else None.

    This is for properties that do not read the clients' history. `World.step` would record that
    they may.
    """
    for choice, slot, move in world.enabled():
        if fits(choice) and not is_ignored(move) and not choice.crashing:
            return world.take(choice, slot, move)
    return None


def ask(name: str, server: str) -> tuple[str, str]:
    """Return the steps, for `World.follow`, that deliver the next request of the client `name`."""
    return f"invoke {name}", f"deliver {name} -> {server}"


def impatient(server: str, request: object) -> Iterator[object]:
    """Send `request` to `server` with a timeout, because a crash may lose the response."""
    yield call(server, request, timeout=1.0)


def no_copy_in_flight(world: World) -> bool:
    """State constraint: no retransmitted message is in flight twice."""
    copies = Counter(map(repr, world.in_flight))
    return all(number == 1 for number in copies.values())


def lan_without(*cut: str) -> Network:
    """Return a fast network in which each link of `cut`, such as "n1 n2", loses every message."""
    network = Network("lan", default=Link(constant(0.001)))
    for pair in cut:
        network.add_bidirectional_link(*pair.split(), Link(constant(0.001), loss=1.0))
    return network
