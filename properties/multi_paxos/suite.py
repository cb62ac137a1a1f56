"""The suite of Multi-Paxos, for the shipped code."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

suite = fewer_runs(suites.multi_paxos(), 8).marked(
    slow,
    except_in=[
        "permanent_crashes",
        "churn",
        "deaf_leader",
        "fault_free",
        "fault_free_patient",
        "1_nodes_guided",
    ],
)
