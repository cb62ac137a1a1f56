"""The suite of `RaftNode`, and a sample of its simulated runs for `make test`."""

from happysim import RaftNode, suites
from happysim.suites.protocols.environment import Environment
from happysim.suites.protocols.raft.simulations import simulated_cases
from happysim.suites.protocols.raft.subject import RaftUnderTest
from properties.support.samples import fewer_runs
from properties.support.sizes import sized, slow

suite = fewer_runs(suites.raft(), 8).marked(slow, except_in="permanent_cuts")
_shipped = RaftUnderTest(Environment("raft", None, None), RaftNode, {})
sample = suites.Suite("raft", simulated_cases(_shipped, seed=2, scale=sized(0.015, 0.05)))
