"""The state machines, commands and clients with which Multi-Paxos is checked."""

from __future__ import annotations

from collections.abc import Generator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from happysim.errors import ScenarioError
from happysim.model.commands import CommandRejected, NoResult
from happysim.model.script import TimedOut, call, sleep
from happysim.protocols.cluster_client import ClusterClient
from happysim.protocols.machine import Journal, is_service
from happysim.protocols.requests import ClientRequest
from happysim.spec.objects import Cas, CasRegister, Read, Write
from happysim.worlds.world import World


@dataclass(frozen=True)
class Workload:
    """A state machine, and the commands that clients take in turn."""

    machine: Any
    commands: tuple[Any, ...]

    def share(self, client: int, clients: int, count: int) -> tuple[Any, ...]:
        """Return `count` commands for client number `client`, dealt round-robin among `clients`."""
        turns = range(client, client + clients * count, clients)
        return tuple(self.commands[turn % len(self.commands)] for turn in turns)


def workloads(suite: str, machine: Any, commands: Any, is_given: bool) -> tuple[Workload, Workload]:
    """Return two workloads for the state machine `machine`, with the user's `commands` if any.

    If the user gave neither commands nor a machine (`is_given`), the second uses a compare-and-set
    register instead. `suite` is a name for errors.

    Raises:
        ScenarioError: If the suite knows no commands for the machine, or cannot model it.
    """
    if is_service(machine):
        raise ScenarioError(
            f"suites.{suite}: {type(machine).__name__} is a Service, which has no sequential "
            "specification; give a plain state machine, or use suites.lock for the lock"
        )
    if commands is not None:
        if isinstance(commands, str) or not isinstance(commands, Sequence) or not commands:
            raise ScenarioError(f"suites.{suite}(commands={commands!r:.60}): give a list of them")
        return (Workload(machine, tuple(commands)),) * 2
    if type(machine) is not Journal:
        raise ScenarioError(
            f"suites.{suite} does not know the commands of {type(machine).__name__}; give some "
            "that conflict, as in commands=[Write(1), Read(), Write(2)]"
        )
    journal = Workload(machine, tuple("abcdefghijklmnop"))
    register = Workload(CasRegister(), (Write(1), Write(2), Cas(1, 3), Read(), Read(), Cas(2, 4)))
    return journal, journal if is_given else register


def retrying_client(
    servers: tuple[str, ...], commands: tuple[Any, ...]
) -> Generator[Any, Any, None]:
    """Try each of `commands` once at each of `servers`, until it has a result.

    The client stops if all attempts fail, which keeps a search finite.
    """
    for serial, command in enumerate(commands, 1):
        for server in servers:
            result = yield call(server, ClientRequest(command, serial), timeout=1.0)
            if not isinstance(result, TimedOut | NoResult):
                break
        else:
            return


def paced_client(
    servers: tuple[str, ...], commands: tuple[Any, ...], start: float, pause: float, timeout: float
) -> Generator[Any, Any, None]:
    """From `start` on, submit each command after a random `pause`, and retry until it succeeds."""
    cluster = ClusterClient(servers, timeout=2 * timeout, pause=timeout / 4)
    yield sleep(start)
    for command in commands:
        yield sleep((0.0, pause))
        with suppress(CommandRejected):  # It is a result, which `linearizable` checks.
            yield from cluster.ask(command)


def is_finished(world: World, client: str, commands: int) -> bool:
    """Return whether the script named `client` has the result of its command number `commands`."""
    calls = world.history.of(client)
    if not calls or not calls[-1].done or isinstance(calls[-1].result, NoResult):
        return False
    return bool(calls[-1].operation.serial == commands)
