"""A counter workload for replicated state machines, with a constant-time linearizability check.

Each `Add` increments a counter and returns the new value, which is the command's position in the
linearization. So each result can be checked as it arrives, without a search for an order.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Hashable
from dataclasses import dataclass
from typing import Any, ClassVar

from happysim.model.message import message
from happysim.model.script import Script, TimedOut, call, sleep
from happysim.sim.faults.node import Drift, Skew
from happysim.sim.swarm import Menu, usual_faults
from happysim.worlds.world import World

KEYS = ("x", "y")
# How long clients may take after the faults stop. A client waits up to ten times its timeout for a
# response, and may lose several requests in a row. A run ends as soon as all have finished.
CALM_SECONDS = 200.0

# Wraps a command in a protocol's request, such as `ClientRequest`.
Wrap = Callable[[Any], Any]


def faults_and_clocks() -> Menu:
    """Return the default faults of swarm testing, plus clock skew and drift.

    These clock faults are too severe for protocols that rely on leases.
    """
    return (*usual_faults(), ("skews", Skew()), ("drifts", Drift(rate=(-0.3, 0.3))))


@message
class Add:
    """A command that increments the counter of `key`, and returns its new value.

    `who` identifies the command, as (client name, attempt number). `left` is the number of commands
    that the client will send after this one.
    """

    key: str
    who: tuple[str, int]
    left: int


@message
class Total:
    """A command that reads the counter of `key`. `who` and `left` are as for `Add`."""

    key: str
    who: tuple[str, int]
    left: int


@dataclass(frozen=True)
class Counters:
    """A state machine of counters that start at 0. Its state is a tuple sorted by key."""

    initial: ClassVar[tuple[tuple[str, int], ...]] = ()

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        """Return the next state, and the value of the command's counter in it."""
        counts = dict(state)
        count = counts.get(command.key, 0)
        if isinstance(command, Total):
            return state, count
        counts[command.key] = count + 1
        return tuple(sorted(counts.items())), count + 1

    def key(self, command: Any) -> Hashable:
        """Return the counter that `command` uses. Different counters are independent."""
        return str(command.key)


def counter_client(
    name: str,
    servers: tuple[str, ...],
    rounds: int,
    timeout: float,
    pause: float,
    wait: float,
    requests: tuple[Wrap, Wrap],
) -> Generator[Any, Any, None]:
    """Sleep for `wait` seconds, then complete `rounds` commands, of which every third is a read.

    `requests` has two functions that wrap a command in the protocol's request: one for increments,
    one for reads. `pause` is the mean time between commands. After a rejection or a timeout, the
    client sends a new command to another server, so the first one stays indeterminate. Timeouts
    back off.
    """
    digits = "".join(each for each in name if each.isdigit())
    at, number = int(digits or 0), 0
    yield sleep(wait)
    for left in range(rounds)[::-1]:
        kind = Total if left % 3 == 1 else Add
        wrap, patience = requests[kind is Total], timeout
        while True:
            number += 1
            command = kind(KEYS[(at + left) % len(KEYS)], (name, number), left)
            response = yield call(servers[at % len(servers)], wrap(command), timeout=patience)
            if isinstance(response, int):
                break
            if isinstance(response, TimedOut):
                patience = min(2 * patience, 10 * timeout)
            target = redirect_target(response)
            at = servers.index(target) if target in servers else at + 1
            yield sleep((0.0, timeout / 4))
        yield sleep((0.0, 2 * pause))


def counter_clients(
    requests: tuple[Wrap, Wrap],
    servers: tuple[str, ...],
    clients: int,
    timeout: float,
    seconds: float,
) -> list[Script]:
    """Return `clients` scripts `c1`, `c2`, ... that use the counters for about `seconds`.

    One more client, named `late`, starts after `seconds` and sends three commands.
    `requests` and `timeout` are as for `counter_client`.
    """

    def client(
        name: str, servers: tuple[str, ...], rounds: int, timeout: float, pause: float, wait: float
    ) -> Generator[Any, Any, None]:
        return counter_client(name, servers, rounds, timeout, pause, wait, requests)

    rounds = 6
    names = [f"c{number}" for number in range(1, clients + 1)]
    return [
        *(Script(n, client, n, servers, rounds, timeout, seconds / rounds, 0.0) for n in names),
        Script("late", client, "late", servers, 3, timeout, 0.1, seconds),
    ]


def redirect_target(response: Any) -> str | None:
    """Return the server that the rejection `response` redirects to, or None if it names none.

    Each protocol has its own field for that server.
    """
    named = (getattr(response, field, None) for field in ("leader", "primary", "server"))
    return next((name for name in named if name), None)


def all_clients_finished(
    world: World, is_client: Callable[[str], bool] = lambda name: True
) -> bool | str:
    """Check that each counter client has the result of its last command.

    `is_client` selects the clients by name. Returns True, or a message that names those still
    waiting.
    """
    lanes = world.history.lanes
    calls = {name: calls for name, calls in lanes if "~" not in name and is_client(name)}
    waiting = [] if "late" in calls else ["late"]
    for name, each in calls.items():
        last: Any = each[-1]
        if not (last.done and isinstance(last.result, int) and not last.operation.command.left):
            waiting.append(name)
    return not waiting or f"{' '.join(waiting)} still waits"


class CountsAreLinearizable:
    """A monitor of linearizability (Herlihy and Wing 1990) for `Counters`.

    No two increments return the same value, a command invoked after a response is ordered after it,
    and no counter exceeds the number of increments invoked. Override `applies_to` for a protocol
    that guarantees this only for some commands or states.
    """

    def __init__(self) -> None:
        self.invoked = dict.fromkeys(KEYS, 0)
        self.highest = dict.fromkeys(KEYS, 0)
        self.positions: dict[tuple[str, int], Any] = {}
        # By command: the highest result that had been returned when it was invoked.
        self.floors: dict[Any, int] = {}

    def applies_to(self, world: World, command: Any) -> bool:
        """Return whether the result of `command` must be linearizable in `world`."""
        return True

    def __call__(self, world: World, name: str) -> bool | str:
        calls = world.history.of(name)
        if not calls:
            return True
        last, command = calls[-1], calls[-1].operation.command
        if command.who not in self.floors:
            self.floors[command.who] = self.highest[command.key]
            self.invoked[command.key] += isinstance(command, Add)
        if last.done and isinstance(last.result, int) and self.applies_to(world, command):
            return self._check(command, last.result)
        return True

    def _check(self, command: Any, result: int) -> bool | str:
        key, floor = command.key, self.floors[command.who]
        if result > self.invoked[key]:
            return f"{result} are counted under {key}, and {self.invoked[key]} were asked for"
        if result < floor or (result == floor and isinstance(command, Add)):
            return f"{command} is answered {result}, and {floor} was answered before it was asked"
        if isinstance(command, Add):
            first = self.positions.setdefault((key, result), command)
            if first != command:
                return f"{first} and {command} are both answered {result}"
        self.highest[key] = max(self.highest[key], result)
        return True
