"""The invariants of chain replication, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.chain import craq
from properties.chain import leader_churn as chain_leader_churn
from properties.chain import safety as chain
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow

chain_restart = with_partial_sends(chain.a_server_restarts, __name__, "chain_restart")
chain_failure = slow(with_partial_sends(chain.a_server_fails, __name__, "chain_failure"))
many_chains = slow(
    with_partial_sends(chain_leader_churn.many_chains, __name__, "many_chains", runs=2)
)
chain_survives_a_restart = chain.when_a_server_restarts.over(chain_restart)
chain_survives_its_middle = chain.when_the_middle_fails.over(chain_failure, victim="n2")
chain_acknowledges_truly = chain_leader_churn.sound_beliefs.over(many_chains)
craq_survives_its_tail = craq.safety.over(chain_failure, victim="n3", reads="any")
