"""The default accessors of the shipped protocols.

Classes are matched by name, so that checking a user's protocol imports none of the shipped ones.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any

_PROTOCOLS = "happysim.protocols."


def raft_committed(node: Any) -> dict[int, Any]:
    """Return the committed entries of a `RaftNode` that are still in its log, by index."""
    log = node.log
    return dict(enumerate(log.entries[: max(0, node.commit_index - log.offset)], log.offset + 1))


def _raft_log(node: Any) -> dict[int, Any]:
    return dict(enumerate(node.log.entries, node.log.offset + 1))


def _multi_paxos_committed(node: Any) -> dict[int, Any]:
    # A later leader may propose a chosen command again, in its own ballot.
    return {
        slot: entry and (entry.command, entry.operation)
        for slot, entry in enumerate(node.log[: node.chosen], 1)
    }


def _store_value(node: Any) -> dict[Any, Any]:
    return {key: entry.state() for key, entry in node.entries.items()}


_DEFAULTS: dict[str, dict[str, str | Callable[[Any], Any]]] = {
    "RaftNode": {
        "term": "current_term",
        "leads": "is_leader",
        "committed": raft_committed,
        "log": _raft_log,
        "compacted": "log.offset",
        "voters": "configuration.voters",
    },
    "LeaderElection": {"term": "current_term", "leads": "is_leader"},
    "PaxosNode": {"decided": "chosen"},
    "MultiPaxosState": {
        "term": "ballot",
        "leads": "is_leader",
        "committed": _multi_paxos_committed,
    },
    "PrimaryBackupState": {"term": "epoch", "leads": "is_primary"},
    "CRDTStore": {"value": _store_value},
    "MultiLeaderNode": {"value": "records"},
}


@lru_cache(maxsize=1024)
def default_accessor(kind: type, role: str) -> str | Callable[[Any], Any] | None:
    """Return how to read `role`, such as "term", from nodes of the class `kind` by default.

    That is an attribute name or a function of the node. It is None unless `kind` derives from a
    class in `happysim.protocols` that has such a default.
    """
    for base in kind.__mro__:
        if base.__module__.startswith(_PROTOCOLS) and role in _DEFAULTS.get(base.__name__, ()):
            return _DEFAULTS[base.__name__][role]
    return None


def is_shipped_grant(result: object) -> bool:
    """Return whether `result` is a `LockGrant` of `happysim.protocols.lock`."""
    bases = type(result).__mro__
    return any(e.__name__ == "LockGrant" and e.__module__.startswith(_PROTOCOLS) for e in bases)
