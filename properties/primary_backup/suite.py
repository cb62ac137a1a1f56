"""The suite of primary-backup replication, for the shipped code."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

primary_backup = fewer_runs(suites.primary_backup(), 8).marked(
    slow, except_in=["permanent_crashes", "2_nodes_many_views"]
)
