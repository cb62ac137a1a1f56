"""The suite of leader election, for the shipped code."""

import pytest

from happysim import suites

suite = suites.election().marked(
    pytest.mark.slow,
    except_in=[
        "ring_churn",
        "randomized_swarm",
        "bully_3_nodes_failover",
        "ring_5_nodes_failover",
        "randomized_3_nodes_failover",
    ],
)
