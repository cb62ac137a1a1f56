"""The suite of SWIM, for the shipped code."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

swim = fewer_runs(suites.swim(), 6).marked(
    slow,
    except_in=[
        "transient_faults",
        "any_gossip",
        "5_nodes_crash",
    ],
)
