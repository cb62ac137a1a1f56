"""`CheckedSearch`: the scenario, property checker and report that every strategy needs."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any, ClassVar

from happysim.kernel.contract import Exploration
from happysim.model.choice import BUDGETS
from happysim.model.faults import DISK_BUDGETS
from happysim.model.note import Note, doubt, info, vacuous
from happysim.sandbox.loaded_sources import record_sources
from happysim.search.property_checker import Finding, PropertyChecker
from happysim.spec import gate
from happysim.spec.assumptions import ignored_of_links
from happysim.spec.convergence.answers import notes_on
from happysim.spec.declared_bounds import with_assumption
from happysim.spec.determinism.hidden_state import record_hidden_state
from happysim.spec.determinism.leaks import confirm_violation
from happysim.spec.evidence_rule import (
    Facts,
    evidence_notes,
    impossible_disk_fault,
    nothing_to_check,
    vacuity_doubt,
)
from happysim.spec.liveness.recovery_search import continues_states
from happysim.spec.policy import announcer_of
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import is_of_suite
from happysim.spec.verdict import Broken, Verdict, goal_reached
from happysim.spec.witness import is_companion

Progress = Callable[[Exploration], None]


@dataclass(eq=False)
class FilteredProgress:
    """Forwards to `progress`, except for the findings of a property that `is_hidden`."""

    progress: Any
    is_hidden: Callable[[Property], bool]

    def __call__(self, counts: Any) -> None:
        self.progress(counts)

    def found(self, prop: Property, verdict: Callable[[], Verdict]) -> None:
        if not self.is_hidden(prop):
            self.progress.found(prop, verdict)


class Announcements:
    """Passes each finding of a search to `progress.found` once, if it has that method."""

    def __init__(self, progress: object) -> None:
        self._announce, self._announced = announcer_of(progress), set[Property]()

    def add(self, found: Iterable[Property], verdict_on: Callable[[Property], Verdict]) -> None:
        """Announce the new properties in `found`. `verdict_on` is called only on demand."""
        if self._announce is not None:
            for prop in [each for each in found if each not in self._announced]:
                self._announced.add(prop)
                self._announce(prop, partial(verdict_on, prop))


def for_replay(prop: Property, searched: Scenario) -> Property:
    """Return `prop` with the settings of the scenario `searched` that a replay of its run needs."""
    if searched.errors is not None:
        prop = replace(prop, scenario=replace(prop.scenario, errors=searched.errors))
    assumption = searched.tables.assumption
    if continues_states(prop) and prop.scenario.bounds.assuming is not assumption:
        prop = replace(prop, scenario=with_assumption(prop.scenario, assumption))
    return prop


class TablePolicy:
    """The `Capabilities` of each built-in strategy that takes its steps in a scenario's tables."""

    uses_tables: ClassVar[bool] = True
    can_pause: ClassVar[bool] = True
    confirms_schedules: ClassVar[bool] = True
    judges_runs: ClassVar[bool] = False


class CheckedSearch:
    """The context of one search. A strategy visits states, passes them to `checker`, and reports.

    The clock of the search starts when this is created. `no_handler_raises` is always checked too.
    The clients' history is part of the state if the bounds say so, and by default only if some
    property is certain to read it.
    """

    def __init__(self, scenario: Scenario, properties: Sequence[Property], bounds: Bounds) -> None:
        self.scenario, self.bounds = scenario, bounds
        self.properties = [*properties, no_handler_raises(scenario)]
        self.history: bool = (
            any(prop.sort.is_of_clients for prop in properties)
            if bounds.history is None
            else bounds.history
        )
        # Those of its untimed runs. A replay that confirms one always keeps the history.
        self.rules = RunRules(RunKind.UNTIMED, bounds.within)
        self.starts = scenario.worlds
        self.tables = scenario.tables
        # Programs that talk to nodes are always checked for deadlocks.
        sees_ends = bool(self.tables.joint) or any(p.sort is Sort.QUIESCENT for p in properties)
        self.uses_up: bool = sees_ends if bounds.uses_up is None else bounds.uses_up
        record_hidden_state(scenario, self.tables, properties)
        record_sources()  # Building the scenario may have imported more of the user's modules.
        if self.uses_up or bounds.all_crashes:
            self.tables.include_all_crashes()
        self.tables.constrain(bounds.constrained)
        # The fault budgets that may be used in steps that this search omits.
        self.unseen_faults: tuple[str, ...] = ()
        # Coverage and checkpoints are read from the tables, which must then hold every step of each
        # local state, and not only the steps that were taken.
        self.needs_all_steps = bounds.coverage
        self.began, self.misses = time.perf_counter(), self.tables.misses

    @cached_property
    def checker(self) -> PropertyChecker:
        """The property checker of this search."""
        return self.checker_of(self.properties)

    def checker_of(self, properties: Sequence[Property]) -> PropertyChecker:
        """Return a new checker of `properties` for the states of this search."""
        return PropertyChecker(self.tables, properties, self.bounds.within, self.history)

    def bounds_left(self) -> Bounds:
        """Return the bounds for a part of this search that starts now, with the time left."""
        if self.bounds.seconds is None:
            return self.bounds
        left = self.bounds.seconds - (time.perf_counter() - self.began)
        return replace(self.bounds, seconds=max(1e-9, left))

    def setting_uses_up(self) -> AbstractContextManager[None]:
        """Return a context that sets whether delivering an ignored message is a step."""
        return self.tables.using_up(self.uses_up)

    @property
    def evaluators(self) -> list[gate.Evaluator]:
        """All that have called its properties or its state constraint."""
        return [self.checker]

    def audit(self, *, is_interrupted: bool = False) -> None:
        """Raise an error if its cached steps or results may be wrong; see `gate.audit`."""
        gate.audit(self.scenario, self.tables, self.evaluators, is_interrupted=is_interrupted)

    def report(
        self,
        exploration: Exploration,
        verdicts: Mapping[Property, Verdict],
        warnings: Sequence[str] = (),
    ) -> Report:
        """Return the report of a finished search, including the strategy's own `warnings`.

        Raises `DeterminismError` if handlers keep state outside their fields, and `PropertyError`
        if a property's result depends on anything but the worlds that it is given.
        """
        self.audit(is_interrupted=exploration.stopped == "interrupt")
        warnings = (*warnings, *notes_on(self.checker.answers))
        return Report(
            self.scenario,
            verdicts,
            exploration.worlds,
            exploration.steps,
            exploration.depth,
            time.perf_counter() - self.began,
            exploration.complete,
            exploration.stopped,
            self.tables.misses - self.misses,
            self.checker.evaluations,
            self.checker.quiescent_worlds,
            (*self.tables.assumptions, *warnings, *self.vacuity_notes(exploration)),
            self.reduction_text(exploration),
            exploration.in_full,
            self.starts_outside(exploration),
            self.tables.allows,
            ignored_of_links(self.tables, self.properties),
            held_fixed=self.tables.held_fixed,
            counts_sets=exploration.counts_sets,
        )

    def starts_outside(self, exploration: Exploration) -> int:
        """Return how many initial states were skipped because they are outside `within`."""
        within = self.bounds.within
        if within is None or not exploration.outside:
            return 0
        return sum(not within(world) for world in self.starts.values())

    def reduction_text(self, exploration: Exploration) -> str:
        """Describe the state-space reduction that was used, or return "" if there was none."""
        return ""

    def verdict(
        self,
        prop: Property,
        finding: Finding,
        schedule: tuple[Any, ...],
        start: str,
        shortest: bool = False,
        kind: RunKind = RunKind.UNTIMED,
    ) -> Verdict:
        """Return the verdict on `prop`, which `schedule` violates or, if it is `reachable`, meets.

        `start` names the initial state, and `shortest` says that no shorter schedule does so.
        """
        is_costly = self.tables.programs is not None and self.tables.programs.unhashed_size > 0
        is_evidence = is_companion(prop) and not schedule  # See `LiveWalks`.
        if is_costly and is_companion(prop) and not finding.reason:
            is_evidence = True  # It accuses nobody, so it is not worth one more replay.
        if not is_evidence and finding.reason not in (self.scenario.errors or ()):
            confirm_violation(prop, self.starts[start], schedule)
        prop = for_replay(prop, self.scenario)
        if is_costly:
            # The replay that has confirmed this costly run then also saves and draws it.
            prop.scenario.share_steps(self.scenario)
        if prop.sort is Sort.REACHABLE and not finding.reason:
            return goal_reached(prop, schedule, start, kind)
        return Broken(
            prop,
            reason=finding.reason,
            schedule=schedule,
            start=start,
            shortest=shortest,
            within=self.bounds.within,
            run_kind=kind,
        )

    def _was_a_node_down(self) -> bool:
        """Return whether a node was down in any visited state. A full disk alone does not count."""
        return any(fault_state.down for fault_state in self.tables.fault_budgets.values)

    def _unused_faults(self, is_complete: bool) -> list[Note]:
        """Return a note for each unused budget. If the search `is_complete`, some are doubts."""
        faults = self.tables.faults
        used = {name for at, name in enumerate(BUDGETS) if self.tables.fault_budgets.was_paid(at)}
        if faults.fills and not self._was_a_node_down():
            used.add("restarts")
        used.update(self.unseen_faults)
        # Without its crash or restart, a disk fault has another doubt; see `fault_limits.py`.
        impossible = [
            name
            for name, base in DISK_BUDGETS.items()
            if is_complete and getattr(faults, name) and base in used and name not in used
        ]
        expected = Facts(faults=BUDGETS.keys() - impossible)
        notes = evidence_notes(Facts(faults=used), expected, declared=faults)
        is_bounded = self.bounds.within is not None
        for name in impossible:
            notes.append(impossible_disk_fault(name, getattr(faults, name), is_bounded))
        return notes

    def vacuity_notes(self, exploration: Exploration) -> list[Note]:
        """Return the notes on faults never injected, and on properties with nothing to check."""
        # The runs of other models do not take their steps in the tables.
        is_of_nodes = not self.tables.has_programs and self.tables.declared.timing is None
        is_sample = exploration.stopped == "budget" and is_of_nodes
        if exploration.stopped is not None and not is_sample:
            return []
        is_certain = not (is_sample or self.tables.gap)
        # A liveness search does not go beyond a goal, which may be true from the start.
        sorts = {prop.sort for prop in self.properties} - {Sort.NO_RAISE, Sort.EVENTUALLY}
        # Programs tear their own files; see `vacuity/impossible_disk_faults.py`.
        is_complete = is_certain and bool(sorts) and not self.tables.has_programs
        found = [] if exploration.depth_limited else self._unused_faults(is_complete)
        if is_sample or is_of_suite(self.scenario):
            # A sample lists its faults anyway, and a suite has chosen them itself.
            found = [info(note.text) for note in found]
        if not any(history.completed for history in self.tables.histories.values):
            for prop in self.properties:
                if prop.sort.is_of_clients:
                    note = nothing_to_check(prop.name, "no client was ever answered")
                    found.append(vacuity_doubt(note, prop) if is_certain else note)
        if sorts and not (exploration.steps or exploration.depth_limited):
            found.append(self._lack_of_steps(is_certain))
        return found

    def _lack_of_steps(self, is_certain: bool) -> Note:
        note = vacuous("there is no step, so only the initial state was checked")
        # Several initial states may be all that the scenario is about.
        if not is_certain or len(self.starts) > 1 or is_of_suite(self.scenario):
            return note
        return doubt(note, "give a node an action, a timer or a message", waiver="no-steps")
