"""Raft's membership changes, transfers and snapshots under load, in virtual time.

This runs all of the dissertation's extensions at once. Servers join as learners, and are promoted
and removed, singly or several at a time. Logs are compacted, leadership is transferred, and reads
bypass the log. Meanwhile servers crash, clocks drift and jump, and messages are lost, duplicated
and delayed.

The clients increment counters. One of them retries each command with the same serial until it gets
a response.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import dataclass
from typing import Any, ClassVar

from happysim import (
    Faults,
    Script,
    World,
    bounded,
    call,
    eventually,
    monitor,
    sleep,
    swarm,
)
from happysim.protocols.raft import (
    ClientRequest,
    RaftNode,
    ReadRequest,
    TransferLeadership,
)
from happysim.suites.counters import (
    CALM_SECONDS,
    KEYS,
    Add,
    CountsAreLinearizable,
    Total,
    all_clients_finished,
    counter_clients,
    faults_and_clocks,
)
from properties.raft.membership import (
    Targets,
    changes,
    configurations_in_force_intersect,
)
from properties.raft.under_load import is_server
from properties.support.sizes import sized, slow

# Faults are injected during this many seconds at the start of a run.
FAULT_SECONDS = 8.0

# -- the machine ----------------------------------------------------------------------------------


@dataclass(frozen=True)
class Ledger:
    """A state machine of counters by key, which also tracks each client's last command number.

    A command that is applied twice or out of order is recorded under the key "again".
    """

    initial: ClassVar[tuple[tuple[str, Any], ...]] = ()

    def apply(self, state: Any, command: Any) -> tuple[Any, Any]:
        """Return the next state, and the counter's value in it."""
        entries = dict(state)
        count = entries.get(command.key, 0)
        if isinstance(command, Total):
            return state, count
        client, number = command.who
        if number <= entries.get(client, 0):
            entries["again"] = command.who
        entries[client] = number
        entries[command.key] = count + 1
        return tuple(sorted(entries.items())), count + 1

    def key(self, command: Any) -> Hashable:
        return command.key


# -- clients, and the cluster that serves them ----------------------------------------------------


def repeats(name: str, servers: tuple[str, ...], rounds: int, timeout: float) -> Iterator[Any]:
    """Send `rounds` increments, retrying each at one server after another until it succeeds."""
    at = 0
    for number in range(1, rounds + 1):
        command = Add(KEYS[number % len(KEYS)], (name, number), rounds - number)
        while True:
            request = ClientRequest(command, number)
            answer = yield call(servers[at % len(servers)], request, timeout=timeout)
            if isinstance(answer, int):
                break
            at += 1
            yield sleep((0.0, timeout / 4))
        yield sleep((0.0, 1.0))


def targets_of(first: tuple[str, ...], spare: tuple[str, ...], many: bool) -> Targets:
    """Return (voters, learners) steps that swap `spare` servers for voters of `first`, and back.

    If `many` is true, several voters change in one step.
    """
    count = min(len(spare), len(first))
    old, kept = first[:count], first[count:]
    if many:
        return (
            (first, spare),
            (kept + spare, ()),
            (kept + spare, old),
            (first + spare, ()),
            (first, spare),
        )
    targets: list[tuple[tuple[str, ...], tuple[str, ...]]] = []
    voters = first
    for leaves, joins in [*zip(old, spare, strict=False), *zip(spare, old, strict=False)]:
        stay = tuple(each for each in voters if each != leaves)
        targets += [(voters, (joins,)), ((*voters, joins), ()), ((*stay, joins), ())]
        voters = (*stay, joins)
    return tuple(targets)


def hands_over(names: tuple[str, ...]) -> Iterator[Any]:
    """Ask each server in turn to transfer leadership, during the faulty period."""
    for number in range(12):
        yield sleep((0.1, 1.0))
        to = names[(2 * number + 1) % len(names)]
        yield call(names[number % len(names)], TransferLeadership(to), timeout=0.2)


# Options for replication and log compaction.
LOGS: dict[str, dict[str, Any]] = {
    "whole": {"snapshot_entries": None},
    "one entry a message": {"snapshot_entries": 8, "trailing_entries": 2, "max_entries": 1},
    "short": {"snapshot_entries": 3, "trailing_entries": 0},
    "short and careful": {"snapshot_entries": 3, "trailing_entries": 2, "pipeline": False},
    "none": {"snapshot_entries": 1, "trailing_entries": 0},
}
# Options for a request that a server cannot serve.
FORWARDING: dict[str, dict[str, Any]] = {
    "the leader": {},
    "anyone, who passes it on": {"forward": True},
    "anyone, who keeps it": {"patient": True},
}

UNDER_LOAD: dict[str, Any] = {
    "seed": 1,
    "until": FAULT_SECONDS,
    "calm": CALM_SECONDS,
    # All servers recover, because a majority of them need not be a majority of the voters.
    "core": "all",
    "arguments": {
        # (initial servers, servers that join)
        "members": ((1, 1), (1, 2), (2, 1), (3, 0), (3, 1), (3, 2), (3, 2), (4, 1)),
        "clients": (1, 2, 3),
        "timeout": (0.3, 1.0),
        "many": (True, False),
        "log": tuple(LOGS),
        "asked": tuple(FORWARDING),
    },
}


@slow
@bounded(by=swarm(runs=sized(2, 20), menu=faults_and_clocks(), **UNDER_LOAD), unknown_passes=True)
def changes_under_load(
    kind: type[RaftNode] = RaftNode,
    members: tuple[int, int] = (3, 2),
    clients: int = 2,
    timeout: float = 1.0,
    many: bool = True,
    log: str = "short",
    asked: str = "the leader",
    **options: Any,
) -> World:
    """Servers n1, n2, ... with clients that write, change the membership and transfer leadership.

    `members` is (initial voters, servers yet to join). If `many` is true, several voters change at
    once. `log` and `asked` select server options from `LOGS` and `FORWARDING`.
    """
    names = tuple(f"n{number}" for number in range(1, sum(members) + 1))
    first, spare = names[: members[0]], names[members[0] :]
    options |= {"machine": Ledger(), "joint_consensus": many, **LOGS[log], **FORWARDING[asked]}
    servers = [
        kind(name, peers=tuple(each for each in first if each != name), **options) for name in first
    ]
    servers += [kind(name, joins=True, **options) for name in spare]
    asking = [
        *counter_clients((ClientRequest, ReadRequest), names, clients, timeout, FAULT_SECONDS),
        Script("r1", repeats, "r1", names, 6, timeout),
        Script("a1", changes, names, targets_of(first, spare, many)),
        Script("t1", hands_over, names),
    ]
    return World.of(*servers, *asking, faults=Faults(crashes=1, unsynced_loss=True))


def is_counter_client(name: str) -> bool:
    return name.startswith(("c", "r", "late"))


# -- safety, with compacted logs ------------------------------------------------------------------


@monitor(changes_under_load)
class state_machine_safety:
    """Servers with the same commit index have the same state and the same sessions."""

    def __init__(self) -> None:
        self.states: dict[int, tuple[Any, Any]] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        server = world[name] if is_server(name) else None
        if server is None or not server.is_up or not server.commit_index:
            return True
        here = (server.state, dict(server.sessions))
        first = self.states.setdefault(server.commit_index, here)
        return first == here or f"{name} is in another state at {server.commit_index}"


@monitor(changes_under_load)
class counts_are_linearizable(CountsAreLinearizable):
    """The history is linearizable, including reads that bypass the log."""

    def __call__(self, world: World, name: str) -> bool | str:
        return not is_counter_client(name) or super().__call__(world, name)


# -- liveness, once the faults have stopped -------------------------------------------------------


@eventually(changes_under_load)
def every_client_is_done(world: World) -> bool | str:
    return all_clients_finished(world, is_counter_client)


configurations_in_force_intersect_under_load = configurations_in_force_intersect.over(
    changes_under_load, "configurations_in_force_intersect_under_load"
)
