"""The suite of primary-backup replication, for the shipped code."""

import pytest

from happysim import suites

primary_backup = suites.primary_backup().marked(pytest.mark.slow, except_in=["2_nodes_many_views"])
