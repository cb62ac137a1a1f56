"""`suites.raft`: the invariants of Raft, for `RaftNode` and its subclasses."""

from __future__ import annotations

from functools import partial
from typing import Any

from happysim.invariants.shipped import raft_committed
from happysim.model.faults import Faults
from happysim.model.timing import Timing
from happysim.protocols.raft import RaftNode
from happysim.suites.protocols.environment import Environment
from happysim.suites.protocols.general_cases import log_members, shipped_accessor
from happysim.suites.protocols.raft.searches import search_cases
from happysim.suites.protocols.raft.simulations import simulated_cases
from happysim.suites.protocols.raft.stuck import raft_stuck_cases
from happysim.suites.protocols.raft.subject import RaftUnderTest
from happysim.suites.protocols.raft.workload import Writes
from happysim.suites.suite import Effort, Suite


def raft(
    kind: type[RaftNode] = RaftNode,
    *,
    nodes: int | None = None,
    faults: Faults | None = None,
    effort: Effort = "quick",
    seed: int = 1,
    timing: Timing | None = None,
    reads_clock: bool = False,
    **options: Any,
) -> Suite:
    """Return the suite of Raft's safety and liveness properties for the class `kind`.

    It simulates clusters under load and faults, with snapshots, membership changes, reads and
    leadership transfers drawn together, and searches small clusters from their initial state::

        mine = suites.raft(MyRaft)
        five = suites.raft(nodes=5, faults=Faults(crashes=1, partitions=1)).single_leader_per_term

    Args:
        kind: `RaftNode` or a subclass. Its fields must keep their meaning. For another
            implementation, use `replicated_log`.
        nodes: The number of servers, `n1`, `n2`, ... By default, runs have from one to five.
        faults: The fault budgets of each run. Messages can always be delayed and reordered. By
            default, runs have crashes that lose unsynced writes, partitions, and lost and
            duplicated messages.
        effort: `"thorough"` makes ten times as many runs as `"quick"`.
        seed: Another seed gives other runs.
        timing: Bounds on latency and clocks, for every scenario; see `happysim guide suites`.
        reads_clock: True leaves out the untimed searches. Prefer `timing`, under which handlers
            may read their clocks in a search too.
        options: Arguments for every server. Each run draws the options of `RaftNode` that are not
            given here, except those whose default `kind` has changed.

    Raises:
        ScenarioError: If an argument is invalid, or an option is unknown or set by the suite.
        ProtocolError: If `kind` rejects the options.
    """
    environment = Environment("raft", nodes, faults, effort, seed, nodes_max=9, timing=timing)
    subject = RaftUnderTest(environment, kind, options)
    scale = 1 if effort == "quick" else 10
    # A run of a larger cluster has more steps, and each costs more.
    cases = list(simulated_cases(subject, seed, scale * min(1, 3 / (nodes or 3))))
    if timing or not reads_clock:
        cases += [*search_cases(subject, seed, scale), *raft_stuck_cases(subject)]
    options = subject.options(pre_vote=False, snapshot_entries=16) | subject.searchable
    general = log_members(subject.env, partial(kind, machine=Writes(), **options), _committed)
    return environment.suite_of(cases, timed_steps=120_000, general=() if reads_clock else general)


@shipped_accessor
def _committed(node: RaftNode) -> dict[int, Any]:
    """Return the committed commands by index, with None for those of no client."""
    entries = raft_committed(node).items()
    return {at: each.command if type(each.command) is str else None for at, each in entries}
