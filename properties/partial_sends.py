"""The invariants of each protocol, with a crash that may leave a broadcast partial.

Each scenario is one of another file, in which a node may crash at every sync already, with
`partial_sends=1` added. It keeps its policy and its bounds, but for fewer runs in the small sample.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import wraps
from typing import Any

from happysim import World
from happysim.spec.scenario import Scenario
from happysim.worlds.renumber import renumber, with_faults
from properties import (
    chain,
    chain_in_turmoil,
    craq,
    crdt,
    election,
    flexible_paxos,
    lock,
    multi_leader,
    multi_paxos,
    paxos,
    phi_accrual_in_time,
    primary_backup,
    raft,
    replicated_lock,
    swim,
)
from properties.sizes import sized


def with_partial_sends(
    scenario: Callable[..., World], name: str, runs: int | None = None
) -> Callable[..., World]:
    """Return `scenario` with the added budget. Traces find it as `name` in this module.

    `runs` is the number of random runs in the small sample.
    """

    @wraps(scenario, assigned=["__doc__"])
    def partial(**arguments: Any) -> World:
        world = scenario(**arguments)
        faults = replace(world.tables.faults, partial_sends=1)
        return renumber(world, with_faults(world.tables, faults), loose=True)

    partial.__name__ = partial.__qualname__ = name
    if runs is not None:
        bounds = Scenario(scenario).bounds
        smaller = replace(bounds, by=replace(bounds.by, runs=runs))
        partial.happysim_bounds = sized(smaller, bounds)
    return partial


raft_alone = with_partial_sends(raft.cluster_of_one, "raft_alone")
raft_at_random = with_partial_sends(raft.rough_seas, "raft_at_random", runs=10)
raft_elections = with_partial_sends(raft.elections_and_a_crash, "raft_elections")
raft_of_one_is_safe = raft.every_theorem_of_one_server.over(raft_alone)
raft_is_safe = raft.every_theorem_in_rough_seas.over(raft_at_random)
raft_is_linearizable = raft.clients_see_one_machine_in_rough_seas.over(raft_at_random)
raft_elects_one_leader = raft.election_safety_through_a_crash.over(raft_elections)

paxos_proposer = with_partial_sends(paxos.proposer_crashes, "paxos_proposer")
paxos_is_safe = paxos.every_theorem_through_a_crash_of_the_proposer.over(paxos_proposer)
paxos_learns = paxos.everyone_learns_after_a_crash.over(paxos_proposer)

multi_paxos_rivals = with_partial_sends(multi_paxos.rivals_and_a_crash, "multi_paxos_rivals")
multi_paxos_is_safe = multi_paxos.every_theorem_through_a_crash.over(multi_paxos_rivals)

flexible_at_random = with_partial_sends(flexible_paxos.rough_seas, "flexible_at_random")
flexible_paxos_is_safe = flexible_paxos.every_theorem_in_rough_seas.over(flexible_at_random)

bully = with_partial_sends(election.elections_and_a_crash, "bully")
ring = with_partial_sends(election.ring_and_a_crash, "ring")
votes = with_partial_sends(election.votes_and_a_crash, "votes")
bully_is_safe = election.every_rule.over(bully)
ring_is_safe = election.every_rule_of_the_ring_through_a_crash.over(ring)
votes_are_safe = election.every_rule_of_votes_through_a_crash.over(votes)

lock_server = with_partial_sends(lock.anyone_crashes_once, "lock_server")
a_token_has_one_holder = lock.no_two_clients_hold_under_one_token.over(lock_server)
tokens_only_grow = lock.tokens_only_grow.over(lock_server)

lock_at_random = with_partial_sends(replicated_lock.rough_seas, "lock_at_random", runs=5)
a_replicated_lock_has_one_holder = replicated_lock.one_holder_in_rough_seas.over(lock_at_random)

failover = with_partial_sends(primary_backup.failover_and_a_crash, "failover")
primary_backup_is_safe = primary_backup.through_a_crash.over(failover)

chain_restart = with_partial_sends(chain.a_server_restarts, "chain_restart")
chain_failure = with_partial_sends(chain.a_server_fails, "chain_failure")
many_chains = with_partial_sends(chain_in_turmoil.many_chains, "many_chains")
chain_survives_a_restart = chain.when_a_server_restarts.over(chain_restart)
chain_survives_its_middle = chain.when_the_middle_fails.over(chain_failure, victim="n2")
chain_acknowledges_truly = chain_in_turmoil.what_servers_believe_is_true.over(many_chains)

craq_failure = with_partial_sends(craq.a_server_fails, "craq_failure")
craq_survives_its_tail = craq.when_the_tail_fails.over(craq_failure, victim="n3")

leader_restart = with_partial_sends(multi_leader.a_leader_restarts, "leader_restart")
leaders_agree = multi_leader.leaders_agree_though_one_restarts.over(leader_restart)

store_restart = with_partial_sends(crdt.a_store_restarts, "store_restart")
stores_agree = crdt.stores_agree_though_one_restarts.over(store_restart)

swim_prober = with_partial_sends(swim.one_prober_and_a_crash, "swim_prober")
swim_is_safe = swim.every_rule_through_a_crash.over(swim_prober)

watchers = with_partial_sends(phi_accrual_in_time.in_rough_weather, "watchers")
watchers_suspect_who_is_down = phi_accrual_in_time.a_majority_suspects_who_is_down_alone.over(
    watchers
)
