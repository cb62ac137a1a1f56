"""Gives a shipped suite cases of a general one, with their clients, faults and strategies."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from happysim.protocols.requests import ClientRequest
from happysim.spec.property import Property
from happysim.spec.suite import LEFT_OUT, EmptySuiteError, invariant_of
from happysim.suites.implementations.scenarios import ROWS
from happysim.suites.implementations.server_rules import IS_SHIPPED
from happysim.suites.implementations.suites import replicated_log
from happysim.suites.protocols.environment import Environment

# The shipped suites' names of invariants, so that `Suite.without` removes all their members. If
# every server must catch up, that replaces the weaker `never_stuck`.
_RENAMED = {"logs_agree": "state_machine_safety", "replicas_catch_up": "never_stuck"}


def shipped_accessor(accessor: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Mark `accessor`, so that a value of no client is a violation instead of a usage error."""
    IS_SHIPPED.put(accessor, True)
    return accessor


def general_members(
    env: Environment, general: Any, make: Callable[[str], Any], prefix: str = "", **given: Any
) -> list[Property]:
    """Return the members of the suite `general`, with the arguments `given`, that others lack.

    `make` returns the server of a name. The names of the scenarios get the `prefix`. There are none
    under a timing, which the strategies do not support.
    """
    given |= {"nodes": env.size, "faults": env.faults, "effort": env.effort, "seed": env.seed}
    members, borrowed = {}, [row.name.format(size=env.size) for row in ROWS if row.is_borrowed]
    try:
        suite = () if env.timing or env.size > 9 else general(lambda name, _: make(name), **given)
    except EmptySuiteError:
        return []
    for each in suite:
        function, name = each.scenario.function, invariant_of(each.name)
        if (scenario := each.name[len(name) + 1 : -1]) in borrowed:
            scenario = function.__name__ = f"{prefix}_{scenario}".lstrip("_")
            LEFT_OUT.put(function, {})
            members[f"{_RENAMED.get(name, name)}[{scenario}]"] = each
    return [replace(each, name=name) for name, each in members.items()]


def log_members(env: Environment, make: Callable[[str], Any], committed: Any) -> list[Property]:
    """Return the `general_members` of a Raft or a Multi-Paxos, if its leader sends heartbeats."""
    sample = make("n1")
    given: dict[str, Any] = {"request": ClientRequest, "committed": committed}
    given["timeout"] = 3 * sample.election_seconds[1]
    return general_members(env, replicated_log, make, **given) if sample.heartbeat_seconds else []
