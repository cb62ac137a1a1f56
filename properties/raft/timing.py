"""Raft's lease reads under a `Timing`: from the initial state, with the default strategy.

The leases assume a bound on clock drift, and none on latency. `RaftNode` reads its clock, so these
checks are samples.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import cycle
from typing import Any

from happysim import CasRegister, Faults, Read, Script, Timing, World, Write, bounded, call
from happysim.protocols.raft import ClientRequest, RaftNode, ReadRequest
from properties.raft.safety import linearizable
from properties.support.sizes import slow
from properties.support.timed import NAMES

pytestmark = slow


def writes_and_reads(rounds: int) -> Iterator[Any]:
    """Write a new value at one server after another until one confirms it, and read at each."""
    servers = cycle(NAMES)
    for value in range(1, rounds + 1):
        request = ClientRequest(Write(value), value)
        while (yield call(next(servers), request, timeout=0.1)) is not None:
            pass
        for server in NAMES:
            yield call(server, ReadRequest(Read()), timeout=0.1)


@bounded(max_worlds=20_000, unknown_passes=True)
def leases(
    kind: type[RaftNode] = RaftNode,
    lease_reads: bool = True,
    faults: Faults | None = None,
) -> World:
    """Three servers whose clocks drift as much as they assume, and a client."""
    servers = [kind(name, machine=CasRegister(), lease_reads=lease_reads) for name in NAMES]
    client = Script("c1", writes_and_reads, 10)
    return World.of(*servers, client, faults=faults, timing=Timing(drift=0.01))


lease_reads_are_linearizable = linearizable.over(leases)
