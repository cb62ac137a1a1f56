"""Searches all states of etcd's Raft library within small bounds, through `etcd_raft/`.

go build -C etcd_raft
happysim check check_etcd_raft.py
"""

from itertools import combinations
from pathlib import Path

from happysim import External, Faults, World, always, external, must_break, reachable

ADAPTER = Path(__file__).with_name("etcd_raft") / "etcd_raft"


def cluster(
    terms: int = 1,
    proposals: int = 0,
    heartbeats: int = 0,
    crashes: int = 1,
    send_before_persist: bool = False,
) -> World:
    command = [str(ADAPTER), "-keys", f"-terms={terms}", f"-proposals={proposals}"]
    command += [f"-heartbeats={heartbeats}", f"-send-before-persist={send_before_persist}"]
    servers = [external(name, command) for name in ("n1", "n2", "n3")]
    return World.of(*servers, faults=Faults(crashes=crashes))


@always(cluster, proposals=1)
def one_leader_per_term(world: World) -> bool | str:
    views = [server.view for server in world.nodes(External)]
    terms = [view["term"] for view in views if view.get("role") == "Leader"]
    return len(terms) == len(set(terms)) or f"the leaders have the terms {terms}"


@always(cluster, proposals=1)
def log_matching(world: World) -> bool | str:
    """If two logs have the same term at an index, they are equal up to it (Raft, section 5.3)."""
    logs = [server.disk["log"] for server in world.nodes(External) if server.disk]
    for one, other in combinations(logs, 2):
        for index in range(min(len(one), len(other))):
            if (
                one[index]["term"] == other[index]["term"]
                and one[: index + 1] != other[: index + 1]
            ):
                return f"the logs {one} and {other} differ"
    return True


@reachable(cluster, proposals=1)
def a_proposal_commits(world: World) -> bool:
    """Index 1 is the configuration, and 2 is the leader's empty entry."""
    return all(server.disk and server.disk["commit"] == 3 for server in world.nodes(External))


votes_twice = must_break(one_leader_per_term.over(cluster, send_before_persist=True))
