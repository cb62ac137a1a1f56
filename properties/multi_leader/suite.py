"""The suite of `MultiLeaderNode`."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

suite = fewer_runs(suites.multi_leader(), 8).marked(
    slow, except_in=["transient_faults", "3_nodes_simulated", "3_nodes_repair"]
)
