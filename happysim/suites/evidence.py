"""Declares what the scenarios of a suite count in their runs, and which limits are the suite's."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.invariants.accessors import Accessors
from happysim.invariants.shipped import default_accessor, is_shipped_grant
from happysim.spec.evidence import SOMETIMES, Sometimes
from happysim.spec.policy import capabilities
from happysim.spec.property import Property
from happysim.spec.scenario import BOUNDS
from happysim.spec.suite import TAKES_ALLOWS, Suite, invariant_of
from happysim.spec.witness import PEERS, WORK, DefaultWork, witnesses_of

_Holds = Callable[[Any, Any], Any]


def elections(leads: _Holds) -> list[Sometimes]:
    """Return the evidence of servers for which `leads(world, node)` says whether they lead."""
    return [Sometimes("elections", leads), Sometimes("changes of leader", leads, 2)]


def having(read: Accessors, role: str) -> _Holds:
    """Return a predicate of a world and a node: its value of `role` is true."""
    return lambda world, node: read.has(role, node) and bool(read.read(role, node))


def _shipped(role: str, world: Any, node: Any) -> Any:
    accessor = default_accessor(node.__class__, role) if node.is_up else None
    return accessor and (getattr(node, accessor) if isinstance(accessor, str) else accessor(node))


def _has_handover(world: Any) -> bool:
    return len({e.client for e in world.history.completed if is_shipped_grant(e.result)}) > 1


_LEADERS = elections(partial(_shipped, "leads"))
_LOG = *_LEADERS, Sometimes("commits", partial(_shipped, "committed"))
_RESPONSES = Sometimes("responses", lambda world: world.history.completed, 0)
# By the name of a suite of a shipped protocol.
SHIPPED: dict[str, Sequence[Sometimes]] = {
    **dict.fromkeys(("raft", "multi_paxos", "flexible_paxos"), _LOG),
    **dict.fromkeys(("chain", "multi_leader", "crdt_store"), (_RESPONSES,)),
    "election": _LEADERS,
    "primary_backup": (*_LEADERS, _RESPONSES),
    "paxos": [Sometimes("decisions", partial(_shipped, "decided"))],
    "lock": [Sometimes("handovers", _has_handover, 0)],
}
# The other suites of shipped protocols, which count nothing.
_DETECTORS = "swim", "phi_accrual"


def _count(member: Property, sometimes: Sequence[Sometimes]) -> None:
    """Let the scenario of `member` count `sometimes`, and the evidence that `member` requires."""
    function = member.scenario.function
    required = (Sometimes(e.name, e.holds, 0) for e in witnesses_of(member.function) if e.name)
    by_name: dict[str, Sometimes] = {}
    for each in (*sometimes, *SOMETIMES.of(function), *required):
        by_name.setdefault(each.name, each)
    SOMETIMES.put(function, tuple(by_name.values()))


def requiring_work(suite: Suite, sometimes: Sequence[Sometimes]) -> Suite:
    """Let each scenario of `suite` count `sometimes`. A pass of a goal requires one of them.

    One about whole runs is asked only in simulations, because the runs of a search are short.
    """
    for member in suite:
        is_simulated = capabilities(member.scenario.bounds.by).is_simulated
        own = [each for each in sometimes if each.nodes or (is_simulated and member.is_of_liveness)]
        _count(member, own)
        if member.is_of_liveness:
            WORK.put(member.scenario.function, [each.name for each in own if each.nodes < 2])
    return suite


def requiring_evidence(suite: Suite) -> Suite:
    """Let the scenarios of `suite` exceed their limits while evidence is missing."""
    names: dict[str, set[str]] = defaultdict(set)
    for member in suite:
        function, bounds = member.scenario.function, member.scenario.bounds
        # A search that need not get far does not say whether it lacks evidence.
        if not any(each.is_inferred for each in witnesses_of(member.function)):
            names[invariant_of(member.name)].add(function.__name__)
        by: Any = bounds.by
        by = replace(by, runs=DefaultWork(by.runs)) if getattr(by, "runs", None) else by
        if not PEERS.is_on(function):
            states = bounds.max_worlds and DefaultWork(bounds.max_worlds)
            BOUNDS.put(function, replace(bounds, by=by, max_worlds=states))
        PEERS.put(function, names)
        TAKES_ALLOWS.put(function, suite.name not in SHIPPED and suite.name not in _DETECTORS)
        _count(member, SHIPPED.get(suite.name, ()))
    return suite
