"""One search of `happysim check`: the properties of a scenario, under one policy."""

from __future__ import annotations

from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from happysim.front.policies import (
    loses_faults,
    policy_text,
)
from happysim.front.reporting.progress import Progress
from happysim.front.turns import for_each_property, in_turn
from happysim.search.check import explore
from happysim.spec.policy import Policy
from happysim.spec.property import Property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.verdict import Verdict


@dataclass
class ScenarioSearch:
    """The search of one scenario, with a turn now and then."""

    number: int
    scenario: Scenario
    properties: list[Property]
    path: Path
    budgets: dict[str, Any]
    policy: Policy | None
    report: Report | None = None

    @property
    def where(self) -> str:
        return f"{self.path}, {self.scenario}"

    @property
    def is_interrupted(self) -> bool:
        return self.report is not None and self.report.stopped == "interrupt"

    def key_of(self, prop: Property) -> tuple[int, int]:
        """Return the place of `prop` in the output. An exception of a handler comes last."""
        place = self.properties.index(prop) if prop in self.properties else len(self.properties)
        return self.number, place

    @property
    def policy_note(self) -> str:
        """The effective policy, if an option has changed it."""
        own = self.scenario.bounds.by
        if self.policy is None or self.policy is own:
            return ""
        text = f"{self.scenario}: by={policy_text(self.policy)}"
        if loses_faults(own, self.policy):
            text += f", then {policy_text(own)}, whose faults the first cannot inject"
        return text

    def turn(self, seconds: float | None, progress: Progress, noting: Scenario) -> Report:
        """Search for so many seconds, or as long as the options allow."""

        def search(policy: Policy | None, properties: list[Property]) -> Report:
            def limited(limit: float | None) -> Report:
                options = {**self.budgets, "seconds": limit, "by": policy, "progress": progress}
                return for_each_property(lambda some: explore(noting, *some, **options), properties)

            own = self.budgets["seconds"] or self.scenario.bounds.seconds
            return in_turn(limited, policy, own, seconds)

        report, declared = search(self.policy, self.properties), self.scenario.bounds.by
        if report.stopped in ("turn", "interrupt") or not loses_faults(declared, self.policy):
            return report
        rest = [p for p in self.properties if p.liveness.in_time and not _has_run(report[p])]
        if not rest:
            return report
        more = search(declared, rest)
        found = {prop: each for prop, each in more.verdicts.items() if _has_run(each)}
        stopped = more.stopped if more.stopped in ("turn", "interrupt") else report.stopped
        return replace(report, verdicts={**report.verdicts, **found}, stopped=stopped)


def _has_run(verdict: Verdict) -> bool:
    """Return whether a verdict comes with a run: a counterexample, or a witness."""
    return getattr(verdict, "schedule", None) is not None
