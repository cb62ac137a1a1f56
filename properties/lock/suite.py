"""The suites of the lock on Raft, of the lock on Multi-Paxos, and of the single server."""

from happysim import LockServer, MultiPaxosNode, suites
from properties.support.samples import divide_runs, fewer_runs
from properties.support.sizes import slow

on_raft = fewer_runs(suites.lock(), 8).marked(slow, except_in="permanent_crashes")
# The lock is the same as on Raft, and Multi-Paxos has a suite of its own.
on_multi_paxos = divide_runs(suites.lock(MultiPaxosNode, servers=3), 4).marked(slow)
single_server = suites.lock(LockServer).marked(slow)
