"""Vacuity checks: searches for the `Witness` of each invariant beside the invariant itself."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

from happysim.model.note import vacuous
from happysim.spec.policy import Capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.witness import Witness, witnesses_of
from happysim.worlds.world import World


class Witnesses:
    """The `reachable` companions of some properties. The caller of a search never sees them."""

    def __init__(self, properties: Sequence[Property], can: Capabilities) -> None:
        # A replay follows one run, and a solver would spend a query on each.
        owners = properties if can.uses_tables or can.is_timed else ()
        self.companions = {
            _companion(prop, witness): (prop, witness)
            for prop in owners
            if not prop.must_break
            for witness in witnesses_of(prop.function)
        }

    def hidden_from(self, progress: Any) -> Any:
        """Return a `progress` callback that is not told of the companions."""
        is_told = self.companions and hasattr(progress, "found")
        return _Filtered(progress, self.companions) if is_told else progress

    def applied(self, report: Report) -> Report:
        """Return `report` without the companions, and with a warning for each one not reached."""
        if not self.companions:
            return report
        verdicts = {p: each for p, each in report.verdicts.items() if p not in self.companions}
        is_cut_short = report.stopped == "interrupt" or (
            not report.complete and any(each.broken for each in verdicts.values())
        )
        warnings = [
            vacuous(f"{prop.name} is vacuous: {witness.lack}", witness.lack, prop.name)
            for companion, (prop, witness) in self.companions.items()
            if not (is_cut_short or report[companion].holds or report[prop].broken)
        ]
        return replace(report, verdicts=verdicts, warnings=(*warnings, *report.warnings))


def _companion(prop: Property, witness: Witness) -> Property:
    is_conjunction = hasattr(prop.function, "happysim_parts")

    def is_reached(world: World) -> bool:
        # If another part of a conjunction is violated, the search need not go on for this one.
        return witness.holds(world) or (is_conjunction and prop.function(world) is not True)

    return Property(Sort.REACHABLE, prop.scenario, is_reached, prop.name)


class _Filtered:
    def __init__(self, progress: Any, hidden: dict[Property, Any]) -> None:
        self._progress, self._hidden = progress, hidden

    def __call__(self, counts: Any) -> None:
        self._progress(counts)

    def found(self, prop: Property, verdict: Callable[[], Any]) -> None:
        if prop not in self._hidden:
            self._progress.found(prop, verdict)
