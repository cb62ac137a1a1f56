"""The suite of Paxos, for the shipped code."""

import pytest

from happysim import suites

suite = suites.paxos().marked(pytest.mark.slow, except_in=["churn", "1_nodes_clients_guided"])
