"""Chain replication through many epochs: acknowledgements and leases stay valid."""

from __future__ import annotations

from happysim import (
    ChainMaster,
    ChainServer,
    World,
    always,
    bounded,
    eventually,
    monitor,
    reachable,
)
from happysim.protocols.chain import Query, Reads, first_chain
from happysim.suites import leader_churn
from happysim.suites.names import server_names
from happysim.suites.protocols.chain import invariants, monitors
from properties.support.sizes import slow


@slow
@bounded(by=leader_churn.churn(runs=4), unknown_passes=True)
def many_chains(
    kind: type[ChainServer] = ChainServer,
    master: type[ChainMaster] = ChainMaster,
    reads: str = "tail",
) -> World:
    names = server_names(3)
    settings = {"machine": leader_churn.Text(), "resend_seconds": 0.1, "has_leases": True}
    servers = [kind(name, first_chain(*names), Reads(reads), **settings) for name in names]
    keeper = master("master", names, check_seconds=0.4)
    return leader_churn.with_clients(names, *servers, keeper, read=Query(leader_churn.READ))


sound_beliefs = monitor(many_chains)(monitors.SoundBeliefs)
linearizable = monitor(many_chains)(leader_churn.TextIsLinearizable)
converges = eventually(many_chains)(monitors.text_converges)
retransmission = always(many_chains)(invariants.retransmission)


@reachable(many_chains)
def a_server_joins_a_late_chain(world: World) -> bool:
    return any(each.joined >= 6 for each in world.nodes(ChainServer))


sound_beliefs_in_craq = slow(sound_beliefs.over(many_chains, reads="any"))
linearizable_in_craq = slow(linearizable.over(many_chains, reads="any"))
converges_in_craq = slow(converges.over(many_chains, reads="any"))
retransmission_in_craq = slow(retransmission.over(many_chains, reads="any"))
