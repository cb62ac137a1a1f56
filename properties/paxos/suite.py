"""The suite of Paxos, for the shipped code."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

suite = fewer_runs(suites.paxos(), 8).marked(
    slow, except_in=["permanent_cuts", "churn", "1_nodes_clients_guided"]
)
