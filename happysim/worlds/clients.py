"""`Clients`: who is a client in a world. All that is about clients asks this.

A client is a script, a node whose class says `client=True`, or a node that uses `host.invoke`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from happysim.model.client_role import Role, role_of
from happysim.step.process import NodeProcess, Process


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
