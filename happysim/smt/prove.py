"""`smt()` and `prove()`: check a property over all interleavings at once with z3.

The algorithm is in `runs/smt_prover.py`. Anything that prevents a decision gives the verdict
`Unknown`, with the reason.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from happysim.content.wrong_calls import explained
from happysim.errors import ScenarioError
from happysim.search.check import check
from happysim.smt.runs.encoding import CLOCKS
from happysim.smt.runs.smt_prover import SmtProver
from happysim.smt.vacuity import with_vacuity_checked
from happysim.smt.verdicts import report_of
from happysim.spec.policy import register_policy
from happysim.spec.property import Property, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict


@dataclass(frozen=True)
class Smt:
    """The search strategy that `smt()` returns."""

    seconds: float = 60.0
    layers_max: int = 4
    steps_max: int = 200_000
    clock: str = "integers"
    least: str = "steps"
    effort: int | None = None
    search: bool = True

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """Check each of `properties` of `scenario` with z3, and return a report."""
        prover = SmtProver(self, scenario.afresh(), bounds)
        report = report_of("smt()", scenario, properties, prover, no_handler_raises(scenario))
        return with_vacuity_checked(report, prover.scenario, bounds, self)


@register_policy
@explained
def smt(
    *,
    seconds: float = 60.0,
    layers_max: int = 4,
    steps_max: int = 200_000,
    clock: str = "integers",
    least: str = "steps",
    effort: int | None = None,
    search: bool = True,
) -> Smt:
    """Return a strategy that checks all interleavings at once with the SMT solver z3.

    Use it as `check(prop, by=smt())`. Its cost grows with the number of local states of each node,
    rather than with the number of global states. The possible verdicts are:

    - `Holds (proved)`: no run within the scenario's faults and bounds violates the property. The
      proof covers any delay, reordering, loss and duplication of messages.
    - `Broken`: a counterexample, which has been replayed on the real handlers. The verdict says
      whether it is proved to be minimal.
    - `Holds (exhaustive)`: z3 did not decide, but the explicit search that alternates with it
      visited every state.
    - `Unknown`, with the reason.

    It supports `always`, `step_always` and `reachable` properties that read the fields, timers and
    status of nodes. Scenarios may use timers, actions, `choose`, client scripts, crashes and
    restarts, and the bounds `within` and `max_depth`. The following give `Unknown`, unless the
    explicit search decides the property:

    - A property that reads the messages in flight, the history or the remaining fault budget.
    - Infinitely many local states, as with an unbounded counter. Only short counterexamples are
      looked for then; set `within` to get a proof.
    - A counterexample that needs reordering on an `ordered` network, or that leaves a bound
      `within` which relates several nodes.
    - An exhausted limit, an interrupt, or a missing z3.

    A proof gets the same doubts as a pass of a search.

    The result is the same on every machine, unless `seconds` runs out.

    Args:
        seconds: The wall-clock limit for each property.
        layers_max: How many times a counterexample may visit the same local state.
        steps_max: The limit on local steps while enumerating the local states of the nodes.
        clock: How the solver encodes the order of steps: `"bits"`, `"integers"` or `"reals"`.
        least: What to minimize in a counterexample: `"steps"`, `"faults"` (and then steps), or `""`
            for nothing.
        effort: The limit on the solver's work for each property, in z3's resource units; about
            10,000,000 take a second. Unlike `seconds`, it does not depend on the machine's load.
        search: Whether an explicit search alternates with the solver, and finds counterexamples
            near the initial state. If False, only the solver decides the verdict.

    Raises:
        ScenarioError: If an option is invalid.
    """
    if clock not in CLOCKS:
        raise ScenarioError(f"smt(clock={clock!r}): expected one of {', '.join(map(repr, CLOCKS))}")
    if least not in ("steps", "faults", ""):
        raise ScenarioError(f'smt(least={least!r}): expected "steps", "faults" or ""')
    amounts = {"seconds": seconds, "layers_max": layers_max, "steps_max": steps_max}
    for name, value in (amounts | ({} if effort is None else {"effort": effort})).items():
        if not value > 0:
            raise ScenarioError(f"smt({name}={value!r}): must be greater than 0")
    return Smt(seconds, layers_max, steps_max, clock, least, effort, search)


def prove(prop: Property, **options: float | int | str | bool) -> Verdict:
    """Check one property with the SMT solver. This is short for `check(prop, by=smt(...))`.

    Args:
        prop: The property.
        options: The keyword arguments of `smt`.
    """
    return check(prop, by=smt(**options))  # type: ignore[arg-type]


__all__ = ["Smt", "prove", "smt"]
