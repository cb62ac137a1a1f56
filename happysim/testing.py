"""Check a property inside an ordinary test."""

from __future__ import annotations

import sys
from collections.abc import Callable
from importlib import import_module

from happysim.content.wrong_calls import explained_with
from happysim.errors import ScenarioError
from happysim.front.verification import members_of, verify_alone, weakest
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from happysim.spec.suite import Suite
from happysim.spec.verdict import Verdict
from happysim.worlds.world import World

__all__ = ["verify"]


@explained_with("verify(prop), or verify(prop.over(scenario)) for another scenario", is_setup=True)
def verify(  # noqa: PLR0913 - each is a keyword
    prop: Property | type | Suite,
    *,
    budget: float | None = None,
    by: Policy | None = None,
    max_depth: int | None = None,
    max_worlds: int | None = None,
    seconds: float | None = None,
    memory_mib: float | None = None,
    within: Callable[[World], bool] | None = None,
) -> Verdict:
    """Check a property or a suite as pytest checks a collected one, and raise unless it passes.

    Example::

        def test_one_leader(names):
            verify(always(cluster, names=names)(one_leader))

    Unlike `check`, it ends within the default budget, and a sample without a violation passes.
    Under pytest, the session's settings apply, the verdict is in the summary, and the saved trace
    replays by running the test with its fixtures. Without pytest, a trace is saved in `.happysim`
    if the property is a variable of a module.

    The keywords take precedence over the scenario and the settings. A strategy or a limit replaces
    the default budget, as in `bounded`.

    Args:
        prop: The property, a class that is decorated with `@monitor`, or a `Suite`.
        budget: The size of the default budget, in CPU seconds. `math.inf` lifts it.
        by: The search strategy.
        max_depth: The depth bound.
        max_worlds: The most states to visit.
        seconds: A wall-clock limit.
        memory_mib: A memory limit in MiB.
        within: A state constraint.

    Returns:
        `Holds`, `Unknown` for a sample, or `Broken` for a `must_break` property. For a suite, the
        weakest verdict of its members.

    Raises:
        AssertionError: With the shrunk counterexample, or with the reason why the check is
            inconclusive.
        HappysimError: If a handler misuses the API, or the property itself raises.
    """
    __tracebackhide__ = True
    if budget is not None and not (isinstance(budget, int | float) and budget > 0):
        raise ScenarioError(f"verify: budget={budget!r} is not a number of CPU seconds above 0")
    named = {
        "budget": budget,
        "by": by,
        "max_depth": max_depth,
        "max_worlds": max_worlds,
        "seconds": seconds,
        "memory_mib": memory_mib,
        "within": within,
    }
    options = {name: value for name, value in named.items() if value is not None}
    # Importing this module would import pytest.
    running = getattr(sys.modules.get("happysim.front.plugin.verified_rows"), "RUNNING", [])
    if running:
        calls = import_module("happysim.front.plugin.verify_calls")
        verdicts, failure = calls.verify_in_test(running[-1], members_of(prop), options)
    else:
        verdicts, failure = verify_alone(members_of(prop), options)
    if failure:
        raise AssertionError(failure)
    return weakest(verdicts)
