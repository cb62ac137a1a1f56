"""Checks a store on etcd's Raft library, go.etcd.io/raft, with the general suites.

go build -C etcd_raft
happysim check check_etcd_store.py

Add "-repeat-reads" to `COMMAND` to see a stale read, which v3.7.0 of the library has fixed.
"""

from pathlib import Path

from happysim import External, Read, Write, external, suites

COMMAND = [str(Path(__file__).with_name("etcd_raft") / "etcd_raft"), "-pre-vote"]


def server(name: str) -> External:
    return external(name, COMMAND)


def request(operation: suites.ClientOperation) -> Read | Write:
    if operation.kind == "write":
        return Write(operation.value)
    return Read()


store = suites.linearizable_store(server, request=request)

election = suites.leader_election(
    server,
    leads=lambda node: node.view["role"] == "Leader",
    term=lambda node: node.view["term"],
)
