"""The shipped protocols that a generated file may subclass, as pieces of source code."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True)
class Protocol:
    # The arguments of a node after its name. NAME is that name, and NAMES are those of all.
    arguments: str
    # A number and a bool that the node `n` changes as it works. Drawn conditions read them.
    value: str
    flag: str
    # The standard properties that apply, with their arguments.
    claims: dict[str, str] = field(default_factory=dict)
    script: tuple[str, ...] = ()
    other_nodes: tuple[str, ...] = ()


_ASKS = (
    "servers = ClusterClient(NAMES)",
    'yield from servers.ask(Put("x", 1))',
    'yield from servers.ask(Get("x"))',
)
_ANSWERS = "sum(call.done for call in world.history.of('user'))"

PROTOCOLS = {
    "RaftNode": Protocol(
        arguments="machine=KeyValue()",
        value="n.current_term",
        flag="n.is_leader",
        claims={"single_leader_per_term": "", "logs_agree": "", "committed_on_quorum": ""},
        script=_ASKS,
    ),
    "PaxosNode": Protocol(
        arguments="NAME",
        value="n.promised.round",
        flag="n.chosen is not None",
        claims={"agreement": ""},
    ),
    "MultiPaxosNode": Protocol(
        arguments="machine=KeyValue()",
        value="n.ballot.round",
        flag="n.is_leader",
        claims={"logs_agree": ""},
        script=_ASKS,
    ),
    "LeaderElection": Protocol(
        arguments="BullyStrategy()",
        value="int(n.current_leader is not None)",
        flag="n.current_leader == n.name",
        claims={"mutual_exclusion": "holds=lambda n: n.current_leader == n.name"},
    ),
    "CRDTStore": Protocol(
        arguments="",
        value='n.value("counter", "x")',
        flag="bool(n.lacking)",
        claims={"converges": 'value=lambda n: n.value("counter", "x")'},
        script=('yield call("a", Increment("x"))', 'yield call("b", Increment("x"))'),
    ),
    "PrimaryBackupServer": Protocol(
        arguments='first_view("a", "b"), machine=KeyValue()',
        value=_ANSWERS,
        flag="n.status().leader == n.name",
        script=_ASKS,
        other_nodes=('ViewService("views", NAMES)',),
    ),
    "ChainServer": Protocol(
        arguments="first_chain(*NAMES), machine=KeyValue()",
        value=_ANSWERS,
        flag="n.status().leader == n.name",
        script=_ASKS,
        other_nodes=('ChainMaster("master", NAMES)',),
    ),
    "MembershipProtocol": Protocol(
        arguments="",
        value="len(n.dead_members)",
        flag="len(n.alive_members) < 2",
    ),
}
