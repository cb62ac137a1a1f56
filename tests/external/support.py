"""Scenarios of the nodes in `nodes.py`."""

import sys
from pathlib import Path

from happysim import External, Faults, World, always, external

COMMAND = [sys.executable, "-S", str(Path(__file__).with_name("nodes.py"))]


def node(name: str, *arguments: object, timeout: float = 60) -> External:
    return external(name, [*COMMAND, *map(str, arguments)], timeout=timeout)


def alone(arguments: tuple[object, ...] = ("dice",), timeout: float = 60) -> World:
    return World.of(node("n", *arguments, timeout=timeout))


def election(order: str = "careful", crashes: int = 1) -> World:
    nodes = [node(name, "voter", order) for name in ("a", "b", "voter")]
    return World.of(*nodes, faults=Faults(crashes=crashes, crashable=("voter",)))


@always(alone)
def is_quiet(world: World) -> bool:
    return not world["n"].view.get("alarm")


@always(election)
def one_wins(world: World) -> bool:
    return not (world["a"].view["won"] and world["b"].view["won"])


def heralds(order: str = "reversed") -> World:
    nodes = [node(name, "herald", order) for name in "abc"]
    return World.of(*nodes, faults=Faults(crashes=1, restarts=0, crashable=("a",), partial_sends=1))


@always(heralds)
def b_hears_if_c_does(world: World) -> bool:
    return bool(world.in_flight or world["b"].view["got"] or not world["c"].view["got"])
