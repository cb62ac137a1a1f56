"""The suite of leader election, for the shipped code."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

suite = fewer_runs(suites.election(), 8).marked(
    slow,
    except_in=[
        "ring_permanent_crashes",
        "ring_churn",
        "randomized_swarm",
        "bully_3_nodes_failover",
        "ring_5_nodes_failover",
        "randomized_3_nodes_failover",
    ],
)
