"""The suite of Flexible Paxos, for the shipped code, with a part of its runs."""

import pytest

from happysim import suites
from properties.support.samples import divide_runs

suite = divide_runs(suites.flexible_paxos(), 4).marked(
    pytest.mark.slow, except_in=["fault_free", "leader_chooses_duel"]
)
