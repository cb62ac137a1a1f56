"""Vacuity checks: a search also looks for a state in which each invariant checks something."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.content.plain_text import count_of
from happysim.errors import ScenarioError
from happysim.model.note import Note
from happysim.model.program_node import members_of
from happysim.sandbox.watchdog import limit_reached
from happysim.search.checked_search import FilteredProgress
from happysim.search.vacuity.ended_programs import ended_program_witnesses
from happysim.search.vacuity.sources import is_users
from happysim.search.vacuity.triggers import (
    monitor_trigger_witness,
    step_trigger_witness,
    trigger_witness,
)
from happysim.search.vacuity.write_only import result_witness
from happysim.spec.evidence import Evidence, is_true
from happysim.spec.evidence_rule import Facts, evidence_notes, vacuity_doubt
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.property_marks import PARTS
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_built_in_suite, is_of_suite
from happysim.spec.witness import (
    IS_COMPANION,
    IS_REQUIRED,
    SOUGHT,
    Missing,
    Witness,
    in_runs,
    witnesses_of,
)
from happysim.worlds.past import PASTS, pasts_of
from happysim.worlds.world import World


class Witnesses:
    """Detects vacuous passes, by searching for a state in which each property checks something.

    Each such condition (`Witness`) becomes a hidden `reachable` property, a *companion*. The caller
    of a search never sees these, only a note or a doubt if one is not reached. A search that
    `is_separate` follows a proof, which has looked for the witnesses that the properties declare.
    """

    def __init__(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        *,
        is_separate: bool = False,
    ) -> None:
        can, by = capabilities(bounds.by), bounds.by
        self._is_constrained = bounds.within is not None
        self._max_depth = bounds.max_depth
        self._by_name = {prop.name: prop for prop in properties}
        # A replay follows one run, and a solver looks for witnesses only after its proofs.
        needs_companions = (can.uses_tables or can.is_simulated) and not can.checks_vacuity
        owners = properties if needs_companions else ()
        self._checks = [
            (prop, witness, _companions(prop, witness))
            for prop in owners
            if not prop.must_break
            for witness in (
                *(() if is_separate else _declared(prop, bounds)),
                *_inferred(prop, scenario, bounds),
            )
        ]
        for _, witness, (companion, *_) in self._checks:
            IS_REQUIRED.put(companion.function, bool(witness.name))
        self.companions = dict.fromkeys(each for _, _, own in self._checks for each in own)
        # A complete search knows whether a state was quiescent, but a sample needs a companion.
        is_sampled = bounds.budget or _has_plain_runs(scenario, by)
        of_ends = (_never_ends(prop, scenario, bounds) for prop in owners if is_sampled)
        self._of_ends = [companion for companion in of_ends if companion is not None]
        self.companions |= dict.fromkeys(self._of_ends)

    def hidden_from(self, progress: Any) -> Any:
        """Wrap `progress` so that it is not told of the hidden properties that test for vacuity."""
        is_notified = self.companions and hasattr(progress, "found")
        return FilteredProgress(progress, self.companions.__contains__) if is_notified else progress

    def applied(self, report: Report, searched: str = "") -> Report:
        """Return `report` without the hidden `reachable` properties that test for vacuity.

        Add a note for each that the search should have reached, and did not. If only a part
        of the states was `searched` for them, that text says which.
        """
        if not self.companions:
            return report
        verdicts = {p: each for p, each in report.verdicts.items() if p not in self.companions}
        is_ctrl_c = report.stopped == "interrupt" and limit_reached() is None
        is_cut_short = is_ctrl_c or (
            not report.complete and any(each.broken for each in verdicts.values())
        )
        has_raised = any(p.sort is Sort.NO_RAISE and v.broken for p, v in verdicts.items())
        scope = None if has_raised else searched or self._scope(report)
        expected = [
            companion
            for prop, witness, (companion, *conditions) in self._checks
            if not (is_cut_short or report[prop].broken)
            if scope is not None or not witness.is_inferred
            if all(report[each].holds for each in conditions)
        ]
        reached = {companion for companion in expected if report[companion].holds}
        if report.stopped == "budget" or (report.stopped == "runs" and not is_cut_short):
            expected += self._of_ends
            reached.update(companion for companion in self._of_ends if report[companion].broken)
        in_order = dict.fromkeys(expected).keys()
        lacks = evidence_notes(Facts(witnesses=reached), Facts(witnesses=in_order), scope or "")
        warnings = [self._as_doubt(lack, report) for lack in lacks]
        found = (*dict.fromkeys(warnings), *report.warnings)
        if (evidence := report.evidence) and is_of_suite(report.scenario):
            # Runs are counted by a few of their states, but a companion is checked in all.
            lacking = {e.name for _, e, own in self._checks if not report[own[0]].holds}
            names = (e.name for _, e, _ in self._checks if e.name and e.name not in lacking)
            least = {name: 1 for name in names if not evidence.counts.get(name)}
            report = replace(report, evidence=evidence + Evidence(counts=least))
        return replace(report, verdicts=verdicts, warnings=found)

    def _as_doubt(self, lack: Note, report: Report) -> Note:
        """Return `lack` as a doubt if no run has its witness, or if a sample is required to."""
        prop = self._by_name[lack.subject]
        has_ended = report.complete or (report.stopped is None and self._max_depth is not None)
        if has_ended and report[prop].holds:
            return vacuity_doubt(lack, prop)
        is_any_sample_accepted = prop.is_in_suite or prop.scenario.bounds.unknown_passes
        if isinstance(lack.detail, Missing) and not is_any_sample_accepted:
            return vacuity_doubt(lack, prop)
        return lack

    def _scope(self, report: Report) -> str | None:
        """Return the text that qualifies "never", or None if `report` is too short for a pass."""
        if report.stopped in ("runs", "budget") and report.runs:
            return in_runs(report.runs)
        if report.complete:
            return " within the state constraint" if self._is_constrained else ""
        if report.stopped is None and self._max_depth is not None:
            return f" within depth {self._max_depth}"
        is_accepted = report.scenario.bounds.unknown_passes and not is_of_suite(report.scenario)
        if report.stopped == "budget" or (report.stopped == "worlds" and is_accepted):
            return f" in {count_of(report.worlds, 'state')}"
        return None


def is_tested_along(prop: Property, worlds: Sequence[World], by: Policy) -> bool:
    """Return whether the run through `worlds` has each witness that `by` would seek for `prop`."""
    bounds = Bounds(by=by)
    witnesses = (*_declared(prop, bounds), *_inferred(prop, prop.scenario, bounds))
    conditions = [witness.holds for witness in witnesses]
    if prop.liveness.when is not None:
        conditions.append(prop.liveness.when)
    return all(any(is_true(holds, world) for world in reversed(worlds)) for holds in conditions)


def _declared(prop: Property, bounds: Bounds) -> Iterator[Witness]:
    """Yield the witnesses of `prop`. Outside a suite, the default budget requires them all."""
    for witness in witnesses_of(prop.function):
        is_required = bounds.budget and not (witness.is_inferred or is_of_suite(prop.scenario))
        yield witness._replace(name=witness.name or witness.lack) if is_required else witness


def _inferred(prop: Property, scenario: Scenario, bounds: Bounds) -> Iterator[Witness]:
    """Yield the conditions that some state must meet if `prop` is not to pass vacuously.

    They are inferred from the kind of `prop`, or from its source.
    """
    can = capabilities(bounds.by)
    if is_of_built_in_suite(scenario) or has_checkpoint(bounds.by):
        return
    if not can.is_simulated:
        tables = scenario.tables
        # Only a program that shares its node with others, or with a disk, is down once it ends.
        if any(members_of(getattr(each, "kind", None)) for each in tables.processes):
            for part in PARTS.of(prop.function) or (prop,):
                yield from ended_program_witnesses(part)
        # A witness need not be symmetric.
        if tables.symmetry is not None and bounds.symmetry:
            return
        # Each step of a program is expensive, so only its triggers are sought.
        if tables.has_programs:
            yield from _of_triggers(prop, scenario)
            return
    is_recovery = prop.sort is Sort.ALWAYS and not prop.liveness.can_simulate
    if is_recovery or (prop.sort is Sort.EVENTUALLY and can.is_simulated):
        goal: Any = getattr(prop.function, "__wrapped__", None) if is_recovery else prop.function
        if is_users(goal) or not is_recovery:
            unmet = partial(_is_unmet, replace(prop, function=goal))
            yield Witness(unmet, "its goal was never false", is_inferred=True)
    elif prop.sort.is_of_clients:
        yield from _of_history(prop, scenario, bounds)
    else:
        yield from _of_triggers(prop, scenario)


def _of_triggers(prop: Property, scenario: Scenario) -> Iterator[Witness]:
    """Yield the conditions in front of the checks of `prop`, if it is a safety property."""
    if prop.sort in (Sort.ALWAYS, Sort.QUIESCENT):
        parts = PARTS.of(prop.function) or (prop,)
        yield from filter(None, (trigger_witness(each.function, scenario) for each in parts))
    elif prop.sort is Sort.STEP_ALWAYS:
        yield from filter(None, [step_trigger_witness(prop.function, scenario)])
    elif prop.sort is Sort.MONITOR and not prop.is_of_liveness:
        yield from filter(None, [monitor_trigger_witness(prop.function, scenario)])


def _of_history(prop: Property, scenario: Scenario, bounds: Bounds) -> Iterator[Witness]:
    """Yield the witnesses of `prop`, which checks the clients' history."""
    can = capabilities(bounds.by)
    if can.is_simulated or can.is_sampling or (bounds.budget and scenario.tables.declared.timing):
        yield Witness(_has_response, "no client was ever answered", is_inferred=True)
    try:
        tables = scenario.tables
    except ScenarioError:
        if can.is_simulated:
            return  # It needs arguments that each run draws.
        raise
    if has_result := result_witness(prop, tables):
        yield has_result._replace(only_if=_has_response)


def needs_own_search(prop: Property, scenario: Scenario, bounds: Bounds, plain: Bounds) -> bool:
    """Return whether `prop` has a witness that `plain` seeks, and `bounds` cannot."""
    can = capabilities(bounds.by)
    if not can.uses_tables or can.is_simulated or can.checks_vacuity or prop.must_break:
        return False
    is_symmetric = bounds.symmetry and scenario.tables.symmetry is not None
    if not (is_symmetric or has_checkpoint(bounds.by)) or scenario.tables.has_programs:
        return False
    return any(_inferred(prop, scenario, plain))


def has_checkpoint(by: Policy) -> bool:
    """Return whether `by` has a checkpoint, which lists the properties of its search."""
    return bool(getattr(by, "checkpoint", None) or getattr(by, "resume", None))


def _has_plain_runs(scenario: Scenario, by: Policy) -> bool:
    """Return whether `by` only makes random runs of the user's nodes, without virtual time."""
    can = capabilities(by)
    if not (can.is_sampling and can.uses_tables) or can.is_simulated or is_of_suite(scenario):
        return False
    return not scenario.tables.has_programs


def _never_ends(prop: Property, scenario: Scenario, bounds: Bounds) -> Property | None:
    """Return a companion that the first end of a run violates, if `prop` is only checked there."""
    if prop.sort is not Sort.QUIESCENT or prop.must_break or prop.is_of_deadlock:
        return None
    if prop.divergence and prop.divergence.covers(scenario.tables):
        return None

    def is_never_checked(world: World) -> bool:
        return False

    if bounds.budget:
        witness = Witness(prop.applies_to, "no state was quiescent", name="quiescent states")
    else:
        witness = Witness(prop.applies_to, "no state was quiescent", is_inferred=True)
    IS_COMPANION.put(is_never_checked, True)
    IS_REQUIRED.put(is_never_checked, bool(witness.name))
    SOUGHT.put(is_never_checked, witness)
    return Property(Sort.QUIESCENT, prop.scenario, is_never_checked, prop.name)


def _is_unmet(goal: Property, world: World) -> bool:
    try:
        return goal.ask(goal.function, world) is not None
    except PropertyError:
        return True  # It may be written for the end of a run, where it reports its own errors.


def _has_response(world: World) -> bool:
    return bool(world.history.completed)


def _companions(prop: Property, witness: Witness) -> list[Property]:
    """Return the companion for `witness`, and then one for its `only_if`, if it has that."""
    conditions = filter(None, (witness.holds, witness.only_if))
    return [companion_of(prop, witness._replace(holds=holds)) for holds in conditions]


def companion_of(prop: Property, witness: Witness) -> Property:
    """Return the hidden `reachable` property that looks for the `witness` of `prop`."""
    holds = witness.holds
    is_conjunction = PARTS.is_on(prop.function)

    def is_reached(world: World) -> bool:
        # If another part of a conjunction is violated, the search need not go on for this one.
        return holds(world) or (is_conjunction and prop.function(world) is not True)

    # A simulation may go on with the companion after `prop` was violated.
    PASTS.put(is_reached, pasts_of(prop.function))
    IS_COMPANION.put(is_reached, True)
    SOUGHT.put(is_reached, witness)
    return Property(Sort.REACHABLE, prop.scenario, is_reached, prop.name)
