"""The suite of Multi-Paxos, for the shipped code."""

import pytest

from happysim import suites

suite = suites.multi_paxos().marked(
    pytest.mark.slow,
    except_in=["churn", "deaf_leader", "fault_free", "fault_free_patient", "1_nodes_guided"],
)
