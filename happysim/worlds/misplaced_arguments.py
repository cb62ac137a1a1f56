"""Says what to write instead of a positional argument of `World.of` that is not a process."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from inspect import iscoroutinefunction, isgeneratorfunction

from happysim.errors import ScenarioError
from happysim.model.faults import Faults
from happysim.model.network import is_delivery
from happysim.model.node import Node
from happysim.model.script import Script
from happysim.model.timing import Timing
from happysim.model.topology import Network


def check_processes(given: Iterable[object]) -> None:
    """Raise `ScenarioError` unless all of `given` are nodes or client scripts."""
    for value in given:
        if not isinstance(value, Node | Script):
            shown = value.__name__ if isinstance(value, type) else type(value).__name__
            raise ScenarioError(
                f"World.of takes nodes and client scripts, not {shown}; {_remedy(value)}"
            )


def _remedy(value: object) -> str:
    if isinstance(value, Faults):
        return "pass it by keyword: faults=Faults(...)"
    if isinstance(value, Timing):
        return "pass it by keyword: timing=Timing(...)"
    if isinstance(value, Network) or is_delivery(value):
        return "pass it by keyword, as in network=ordered()"
    if isinstance(value, type) and issubclass(value, Node):
        return f'create each node with its name, as in {value.__name__}("a")'
    if iscoroutinefunction(value) or isgeneratorfunction(value):
        name = value.__name__
        return f'write Script("client", {name}) for a client, or program("a", {name}) for asyncio'
    if isinstance(value, Mapping):
        return "write World.of(*nodes.values())"
    if isinstance(value, Iterable) and not isinstance(value, str):
        return "write World.of(*nodes)"
    return 'derive a class from Node, and pass its instances, as in World.of(Server("a"))'
