"""Client scripts for replicated state machines, and the guarantees that those clients get.

Each command takes effect once, between its request and its response, and no request is silently
dropped. Nothing here depends on the replication protocol.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from functools import lru_cache
from typing import Any

from happysim.content.freeze import Frozen, freeze, thaw
from happysim.model.script import Operation, Response, call
from happysim.protocols.chain import Redirect
from happysim.protocols.primary_backup import NotPrimary
from happysim.protocols.requests import NotLeader, Overwritten
from happysim.spec.linearizability import Outcome, linearize
from happysim.spec.objects import SequentialObject
from happysim.worlds.client_history.history import History
from happysim.worlds.world import World

# After these responses the command may still take effect, at any time or never: they say so, or
# they concern only one copy of the request.
_INDETERMINATE = Overwritten | NotPrimary | Redirect


def send_requests(*plan: tuple[str, Any]) -> Iterator[Any]:
    """Send each `(server, request)` of `plan` in turn, and wait for its response."""
    for server, request in plan:
        yield call(server, request)


def try_servers(request: Any, *servers: str) -> Generator[Any, Any, None]:
    """Send `request` to each of `servers` in turn, until one is the leader or primary."""
    for server in servers:
        response = yield call(server, request)
        if not isinstance(response, NotLeader | NotPrimary):
            return


def command_history(history: History) -> History:
    """Return `history` with each request replaced by the state machine command inside it.

    A command that was rejected with `NotLeader` had no effect, and is left out. One whose outcome
    is unknown (Jepsen's `:info`) stays open, under a new client name, because its own client
    continues.
    """
    events: list[tuple[int, str, Any]] = []
    for span in history.spans():
        if not hasattr(span.call.operation, "command"):
            continue  # An administrative request, such as a membership change.
        lane, command, result = span.call.client, span.call.operation.command, span.call.result
        if isinstance(result, NotLeader):
            continue
        if isinstance(result, _INDETERMINATE):
            events.append((span.invoked, f"{lane}, call {span.index + 1}", (command,)))
            continue
        events.append((span.invoked, lane, (command,)))
        if span.returned is not None:
            events.append((span.returned, lane, (command, result)))
    seen = History()
    for _, lane, (command, *result) in sorted(events, key=lambda event: event[0]):
        seen = seen.complete(lane, result[0]) if result else seen.invoke(lane, command)
    return seen


def is_linearizable(world: World, machine: SequentialObject) -> bool | str:
    """Return True if the clients' commands are linearizable, or else the reason why not.

    `machine` is the sequential specification.
    """
    return _check_history(world.history, freeze(machine))


@lru_cache(maxsize=1)  # Most steps of a run do not change the history.
def _check_history(history: History, machine: Frozen) -> bool | str:
    found = linearize(command_history(history), thaw(machine))
    return True if found.outcome is Outcome.LINEARIZABLE else found.explanation


def responses_to(world: World, name: str, number: int) -> list[Any]:
    """Return the responses, received or in flight, to call `number` of the client `name`."""
    calls = world.history.of(name)
    received = [calls[number - 1].result] if calls[number - 1].done else []
    in_flight = [
        sent.message.value
        for sent in world.in_flight_to(name)
        if isinstance(sent.message, Response) and sent.message.number == number
    ]
    return received + in_flight


def no_request_is_dropped(
    world: World, is_pending: Callable[[World, Operation], bool]
) -> bool | str:
    """Check that no client waits for a request that has vanished. Return True or the violation.

    Each unanswered request must be in flight, have a response in flight, or be held by a server,
    which `is_pending` decides. This holds on a lossless network, where clients need no timeout. It
    is strongest on an ordered one, because on the others an ignored message stays in flight
    forever.
    """
    for name in world.history.open:
        calls = world.history.of(name)
        known = (
            is_pending(world, Operation(name, len(calls)))
            or responses_to(world, name, len(calls))
            or any(
                sent.source == name and sent.message == calls[-1].operation
                for node in world.nodes()
                for sent in world.in_flight_to(node.name)
            )
        )
        if not known:
            return f"call {len(calls)} of {name} is known to nobody, and {name} waits for ever"
    return True
