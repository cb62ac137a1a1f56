"""Servers report the correct leader and live servers to clients that poll them."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from itertools import combinations
from typing import Any

from happysim import (
    AskStatus,
    Crash,
    CRDTStore,
    LeaderElection,
    MembershipProtocol,
    MultiLeaderNode,
    MultiPaxosNode,
    Node,
    PaxosNode,
    RaftNode,
    RandomizedStrategy,
    RingStrategy,
    RollCall,
    Script,
    ServerStatus,
    World,
    always,
    at,
    bounded,
    call,
    eventually,
    reachable,
    simulated,
    sleep,
    swarm,
)
from happysim.protocols.status import TellsStatus
from happysim.sim.swarm import usual_faults
from properties.phi_accrual.simulation import Watcher
from properties.support.blackout import Blackout

# Faults are injected during this many seconds at the start of a run.
FAULT_SECONDS = 4.0
ROLL = RollCall(seconds=0.5, rounds=3)


class TellingWatcher(Watcher, TellsStatus):
    """Reports the peers that its phi accrual detectors do not suspect as alive."""

    def status(self) -> ServerStatus:
        return ServerStatus(None, tuple(sorted({self.name, *self.detectors} - self.suspected)))


SERVERS: dict[str, Callable[[str], Node]] = {
    "raft": partial(RaftNode, roll_call=ROLL),
    "multi-paxos": partial(MultiPaxosNode, roll_call=ROLL),
    "paxos": partial(PaxosNode, roll_call=ROLL),
    "crdt": partial(CRDTStore, roll_call=ROLL),
    "multi-leader": partial(MultiLeaderNode, roll_call=ROLL),
    "bully": partial(LeaderElection, roll_call=ROLL),
    "ring": partial(LeaderElection, strategy=RingStrategy(), roll_call=ROLL),
    "votes": partial(LeaderElection, strategy=RandomizedStrategy(), roll_call=ROLL),
    "swim": partial(MembershipProtocol, period_seconds=0.3, probe_seconds=0.1),
    "phi": TellingWatcher,
}


def random_faults(*protocols: str, core: str = "quorum") -> Any:
    return swarm(
        seed=1,
        runs=3,
        until=FAULT_SECONDS,
        calm=120.0,
        menu=(*usual_faults(), ("blackouts", Blackout())),
        core=core,
        arguments={"size": (2, 3, 4, 5), "protocol": protocols},
    )


def polls(server: str) -> Iterator[Any]:
    """Poll the status of `server`, starting after the faults have stopped."""
    yield sleep(FAULT_SECONDS)
    while True:
        yield call(server, AskStatus(), timeout=2.0)
        yield sleep(0.5)


def polled(make: Callable[[str], Node], size: int) -> World:
    """Return a world of `size` servers from `make(name)`, each with a client polling its status."""
    names = [f"n{number}" for number in range(1, size + 1)]
    return World.of(*map(make, names), *(Script(f"at_{name}", polls, name) for name in names))


@bounded(
    by=random_faults("raft", "multi-paxos", "paxos", "crdt", "multi-leader"), unknown_passes=True
)
def roll_calls(protocol: str = "raft", size: int = 3) -> World:
    return polled(SERVERS[protocol], size)


# All nodes recover, because a partial partition can keep two leaders alive indefinitely.
@bounded(by=random_faults("bully", "ring", "votes", core="all"), unknown_passes=True)
def elections(protocol: str = "bully", size: int = 3) -> World:
    return polled(SERVERS[protocol], size)


@bounded(by=random_faults("swim"), unknown_passes=True)
def a_group(protocol: str = "swim", size: int = 3) -> World:
    return polled(SERVERS[protocol], size)


@bounded(by=random_faults("phi"), unknown_passes=True)
def detectors(protocol: str = "phi", size: int = 3) -> World:
    return polled(SERVERS[protocol], size)


def last_statuses(world: World) -> dict[str, ServerStatus]:
    """Return the latest status reported by each server that has responded."""
    told = {}
    for server in world.nodes(Node):
        answers = [each.result for each in world.history.of(f"at_{server.name}") if each.done]
        if answers:
            told[server.name] = answers[-1]
    return told


@eventually(roll_calls)
def a_majority_reports_correct_status(world: World) -> bool | str:
    """A majority report each other as alive, no crashed server, and the same live leader."""
    told, servers = last_statuses(world), world.nodes(Node)
    up = {each.name for each in servers if each.is_up}
    is_led = any(world.nodes(kind) for kind in (RaftNode, MultiPaxosNode, LeaderElection))
    for some in combinations(told, len(servers) // 2 + 1):
        leader, *rivals = {told[name].leader for name in some}
        is_known = all(set(some) <= set(told[name].alive or ()) <= up for name in some)
        if is_known and not rivals and (leader in up) == is_led:
            return True
    return f"up are {sorted(up)}, and clients are told {told}"


members_report_correct_status = a_majority_reports_correct_status.over(elections)
a_group_reports_correct_status = a_majority_reports_correct_status.over(a_group)
detectors_report_correct_status = a_majority_reports_correct_status.over(detectors)

ONE_CRASH = simulated(seed=1, runs=1, until=FAULT_SECONDS + 1, faults=[at(1.0, Crash("n3"))])


@bounded(by=ONE_CRASH, unknown_passes=True)
def one_is_down(roll: type[RollCall] = RollCall) -> World:
    """Of three stores, n3 has been down for 3 s when the clients begin to ask which are alive.

    `roll` is the class of the stores' failure detector.
    """
    return polled(partial(CRDTStore, roll_call=roll(seconds=0.5)), 3)


@always(one_is_down)
def a_crashed_server_is_not_reported_alive(world: World) -> bool | str:
    told = last_statuses(world)
    return all(each.alive == ("n1", "n2") for each in told.values()) or f"clients are told {told}"


@reachable(one_is_down)
def both_others_are_asked(world: World) -> bool:
    return len(last_statuses(world)) == 2
