"""The clients of long simulated runs, which reach a snapshot, a batch limit or a full buffer."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from happysim.content.prng import Random
from happysim.suites.implementations import clients
from happysim.suites.implementations.clients import Client, ClientOperation, Pause
from happysim.suites.protocols.stuck import Goal
from happysim.suites.suite import Check

# Without faults and with them: the commands of each client of a log, the operations of each client
# of a store, and the holds of each client of a lock.
COMMANDS, _OPERATIONS, _HOLDS = (135, 48), (40, 16), (8, 4)
# A client of a log sends bursts of 1, 2, 1, 8 and 3 commands.
_BURSTS_BEGIN, _BURSTS_PERIOD = (0, 1, 3, 4, 12), 15
# The retries of a client that waits for a dead holder, before it backs off.
_QUICK_RETRIES = 120
# The writes in the bursts of a client that loses replies.
_WRITES = 3, 2, 5, 3


class Load(NamedTuple):
    """The `clients` of a long run, and its checks. With faults, `runs` last `faulty` timeouts.

    `is_up` is `Specification.is_up` for these clients.
    """

    clients: Sequence[Client]
    is_up: Goal
    safety: Mapping[str, Check | str]
    goals: Mapping[str, Goal]
    faulty: float
    runs: int = 8


def _back_off(retries: int) -> Pause:
    """Return a pause that grows with the `retries`, so that the history of a stuck run is short.

    All pauses together must be over eight times the last, or overtime could not decide that run.
    """
    return 0.1 * 1.08**retries, 0.1 * 1.08**retries + 0.3


def submitters(size: int, is_faulty: bool) -> list[Client]:
    """Return a client for each server, which sends its `COMMANDS` in bursts, and then slows down.

    With faults, the pauses between its bursts add up to more than 12 timeouts.
    """
    count = COMMANDS[is_faulty]

    def pause(made: int, operation: Any, retries: int) -> Pause:
        if made >= count:
            return 0.25, 1 + (made - count) / 2
        between = (0.8, 1.0) if is_faulty else (0.1, 0.3)
        return between if made % _BURSTS_PERIOD in _BURSTS_BEGIN else None

    busy = partial(Client, workload=clients.commands, stays=True, pause=pause, hasty_calls=count)
    return [busy(f"c{at + 1}", at) for at in range(size)]


def readers_and_writers(repeats: bool, keys: int, is_faulty: bool) -> list[Client]:
    """Return two clients that share a server, and two that choose one for each operation.

    They end with reads, because a later write would hide a value that a snapshot has lost.
    """
    count, names = _OPERATIONS[is_faulty], ["x", *(f"x{n}" for n in range(2, keys + 1))]

    def pause(made: int, operation: Any, retries: int) -> Pause:
        rest = (0, 0.5) if operation.kind == "write" else (0.5, 2)
        return _back_off(retries) if retries else rest if is_faulty else None

    def client(number: int) -> Client:
        random = Random(number, "operations")
        mixed = range(count // 2 + (0 if is_faulty else 8))
        kinds = [random.choice(("write", "write", "write", "read")) for _ in mixed]
        kinds += ["read"] * (count - len(kinds))
        used = [random.choice(names) for _ in kinds]
        workload = partial(clients.reads_and_writes, kinds, repeats, keys=used)
        return Client(f"c{number}", 0, workload, chooses=number > 2, pause=pause)

    return [*map(client, (1, 2, 3, 4))]


def holders(token_of: Any, expires: bool, lease: float, is_faulty: bool) -> list[Client]:
    """Return three clients, some of whose holds outlast a `lease` of so many timeouts.

    If the lock `expires`, the first dies in its second hold.
    """

    def pause(made: int, operation: Any, retries: int) -> Pause:
        if retries or operation.kind == "acquire":
            return _back_off(retries) if retries else None
        held = Random(operation.serial, operation.client).choice(((0, 0.1), (0.2, 0.6), (1, 1.3)))
        return held[0] * lease, held[1] * lease

    def client(number: int) -> Client:
        steps = 3 if expires and number == 1 else 2 * _HOLDS[is_faulty]
        workload = partial(clients.holds, token_of, steps=steps)
        return Client(f"c{number}", 0, workload, chooses=number > 2, pause=pause)

    return [*map(client, (1, 2, 3))]


def unanswered_writers(repeats: bool) -> list[Client]:
    """Return three clients that read, write a few times, and lose the reply to the last write.

    While one waits to retry, another reads its value and overwrites it, which may also cause a
    snapshot. If the retry then takes effect again, the client's own next read shows that.
    """

    def pause(made: int, operation: Any, retries: int) -> Pause:
        if retries:
            return _back_off(retries)
        return None if made else (0, 2)

    def client(number: int) -> Client:
        kinds, lost = ["read"], set()
        for writes in _WRITES[number:] + _WRITES[:number]:
            kinds += ["write"] * writes
            lost.add(len(kinds) - 1)
            kinds.append("read")
        workload = partial(clients.reads_and_writes, kinds, repeats)
        return Client(f"c{number}", 0, workload, pause=pause, loses_reply=lambda n, _: n in lost)

    return [*map(client, (1, 2, 3))]


def unanswered_holders(token_of: Any) -> list[Client]:
    """Return two clients that lose the replies to their releases, and to some of their acquires.

    A hold lasts long enough for the other client's retry to arrive during it.
    """

    def pause(made: int, operation: Any, retries: int) -> Pause:
        if retries:
            return _back_off(retries)
        return (0, 0.5) if operation.kind == "acquire" else (1, 7)

    def loses_reply(results: int, operation: ClientOperation) -> bool:
        is_drawn = not Random(operation.serial, f"reply to {operation.client}").below(2)
        return operation.kind == "release" or is_drawn

    workload = partial(clients.holds, token_of, steps=6)
    return [Client(e, 0, workload, pause=pause, loses_reply=loses_reply) for e in ("c1", "c2")]


def dying(token_of: Any, lease: float) -> list[Client]:
    """Return two clients that die with the lock, whose `lease` is so many timeouts, or 0.

    They back off only late, and to a small part of the lease, because a denial may renew it.
    """

    def pause(made: int, operation: Any, retries: int) -> Pause:
        scale = max(1, lease / 30) if retries > _QUICK_RETRIES else 1
        return 0.2 * scale, 0.6 * scale

    workload = partial(clients.holds, token_of, steps=1)
    return [Client(name, 0, workload, pause=pause) for name in ("c1", "c2")]
