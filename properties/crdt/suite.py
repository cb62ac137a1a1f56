"""The suite of `CRDTStore`."""

from happysim import suites
from properties.support.samples import fewer_runs
from properties.support.sizes import slow

suite = fewer_runs(suites.crdt_store(), 8).marked(
    slow, except_in=["transient_faults", "3_stores_simulated"]
)
