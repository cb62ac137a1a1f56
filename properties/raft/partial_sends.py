"""The invariants of Raft, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.raft import safety as raft
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow

raft_alone = with_partial_sends(raft.cluster_of_one, __name__, "raft_alone")
raft_at_random = slow(with_partial_sends(raft.random_faults, __name__, "raft_at_random", runs=4))
raft_elections = with_partial_sends(raft.elections_and_a_crash, __name__, "raft_elections")
raft_of_one_is_safe = raft.safety_of_one_server.over(raft_alone)
raft_is_safe = raft.safety_under_random_faults.over(raft_at_random)
raft_is_linearizable = raft.linearizable_under_random_faults.over(raft_at_random)
raft_elects_one_leader = raft.single_leader_per_term_through_a_crash.over(raft_elections)
