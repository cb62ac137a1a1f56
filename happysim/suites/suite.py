"""The parts of a suite: cases, each a scenario with its search and its invariants."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field, replace
from typing import Literal, get_args

from happysim.errors import ScenarioError
from happysim.spec.bounded import bounded
from happysim.spec.evidence import SOMETIMES, Sometimes
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.suite import DURATION, LEFT_OUT, PREFLIGHT, SEED, STARTUP, Startup, Suite
from happysim.worlds.world import World

__all__ = ["Case", "Check", "Effort", "Suite", "check_effort"]

Effort = Literal["quick", "thorough"]
# States an invariant over the scenario that it is given.
Check = Callable[[Scenario], Property]


def check_effort(effort: object) -> None:
    """Raise `ScenarioError` unless `effort` is "quick" or "thorough"."""
    if effort not in get_args(Effort):
        raise ScenarioError(f'effort={effort!r}: write effort="quick" or effort="thorough"')


@dataclass(frozen=True)
class Case:
    """One scenario of a suite, with its search strategy and the invariants to check in it.

    Iterating yields a property named `invariant[name]` for each of `checks`. They share one search.
    An `Unknown` verdict passes if `by` is a random search or a simulation, or with
    `unknown_passes`.

    Attributes:
        name: The name of the scenario: letters, digits and underscores.
        make: Returns the initial state, or several by name. It may have parameters, if they have
            defaults or a swarm draws them.
        checks: By the name of each invariant, a function that states it over a scenario.
        by: The search strategy. It, `within`, `assuming`, `max_depth` and `max_worlds` are as for
            `bounded`.
        left_out: By the name of each invariant that the suite lacks, the arguments that it needs.
        preflight: Called before a check, but not before a replay, to raise for a bad setup. If it
            is given, an exception of a handler in the first two steps also ends the check at once.
        duration: The longest lease or timeout of the nodes, in seconds. A stuck run outlasts it.
        seed: Added to the seed of any strategy, so that the runs differ from those of other cases.
        startup: Lets timed runs of programs wait until their cluster is up.
        sometimes: What its runs are observed for, besides that which the whole suite counts.
    """

    name: str
    make: Callable[..., World | Mapping[str, World]]
    checks: Mapping[str, Check]
    by: Policy | None = None
    _: KW_ONLY
    within: Callable[[World], bool] | None = None
    max_depth: int | None = None
    max_worlds: int | None = None
    unknown_passes: bool = False
    left_out: Mapping[str, str] = field(default_factory=dict)
    preflight: Callable[[], None] | None = None
    duration: float = 0.0
    seed: int = 0
    startup: Startup | None = None
    assuming: Callable[[World], bool] | None = None
    sometimes: Sequence[Sometimes] = ()

    def __post_init__(self) -> None:
        for name in (self.name, *self.checks):
            if not re.fullmatch(r"\w+", name):
                raise ScenarioError(
                    f"{name!r} cannot be a name in a suite; use letters, digits and underscores"
                )

    def __iter__(self) -> Iterator[Property]:
        scenario = self._scenario()
        for invariant, state in self.checks.items():
            yield replace(state(scenario), name=f"{invariant}[{self.name}]")

    def _scenario(self) -> Scenario:
        make, can = self.make, capabilities(self.by)

        @bounded(
            by=self.by,
            within=self.within,
            assuming=self.assuming,
            max_depth=self.max_depth,
            max_worlds=self.max_worlds,
            unknown_passes=self.unknown_passes or can.is_sampling or can.is_simulated,
        )
        def scenario(**arguments: object) -> World | Mapping[str, World]:
            return make(**arguments)

        # A trace finds the scenario through the variable that holds the suite, so any stable name
        # will do.
        scenario.__module__ = "happysim.suites"
        scenario.__name__ = scenario.__qualname__ = self.name
        LEFT_OUT.put(scenario, self.left_out)
        PREFLIGHT.put(scenario, self.preflight)
        DURATION.put(scenario, self.duration)
        SEED.put(scenario, self.seed)
        STARTUP.put(scenario, self.startup)
        SOMETIMES.put(scenario, self.sometimes)
        scenario.__wrapped__ = make  # type: ignore[attr-defined]
        return Scenario(scenario)
