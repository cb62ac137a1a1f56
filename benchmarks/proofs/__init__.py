"""The model of Raft that `raft_safety.py` proves, and two bugs that a proof must not miss."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from benchmarks.harness.tlc_raft import Size
from happysim import Faults, Property, World, Write, duplicating, together
from happysim.protocols.raft import RaftNode
from happysim.suites.protocols.raft import max_term
from properties.raft import safety
from properties.raft.bugs.safety import ConfirmsItsWholeLog, ForgetsItsVote
from properties.support.log_clients import client

INVARIANTS = (
    safety.single_leader_per_term,
    safety.log_matching,
    safety.leader_completeness,
    safety.state_machine_safety,
    safety.committed_entries_are_on_a_majority,
)


class Bug(NamedTuple):
    """A planted bug: our class, the same change to TLC's model, and a size that has a violation."""

    kind: type[RaftNode]
    replacement: str
    size: Size


BUGS = (
    Bug(ForgetsItsVote, "Following <- FollowingWithoutVote", Size(3, 1, 0, 0)),
    Bug(ConfirmsItsWholeLog, "Matched <- WholeLog", Size(3, 2, 2, 0)),
)


def raft(
    servers: int, terms: int, writes: int = 0, crashes: int = 0, kind: type[RaftNode] = RaftNode
) -> tuple[Property, Callable[[World], bool]]:
    """Return the safety of a Raft cluster as one property, and the state constraint for it.

    Each of the first `writes` servers has a client that sends it one command.
    """

    def cold_start() -> World:
        clients = [client(f"c{n}", (f"n{n}", Write(n))) for n in range(1, writes + 1)]
        return safety.cluster(
            servers,
            *clients,
            kind=kind,
            heartbeats=True,
            faults=Faults(crashes=crashes),
            network=duplicating(),
        )

    return together(cold_start, *INVARIANTS, name="safety"), max_term(terms)
