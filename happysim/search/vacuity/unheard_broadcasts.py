"""Finds a broadcast that reaches nobody, because its node has no peers.

It reads the source, so the doubt does not depend on the strategy or on its workers.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator
from types import FunctionType

from happysim.model.node import Node
from happysim.model.note import Note, doubt, vacuous
from happysim.sandbox.cpython import closure_of, names_in
from happysim.step.usage.declarations import users_methods
from happysim.step.usage.source import nodes_of, value_of
from happysim.worlds.world import World


def unheard_broadcasts(start: World) -> Iterator[Note]:
    """Yield a doubt for each broadcast without `to=` that only nodes of other classes handle."""
    nodes = start.tables.nodes
    for sender in nodes:
        if sender.site.peers:
            continue
        for method, message in _broadcasts_to_peers(sender.kind):
            names = [node.name for node in nodes if message in node.kind.happysim_handlers.messages]
            # A node that handles the message itself is just a cluster of one.
            if names and sender.name not in names:
                said = f"the broadcast of {message.__name__} in {method} reaches nobody"
                note = vacuous(f"{said}, because {sender.name} has no peer of its class", said)
                yield doubt(note, f"write host.broadcast(message, to={names!r})")


def _broadcasts_to_peers(kind: type[Node]) -> Iterator[tuple[str, type]]:
    """Yield the method and the message class of each `host.broadcast(Message(...))` in `kind`."""
    for function in users_methods(kind):
        if "broadcast" not in names_in(function.__code__) or _is_overridden(function, kind):
            continue
        names = {**function.__globals__, **closure_of(function)}
        for node in nodes_of(function.__code__):
            match node:
                case ast.Call(ast.Attribute(ast.Name("host"), "broadcast"), [ast.Call(made)], []):
                    message = value_of(made, names)
                    if isinstance(message, type):
                        yield f"{kind.__name__}.{function.__name__}", message


def _is_overridden(function: FunctionType, kind: type[Node]) -> bool:
    name = function.__name__
    owner = next((base for base in kind.__mro__ if name in vars(base)), kind)
    return function.__qualname__ != f"{owner.__qualname__}.{name}"
