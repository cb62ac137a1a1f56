"""Each shipped protocol on `tcp()`, from its initial state, with resets and crashes.

The scenarios and their invariants are those of the protocols' suites. `transient_faults` checks
that a cluster recovers.
"""

from happysim import LockServer, suites
from properties.clients import retries
from properties.phi_accrual import simulation as watchers
from properties.support.connections import simulated_on_tcp, suite_on_tcp
from properties.support.sizes import slow

RECOVERY = "transient_faults"

raft = suite_on_tcp(suites.raft(), "replication", RECOVERY).marked(slow)
paxos = suite_on_tcp(suites.paxos(), "3_nodes_clients_guided", RECOVERY).marked(slow)
multi_paxos = suite_on_tcp(suites.multi_paxos(), "3_nodes_retries_guided", RECOVERY).marked(slow)
flexible_paxos = suite_on_tcp(suites.flexible_paxos(), "grid_guided", RECOVERY).marked(slow)
chain = suite_on_tcp(suites.chain(), "3_nodes_fail_stop", RECOVERY).marked(
    slow, except_in="3_nodes_fail_stop"
)
primary_backup = suite_on_tcp(
    suites.primary_backup(), "3_nodes_failover_semi_sync", RECOVERY
).marked(slow)
lock = suite_on_tcp(suites.lock(), "guided", RECOVERY).marked(slow)
lock_server = suite_on_tcp(suites.lock(LockServer), "guided", RECOVERY)
election = suite_on_tcp(
    suites.election(),
    *(
        f"{strategy}_{scenario}"
        for strategy in ("bully", "ring", "randomized")
        for scenario in ("3_nodes_guided", RECOVERY)
    ),
).marked(slow)
swim = suite_on_tcp(suites.swim(), "3_nodes_join_and_leave", RECOVERY).marked(slow)
crdt_store = suite_on_tcp(suites.crdt_store(), "3_stores_sets", RECOVERY).marked(slow)
multi_leader = suite_on_tcp(suites.multi_leader(), "3_nodes_siblings", RECOVERY).marked(slow)

# These are simulated, because a detector reads its clock, and the clients make many calls.
detectors = simulated_on_tcp(
    "phi_accrual",
    watchers.last_heard_never_goes_back,
    watchers.a_majority_suspects_only_crashed_nodes,
).marked(slow)
client_script = simulated_on_tcp(
    "clients", retries.each_command_takes_effect_once, retries.every_command_is_answered
).marked(slow)
client_node = simulated_on_tcp(
    "clients", retries.once_for_a_node, retries.answered_to_a_node
).marked(slow)
