"""The suite of Flexible Paxos, for the shipped code."""

import pytest

from happysim import suites

suite = suites.flexible_paxos().marked(
    pytest.mark.slow, except_in=["fault_free", "leader_chooses_duel"]
)
