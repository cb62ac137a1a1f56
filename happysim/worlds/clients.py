"""Who is a client in a world, and which operations are open. All that is about clients asks this.

A client is a script, a node whose class says `client=True`, or a node that uses `host.invoke`.
`model/waiting/operations.py` says what the operations of a node are, and when they may begin.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from happysim.model.client_role import Role, has_lanes, role_of
from happysim.step.process import NodeProcess, Process
from happysim.worlds.client_history.impossible import ImpossibleHistory


class Clients:
    """The names of the clients among `processes`, in their order. It is `Tables.clients`.

    Attributes:
        roles: The role of each process, by its name.
    """

    def __init__(self, processes: Iterable[Process]) -> None:
        self.roles = {process.name: _role_of(process) for process in processes}

    def __contains__(self, name: object) -> bool:
        return name in self.roles and self.roles[name].is_client

    def __iter__(self) -> Iterator[str]:
        return (name for name, role in self.roles.items() if role.is_client)

    def __len__(self) -> int:
        return sum(role.is_client for role in self.roles.values())

    def named(self, *roles: Role) -> tuple[str, ...]:
        """Return the names of the processes that have one of `roles`."""
        return tuple(name for name, role in self.roles.items() if role in roles)


def _role_of(process: Process) -> Role:
    return role_of(process.kind) if isinstance(process, NodeProcess) else Role.SCRIPT


class OpenOperation(NamedTuple):
    """The `operation` of `client` that is open at that index of a `lane` in the history.

    It `is_given_up` if it timed out, or its client crashed.
    """

    client: str
    lane: str
    index_in_lane: int
    operation: Any
    is_given_up: bool


def client_of_lane(lane: str, world: Any) -> str:
    """Return the client in `world` that has a `lane` of its history, such as `c1~1` or `c1/2`."""
    name = lane.partition("~")[0]
    owner, _, number = name.rpartition("/")
    classes = world.node_classes
    if number.isdecimal() and owner in classes and name not in classes:
        return owner if any(map(has_lanes, classes[owner])) else name
    return name


def open_operations(world: Any) -> list[OpenOperation]:
    """Return the operations without a result in `world`, of a search or of a simulation."""
    history = world.history
    found = []
    for lane in history.open:
        client = client_of_lane(lane, world)
        is_given_up = "~" in lane
        if not is_given_up and lane != client:
            # After a crash, only the node's state shows that it no longer has this lane.
            node = world[client]
            has_own_lanes = node.is_up and has_lanes(node.__class__)
            is_given_up = not (has_own_lanes and lane in _open_calls().lanes_in(node))
        calls = history.of(lane)
        found.append(OpenOperation(client, lane, len(calls) - 1, calls[-1].operation, is_given_up))
    return found


def has_waiting_node(world: Any, reads_history: bool = True) -> bool:
    """Return whether a node of `world` is a client, and waits for an answer or a result.

    For a node whose handlers do not wait, only the history shows that, if it `reads_history`.
    """
    for name, kinds in world.node_classes.items():
        if not role_of(kinds[0]).is_client or not (node := world[name]).is_up:
            continue
        if has_lanes(node.__class__):
            if _open_calls().lanes_in(node) or _open_calls().calls_in(node):
                return True
        elif reads_history:
            with suppress(ImpossibleHistory):  # Only a property that reads the history says so.
                if name in world.history.open:
                    return True
    return False


def read_history_of_clients(world: Any) -> None:
    """Read the history of `world` if nothing else shows whether one of its nodes waits.

    The waits of the other clients are left unread, because a proof over retries must not read them.
    """
    for name, kinds in world.node_classes.items():
        if role_of(kinds[0]).is_client and not all(map(has_lanes, kinds)) and world[name].is_up:
            with suppress(ImpossibleHistory):
                _ = world.history.open
            return


def _open_calls() -> Any:
    from happysim.model.waiting import open_calls  # noqa: PLC0415 - few models need it

    return open_calls
