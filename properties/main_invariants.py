"""The three invariants that `make check` reports, each under a crash and a partition."""

from happysim import Faults, suites

FAULTS = Faults(crashes=1, partitions=1)

raft = suites.raft(nodes=3, faults=FAULTS).single_leader_per_term
lock = suites.lock(servers=3, clients=2, faults=FAULTS).fencing_monotonic
crdt = suites.crdt_store(stores=3, faults=FAULTS).converges
