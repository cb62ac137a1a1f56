"""The suite of SWIM, for the shipped code."""

import pytest

from happysim import suites

swim = suites.swim().marked(
    pytest.mark.slow,
    except_in=["any_gossip", "5_nodes_crash", "4_nodes_split_at_start", "4_nodes_leave"],
)
