"""The suite of chain replication and CRAQ, for the shipped code."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

chain = fewer_runs(suites.chain(), 8).marked(
    slow,
    except_in=[
        "transient_faults",
        "2_nodes",
        "random_faults",
        "2_nodes_removal",
        "2_nodes_many_epochs",
    ],
)
