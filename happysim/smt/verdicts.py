"""Builds the verdicts and reports of `smt()` and `induction()`.

Each property is checked separately, and anything that prevents a decision makes its verdict
`Unknown`, with the reason. After Ctrl-C, the remaining properties are reported as interrupted.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from typing import Protocol

from happysim.errors import ScenarioError
from happysim.model.note import assumption, doubt, unexplored
from happysim.smt.errors import NotCoveredError, TooLargeError
from happysim.smt.solver import SolverMissingError, load_z3, z3_error
from happysim.spec import gate
from happysim.spec.assumptions import ignored_of_links
from happysim.spec.determinism.hidden_state import record_hidden_state
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import HANDLER_RAISED, INTERRUPTED
from happysim.spec.suite import PROOF_LEFT_OUT
from happysim.spec.verdict import Broken, Unknown, Verdict

_COVERED = (Sort.ALWAYS, Sort.STEP_ALWAYS, Sort.REACHABLE, Sort.NO_RAISE)


class Prover(Protocol):
    """Checks the properties of one scenario."""

    # Its own copy, whose tables have the steps that it computes.
    scenario: Scenario
    # The number of calls of property functions.
    evaluations: int

    def prove(self, prop: Property) -> Verdict:
        """Return the verdict on `prop`. May raise the errors that `verdict_of` catches."""


def verdict_of(name: str, prop: Property, prover: Prover) -> Verdict:
    """Run `prover` on `prop`, turning failures into `Unknown`. `name` names the strategy."""
    if prop.sort not in _COVERED:
        other = "simulated() or swarm()" if prop.sort.is_of_runs else "bfs()"
        what = f"{prop.sort.value} properties; use {other}"
        return Unknown(prop, reason=f"{name} does not support {what}")
    if not prop.liveness.can_simulate:
        return Unknown(
            prop,
            reason=f"{name} does not support properties that depend on successor states; use bfs()",
        )
    try:
        load_z3()
        return prover.prove(prop)
    except (SolverMissingError, TooLargeError) as error:
        return Unknown(prop, reason=str(error))
    except NotCoveredError as error:
        return Unknown(prop, reason=f"it reads {error}, and {name} only supports local states")
    except KeyboardInterrupt:
        return Unknown(prop, reason=INTERRUPTED)
    except z3_error() as error:
        return Unknown(prop, reason=f"the solver failed: {error}")


def report_of(
    name: str,
    scenario: Scenario,
    properties: Sequence[Property],
    prover: Prover,
    last: Property | None = None,
) -> Report:
    """Check `properties` with `prover`, and return the report of the strategy `name`.

    `last` is the property that no handler raises. It is checked afterwards, if there is a proof.
    """
    began = time.perf_counter()
    tables = scenario.tables
    if tables.joint:
        raise ScenarioError(
            f"{name} does not support worlds that mix programs and nodes; use by=bfs()"
        )
    record_hidden_state(scenario, tables, properties)
    known = tables.misses
    verdicts: dict[Property, Verdict] = {}
    interrupted = False
    for prop in properties:
        if interrupted:
            verdicts[prop] = Unknown(prop, reason=INTERRUPTED)
            continue
        verdict = verdicts[prop] = verdict_of(name, prop, prover)
        interrupted = isinstance(verdict, Unknown) and verdict.reason is INTERRUPTED
    proved = [prop for prop, verdict in verdicts.items() if verdict.holds]
    unreachable = [prop for prop in verdicts if _is_unreachable(verdicts[prop])]
    if last is not None and (proved or unreachable) and not interrupted:
        verdicts[last] = verdict_of(name, last, prover)
        verdicts |= {prop: _beside(verdicts[prop], verdicts[last]) for prop in proved}
        if verdicts[last].broken:  # The goal may lie beyond the step that raises.
            verdicts |= {prop: Unknown(prop, reason=HANDLER_RAISED) for prop in unreachable}
    gate.audit(scenario, tables)
    gate.audit(prover.scenario, prover.scenario.tables)
    if scenario.bounds.unknown_passes:
        for prop, verdict in verdicts.items():
            if prop.is_in_suite and verdict.unknown and not interrupted:
                note = assumption("the suite leaves out this proof", detail=PROOF_LEFT_OUT)
                verdicts[prop] = replace(verdict, notes=(*verdict.notes, note))
    return Report(
        scenario,
        verdicts,
        worlds=0,
        steps=0,
        depth=0,
        seconds=time.perf_counter() - began,
        complete=True,
        stopped="interrupt" if interrupted else None,
        handler_calls=tables.misses - known,
        evaluations=prover.evaluations,
        warnings=prover.scenario.tables.assumptions,
        allows=tables.allows,
        held_fixed=tables.held_fixed,
        links=ignored_of_links(tables, properties),
    )


def _is_unreachable(verdict: Verdict) -> bool:
    """Return whether `verdict` is a proof that no run reaches the goal of a `reachable`."""
    return isinstance(verdict, Broken) and verdict.schedule is None


def _beside(proof: Verdict, no_raise: Verdict) -> Verdict:
    """Return what is left of `proof`, given the verdict `no_raise` on exceptions."""
    if no_raise.holds or proof.schedule is not None:
        return proof
    if no_raise.broken:
        return Unknown(proof.of, reason=HANDLER_RAISED)
    text = f"whether a handler can raise is undecided: {no_raise.reason}"
    if proof.of.is_in_suite:  # A suite leaves out each proof that the solver does not finish.
        return Unknown(proof.of, reason=text)
    note = doubt(unexplored(text), "check it with by=bfs()", waiver="undecided-exceptions")
    return replace(proof, notes=(*proof.notes, note))


def covered_by_solver(scenario: Scenario, has_start: bool, bounds: str = "") -> gate.Covered:
    """Return what a solver has covered of `scenario`, within `bounds`; see `gate.Covered`."""
    return gate.Covered(
        scenario=scenario,
        tables=scenario.tables,
        evaluators=(),  # A `PropertyEvaluator` repeats its calls before it returns its boxes.
        has_start=has_start,
        has_raised=False,  # That takes a query of its own.
        subsumes=gate.Subsumes.LOSSES,
        bounds=bounds,
        is_by_solver=True,
        unreached="no reachable state satisfies it (proved)",
    )
