"""Raft under load, in virtual time: safety at every step, and liveness.

Clients send requests, are rejected, time out and try other servers, while servers crash and
messages are lost, duplicated and delayed. The properties are those of `properties/raft/safety.py`,
written as monitors of one run. A monitor examines only the changes, so it is cheap on long logs. It
also keeps history, so it detects two leaders of one term even if the first has crashed.

Once the faults have stopped, a majority of servers must serve every client.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from happysim import Faults, Script, World, bounded, call, eventually, monitor, sleep, swarm
from happysim.protocols.raft import (
    ClientRequest,
    Entry,
    Journal,
    NotLeader,
    Overwritten,
    RaftNode,
    Role,
)
from happysim.protocols.raft.state import BASIC_OPTIONS
from happysim.suites.names import server_names
from properties.raft.safety import election_timer_is_set, heartbeat_timer_is_set
from properties.support.sizes import sized, slow

# Faults are injected during this many seconds at the start of a run.
FAULT_SECONDS = 10.0

# -- clients, and the cluster that serves them ----------------------------------------------------


def send_commands(
    name: str, servers: tuple[str, ...], timeout: float, every: float
) -> Iterator[Any]:
    """Send commands forever, following redirects and doubling the timeout after a failure.

    Each call has a distinct command. The outcome of a call that timed out is indeterminate, and the
    next call is a new command, not a retry.
    """
    at, tries, number = int(name[1:]), 1, 0
    while True:
        number += 1
        server = servers[at % len(servers)]
        answer = yield call(server, ClientRequest((name, number)), timeout=timeout * min(tries, 2))
        if isinstance(answer, NotLeader):
            at = servers.index(answer.leader) if answer.leader in servers else at + 1
            yield sleep((0.01, 0.1))
        elif isinstance(answer, int):
            tries = 1
            yield sleep((0.0, 2 * every))
        else:
            at, tries = at + 1, tries + 1


def poll_servers(servers: tuple[str, ...]) -> Iterator[Any]:
    """Once the faults have stopped, send a request to each of `servers` in turn, forever."""
    yield sleep(FAULT_SECONDS)
    number = 0
    while True:
        for server in servers:
            number += 1
            yield call(server, ClientRequest(("census", number, server)), timeout=1.0)
        yield sleep(0.5)


@slow
@bounded(
    by=swarm(
        seed=1,
        runs=sized(6, 60),
        until=FAULT_SECONDS,
        calm=30.0,
        arguments={
            "size": (1, 3, 3, 3, 3, 5, 5),
            "clients": (1, 2, 4),
            "timeout": (0.3, 1.0, 3.0),
            "every": (0.3, 0.5, 1.0),
            "no_op": (True, False, False),
            "plain": (True, True, False),
        },
    ),
    unknown_passes=True,
)
def cluster_under_load(
    kind: type[RaftNode] = RaftNode,
    size: int = 3,
    clients: int = 2,
    timeout: float = 1.0,
    every: float = 0.5,
    no_op: bool = True,
    plain: bool = True,
) -> World:
    """Servers n1, n2, ... with heartbeats, and clients c1, c2, ... that start at different ones.

    A client pauses for `every` seconds on average, and waits `timeout` seconds for a response.

    `plain` servers follow the paper; the others have pre-vote and the other extensions. No log
    grows long enough to be compacted. The state machine is a `Journal`, whose result is the
    command's position.
    """
    names = server_names(size)
    options = BASIC_OPTIONS if plain else {}
    servers = [kind(name, machine=Journal(), no_op=no_op, **options) for name in names]
    asking = [
        Script(f"c{number}", send_commands, f"c{number}", names, timeout, every)
        for number in range(1, clients + 1)
    ]
    faults = Faults(crashes=1, unsynced_loss=True)
    return World.of(*servers, *asking, Script("census", poll_servers, names), faults=faults)


def is_server(name: str) -> bool:
    return name.startswith("n")


def is_client(name: str) -> bool:
    return name.startswith("c") and name != "census"


# -- the history that monitors keep ---------------------------------------------------------------


class LogTracker:
    """Tracks the changes in one server's log between steps."""

    def __init__(self) -> None:
        self.seen: list[Entry] = []
        self.is_cut = False  # whether the last change removed entries

    def changed_indices(self, log: Any) -> range:
        """Return the indices, from 1, of the first changed entry of `log` and all after it."""
        seen, end = self.seen, len(log)
        same = min(len(seen), end)
        while same and seen[same - 1] != log[same - 1]:
            same -= 1
        self.is_cut = same < len(seen)
        if self.is_cut or same < end:
            seen[same:] = log[same:]
        return range(same + 1, end + 1)


class CommitTracker:
    """The committed entries in order, each with the term in which its commit was first seen."""

    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self.terms: list[int] = []
        self.known: dict[str, int] = {}

    def new_commits(self, server: Any) -> Iterator[tuple[int, Entry, bool]]:
        """Yield (index, entry, whether no server committed it before) for `server`'s new commits.

        A server that restarts commits its entries again.
        """
        begin, end = min(self.known.get(server.name, 0), server.commit_index), server.commit_index
        self.known[server.name] = end
        for index in range(begin + 1, end + 1):
            entry = server.log.entry(index)
            first = index > len(self.entries)
            if first:
                self.entries.append(entry)
                self.terms.append(server.current_term)
            yield index, entry, first


# -- the safety properties of figure 3 ------------------------------------------------------------


@monitor(cluster_under_load)
class single_leader_per_term:
    """At most one leader can be elected in a given term."""

    def __init__(self) -> None:
        self.leaders: dict[int, str] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if not is_server(name) or world[name].role is not Role.LEADER:
            return True
        term = world[name].current_term
        first = self.leaders.setdefault(term, name)
        return first == name or f"{first} and {name} both led term {term}"


@monitor(cluster_under_load)
class log_matching:
    """Logs that agree on the term at an index are the same up to that index."""

    def __init__(self) -> None:
        self.growth: dict[str, LogTracker] = {}
        # By (index, term): the entry, and the term of the previous one.
        self.known: dict[tuple[int, int], tuple[Entry, int]] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if not is_server(name):
            return True
        log = world[name].log.entries
        for index in self.growth.setdefault(name, LogTracker()).changed_indices(log):
            entry = log[index - 1]
            before = log[index - 2].term if index > 1 else 0
            known = self.known.setdefault((index, entry.term), (entry, before))
            if known != (entry, before):
                return f"{name} has another entry of term {entry.term} at {index}, or before it"
        return True


@monitor(cluster_under_load)
class state_machine_safety:
    """No two servers ever apply different commands at one index."""

    def __init__(self) -> None:
        self.chosen = CommitTracker()

    def __call__(self, world: World, name: str) -> bool | str:
        for index, entry, _ in self.chosen.new_commits(world[name]) if is_server(name) else ():
            if self.chosen.entries[index - 1] != entry:
                return f"{name} applied {entry} at {index}, not {self.chosen.entries[index - 1]}"
        return True


@monitor(cluster_under_load)
class leader_completeness:
    """An entry committed in one term is in the log of every leader of a later term."""

    def __init__(self) -> None:
        self.chosen = CommitTracker()
        self.led: dict[str, int] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if not is_server(name):
            return True
        server = world[name]
        term = server.current_term
        fresh = [index for index, _, first in self.chosen.new_commits(server) if first]
        if server.role is Role.LEADER and self.led.get(name) != term:
            self.led[name] = term
            terms = self.chosen.terms
            said = self.lacks(server, [i for i, known in enumerate(terms, 1) if known < term])
            if said:
                return said
        for leader in world.nodes(RaftNode) if fresh else ():
            if leader.role is Role.LEADER and leader.current_term > term:
                said = self.lacks(leader, fresh)
                if said:
                    return said
        return True

    def lacks(self, leader: Any, indices: list[int]) -> str:
        log = leader.log.entries
        for index in indices:
            if index > len(log) or log[index - 1] != self.chosen.entries[index - 1]:
                return (
                    f"{leader.name} leads term {leader.current_term} without what was committed at "
                    f"{index} in term {self.chosen.terms[index - 1]}"
                )
        return ""


@monitor(cluster_under_load)
class committed_entries_are_on_a_majority:
    """Section 5.3: a committed entry is always on the disks of a majority."""

    def __init__(self) -> None:
        self.chosen = CommitTracker()
        self.growth: dict[str, LogTracker] = {}

    def __call__(self, world: World, name: str) -> bool | str:
        if not is_server(name):
            return True
        growth = self.growth.setdefault(name, LogTracker())
        growth.changed_indices(world[name].log.entries)
        fresh = [index for index, _, first in self.chosen.new_commits(world[name]) if first]
        if growth.is_cut:
            fresh = list(range(1, len(self.chosen.entries) + 1))
        logs = [server.log.entries for server in world.nodes(RaftNode)] if fresh else []
        for index in fresh:
            entry = self.chosen.entries[index - 1]
            holders = sum(len(log) >= index and log[index - 1] == entry for log in logs)
            if 2 * holders <= len(logs):
                return f"{holders} of {len(logs)} servers hold what was committed at {index}"
        return True


# -- guarantees to clients ------------------------------------------------------------------------


@monitor(cluster_under_load)
class answers_come_from_the_log:
    """Section 8: the history is linearizable, in the order of the log.

    A command's result is its position among the committed commands. It is committed exactly once,
    before the response, and after every command that completed before its request. A command that
    commits after a later one of the same client is not applied (dissertation, section 6.3).
    """

    def __init__(self) -> None:
        self.chosen = CommitTracker()
        # The number of each client's last applied command.
        self.applied: dict[str, int] = {}
        # By command: its position, and the highest position returned before it was requested.
        self.places: dict[Any, int] = {}
        self.floors: dict[Any, int] = {}
        self.newest = 0

    def __call__(self, world: World, name: str) -> bool | str:
        if is_server(name):
            return self.record_commits(world[name])
        calls = world.history.of(name) if is_client(name) else ()
        if not calls:
            return True
        last = calls[-1]
        floor = self.floors.setdefault(last.operation.command, self.newest)
        return (
            self.check_response(last.operation.command, floor, last.result) if last.done else True
        )

    def record_commits(self, server: Any) -> bool | str:
        for _, entry, first in self.chosen.new_commits(server):
            if first and entry.operation is not None:
                if entry.command in self.places:
                    return f"{entry.command} is committed twice"
                client, number = entry.command[:2]
                if number < self.applied.get(client, 0):
                    continue
                self.applied[client] = number
                self.places[entry.command] = len(self.places) + 1
        return True

    def check_response(self, command: Any, floor: int, answer: Any) -> bool | str:
        if isinstance(answer, NotLeader | Overwritten):
            return True
        place = self.places.get(command)
        if place is None or answer != place:
            return f"the answer to {command} is {answer}; its place is {place}"
        self.newest = max(self.newest, place)
        return place > floor or f"{command} is at {place}, but {floor} was answered before it"


election_timer_is_set_simulated = election_timer_is_set.over(
    cluster_under_load, "election_timer_is_set_simulated"
)
heartbeat_timer_is_set_simulated = heartbeat_timer_is_set.over(
    cluster_under_load, "heartbeat_timer_is_set_simulated"
)

# -- liveness, once the faults have stopped -------------------------------------------------------


@eventually(cluster_under_load)
def every_client_is_served(world: World) -> bool | str:
    """Each client gets a response to a command that it sent after the faults stopped.

    This is not required of several servers without `check_quorum`. In the paper's Raft, a one-way
    partition can leave a leader that sends but cannot receive, and is never deposed (dissertation,
    6.2).
    """
    servers = world.nodes(RaftNode)
    if len(servers) > 1 and not servers[0].check_quorum:
        return True
    waiting = []
    for name, calls in world.history.lanes:
        # Timed-out calls are listed under names with "~". "census" starts when faults stop.
        if is_client(name) and "~" not in name:
            served = (each for each in reversed(calls) if isinstance(each.result, int))
            last = next(served, None)
            if last is None or "census" not in dict(last.after):
                waiting.append(name)
    return not waiting or f"{' '.join(waiting)} still waits"


@eventually(cluster_under_load)
def a_majority_responds_to_requests(world: World) -> bool | str:
    """Section 8: a server that is not the leader rejects a request instead of ignoring it."""
    answered = {call.operation.command[2] for call in world.history.of("census") if call.done}
    servers = [server.name for server in world.nodes(RaftNode)]
    silent = [name for name in servers if name not in answered]
    return 2 * len(answered) > len(servers) or f"no answer from {' '.join(silent)}"
