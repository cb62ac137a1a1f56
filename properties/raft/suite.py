"""The suite of `RaftNode`, and a sample of its simulated runs for `make test`."""

import pytest

from happysim import RaftNode, suites
from happysim.suites.protocols.raft.simulations import simulated_cases
from happysim.suites.protocols.raft.subject import Subject
from properties.support.sizes import sized

suite = suites.raft().marked(pytest.mark.slow)
sample = suites.Suite(
    "raft", simulated_cases(Subject.of("sample", RaftNode), seed=2, scale=sized(0.03, 0.2))
)
