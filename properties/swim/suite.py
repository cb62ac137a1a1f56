"""The suite of SWIM, for the shipped code."""

import pytest

from happysim import suites
from properties.support.samples import fewer_runs

swim = fewer_runs(suites.swim(), 6).marked(
    pytest.mark.slow,
    except_in=[
        "transient_faults",
        "any_gossip",
        "5_nodes_crash",
    ],
)
