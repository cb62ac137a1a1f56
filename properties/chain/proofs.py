"""Chain replication: its invariants, proved from the initial state by `state_sets()`.

A crash may hit any node and lose its unsynced writes. docs/verification.md has the sizes.
"""

from __future__ import annotations

from happysim import Faults, World, bounded, reachable
from happysim.proofs import state_sets
from happysim.protocols.chain import ChainServer
from properties.chain import safety as chain
from properties.chain.safety import READ, X1, X2, chain_of, client
from properties.support.sizes import slow

CRASH = Faults(crashes=1, unsynced_loss=True)


@slow
@bounded(by=state_sets())
def fixed_chain(kind: type[ChainServer] = ChainServer) -> World:
    """Three servers. Two clients write at the head, and one of them then reads at the tail."""
    clients = [client("c1", ("n1", X1)), client("c2", ("n1", X2), ("n3", READ))]
    return chain_of(3, *clients, kind=kind, faults=CRASH)


@slow
@bounded(by=state_sets(), within=lambda world: world["master"].chain.epoch <= 2)
def one_removal(kind: type[ChainServer] = ChainServer) -> World:
    """Three servers, and writes at n1 and n2. The master may remove servers, even live ones.

    There is no read, because a live tail that was removed answers from the past without a lease.
    """
    clients = [client("c1", ("n1", X1)), client("c2", ("n2", X2))]
    return chain_of(3, *clients, kind=kind, pings=True, faults=CRASH)


safety = chain.safety.over(fixed_chain)
safety_of_one_removal = chain.safety.over(one_removal)


@reachable(fixed_chain)
def a_client_reads_the_write_of_another(world: World) -> bool:
    return any(made.result == 1 for made in world.history.of("c2")[1:])


@reachable(one_removal)
def the_tail_has_the_writes_of_two_heads(world: World) -> bool:
    return not world["n1"].is_up and world["n3"].last == 2
