"""A workload of equal commands and falsy results, for any replicated state machine.

The other workloads make all commands distinct and all results truthy. They miss a server that takes
an equal command for a retry, or a cached None, 0 or rejection for a missing result.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass
from typing import Any

from happysim.model.commands import NoResult
from happysim.model.script import Script, TimedOut, call, choose
from happysim.protocols.requests import ClientRequest, Refusal
from happysim.spec.linearizable import linearizable
from happysim.spec.objects import SequentialObject, UnknownOperation
from happysim.suites.protocols.environment import Environment
from happysim.suites.suite import Case, Check
from happysim.worlds.world import World

_COMMANDS, _ATTEMPTS, _RUNS = 3, 3, 500


@dataclass(frozen=True)
class Stock(SequentialObject):
    """A count of items. "add" returns None, and "take" the number left; it raises if none is."""

    initial = 1

    def apply(self, state: int, operation: str) -> tuple[int, int | None]:
        """Return the next state and the result."""
        if operation == "add":
            return state + 1, None
        if operation != "take":
            raise UnknownOperation(f"Stock has no operation {operation!r}")
        if not state:
            raise ValueError("the stock is empty")
        return state - 1, state - 1


def _client(servers: tuple[str, ...]) -> Generator[Any, Any, None]:
    """Send commands of its choice. After a timeout, retry at a server of its choice."""
    server: Any = servers[0]
    for serial in range(1, _COMMANDS + 1):
        request = ClientRequest((yield choose(["add", "take"])), serial)
        for _ in range(_ATTEMPTS):
            if server not in servers:
                server = yield choose(servers)
            result = yield call(server, request, timeout=1.0)
            if not isinstance(result, TimedOut | NoResult):
                break
            server = result.better if isinstance(result, Refusal) else None
        else:
            return


def equal_commands_case(
    environment: Environment,
    servers: tuple[str, ...],
    world: Callable[[Stock, list[Script]], World],
    checks: Mapping[str, Check] = {},
) -> Case:
    """Return a guided search of `world(machine, clients)`, for linearizability and `checks`.

    The clients begin at the first of `servers`, which should be the leader.
    """

    def make() -> World:
        return world(Stock(), [Script(name, _client, servers) for name in ("c1", "c2")])

    own: dict[str, Check] = {"linearizable": lambda scenario: linearizable(scenario, Stock())}
    return Case("equal_commands", make, {**own, **checks}, environment.guided(_RUNS))
