"""prove: a verdict by a solver, over all interleavings at once. `check(prop, by=smt())` asks it.

`runs/smt_prover.py` says how. Whatever stands in the way makes the verdict `Unknown`, with the
reason.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from happysim.errors import ScenarioError
from happysim.smt.runs.encoding import CLOCKS
from happysim.smt.runs.smt_prover import SmtProver
from happysim.smt.verdicts import report_of, verdict_of
from happysim.spec.assumed import assumption, ignored_of_links
from happysim.spec.kept_outside import check_outside, note_outside
from happysim.spec.policy import register_policy
from happysim.spec.property import Property, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.verdict import Verdict


@dataclass(frozen=True)
class Smt:
    """Prove or refute by z3. Make one with `smt()`."""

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
        """See `Policy`."""
        prover = SmtProver(self, scenario.afresh(), bounds)
        return report_of("smt()", scenario, properties, prover, no_handler_raises(scenario))


@register_policy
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
    """Ask a solver about all interleavings at once, rather than visit them.

    For `always`, `step_always` and `reachable` properties that read the fields of nodes. `seconds`
    is the time for one property; `effort` is how much work the solver may do on it, by its own
    count, of which a second has some 10,000,000. What is given up for time depends on how busy a
    machine is, what is given up for effort does not. `layers_max` is how often a run that is looked
    for may come back to a local state, `steps_max` how many local steps the closure may take;
    `clock` is how moments are represented: "bits", "integers" or "reals". A counterexample is made
    as short as any, or with `least="faults"` one of the fewest faults, and of these the shortest;
    `least=""` leaves it as found. The verdict says what of that is proved. Counterexamples near the
    first world are found by a search, unless `search` is False: then all is left to the solver.
    Raises `ScenarioError` for values that make no sense.
    """
    if clock not in CLOCKS:
        raise ScenarioError(f"smt(clock={clock!r}): give one of {', '.join(map(repr, CLOCKS))}")
    if least not in ("steps", "faults", ""):
        raise ScenarioError(f'smt(least={least!r}): give "steps", "faults" or ""')
    amounts = {"seconds": seconds, "layers_max": layers_max, "steps_max": steps_max}
    for name, value in (amounts | ({} if effort is None else {"effort": effort})).items():
        if not value > 0:
            raise ScenarioError(f"smt({name}={value!r}) allows nothing; give more than 0")
    return Smt(seconds, layers_max, steps_max, clock, least, effort, search)


def prove(prop: Property, **options: float | int | str | bool) -> Verdict:
    """Judge one property by `smt(**options)`, without the bounds of its scenario but `within`.

    Unlike `check`, it leaves aside whether a handler raises.
    """
    policy = smt(**options)  # type: ignore[arg-type]
    declared = prop.scenario.bounds
    scenario = prop.scenario.afresh()
    prover = SmtProver(policy, scenario, Bounds(within=declared.within))
    tables = next(iter(scenario.worlds.values())).tables
    note_outside(scenario, tables, [prop])
    verdict = verdict_of("smt()", prop, prover)
    check_outside(scenario, tables)
    assumed = assumption(
        tables.allows, ignored_of_links(tables, [prop]), is_drawn=scenario.is_drawn
    )
    return replace(verdict, notes=(*verdict.notes, *filter(None, [assumed])))


__all__ = ["Smt", "prove", "smt"]
