"""Which node classes are clients. `worlds/clients.py` answers that for the processes of a world."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Any

from happysim.model.host_uses import calls_host
from happysim.sandbox.class_cache import cache_by_node_class


class Role(Enum):
    """What a process is to the properties about clients."""

    SCRIPT = "a script"
    DECLARED = "a node whose class says client=True"
    RECORDING = "a node whose class says nothing, and uses host.invoke"
    UNDECIDED = "a node whose class says nothing"
    SERVER = "a node whose class says client=False"

    @property
    def is_client(self) -> bool:
        """Whether a process with this role is a client."""
        return self in (Role.SCRIPT, Role.DECLARED, Role.RECORDING)


def role_of(kind: Any) -> Role:
    """Return the role of the nodes of the class `kind`."""
    if kind.happysim_client is not None:
        return Role.DECLARED if kind.happysim_client else Role.SERVER
    return Role.RECORDING if _uses_invoke(kind) else Role.UNDECIDED


def declaration(kind: type, is_client: bool) -> str:
    """Return the first line of the class `kind`, with the keyword that says if it `is_client`."""
    bases = ", ".join(base.__name__ for base in kind.__bases__)
    return f"`class {kind.__name__}({bases}, client={is_client}):`"


@dataclass(frozen=True, repr=False)
class CallAll:
    """The operation of a declared client's `call_all` of a `request`, outside any bracket.

    Only the client knows what the answers amount to, so no specification takes it.
    """

    request: str

    def __repr__(self) -> str:
        return f"call_all({self.request})"


def lane_name(client: str, number: int) -> str:
    """Return the name of a lane in a history. A `client` needs several if its calls overlap."""
    return client if number == 1 else f"{client}/{number}"


def has_lanes(kind: Any) -> bool:
    """Return whether the nodes of the class `kind` know which of their operations are open."""
    return kind.happysim_routines is not None and "own_lane" in kind.happysim_hidden


def is_waiting_client(kind: Any) -> bool:
    """Return whether the nodes of the class `kind` are clients, and have handlers that wait."""
    return has_lanes(kind) and kind.happysim_client is not False


@cache_by_node_class
def only_calls(kind: Any) -> bool:
    """Return whether the nodes of `kind` call others, and take no message but the answers."""
    return not kind.happysim_handlers.message_names and calls_host(kind, "call", "call_all")


@cache_by_node_class
def _uses_invoke(kind: type) -> bool:
    return calls_host(kind, "invoke")
