"""Lets a search of programs make the adversarial runs of `sim/adversary/`, in virtual time."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import cache
from math import inf
from typing import Any

from happysim.content.plain_text import count_of
from happysim.errors import HappysimError, ScenarioError
from happysim.model.program_form import ON_LINKS
from happysim.search.engines import ADVERSARY
from happysim.search.runs.work import budget_of_timed_programs
from happysim.spec.budget import Budget, Decision
from happysim.spec.property import Property
from happysim.spec.scenario import Bounds, Scenario

# The steps of all runs if nothing else limits them.
_STEPS = 100_000
_NO_LATE_REPLY = (
    "a packet took at most {most:g} s, so none was late for a sleep or timeout of {scale:.3g} s; "
    "to allow more, write program(..., latency=(0, 1)) or World.of(..., timing=Timing())"
)


def adversarial(bounds: Bounds) -> Bounds:
    """Return `bounds` with adversarial runs in place of its strategy; `max_worlds` counts steps.

    Raises `ScenarioError` if that strategy only searches states, or there is a state constraint.
    """
    from happysim.sim.adversary.program_runs import Adversarial  # noqa: PLC0415 - seldom needed

    own = ADVERSARY.arguments(bounds.by)
    if "seed" not in own or bounds.has_size_bound:
        raise ScenarioError(
            "programs in a world with timing= or cuts= run in virtual time, and their states are "
            "not searched; use the default strategy, guided() or swarm(), without within="
        )
    has_limit = "runs" in own or bounds.has_time_limit or bounds.budget is not None
    own = {"runs": 10**9, **own, "steps_max": bounds.max_worlds or (inf if has_limit else _STEPS)}
    if bounds.budget is not None:
        own["steps_after_budget"] = _STEPS
    policy = Adversarial(checks_each=True, work_of=budget_of_timed_programs, **own)
    return replace(bounds, by=policy)


class _BudgetPart:
    """The budget of runs that are one part of a search. `ask_budget` decides for the `whole`."""

    __reduce__ = Budget.__reduce__

    def __init__(self, whole: Budget, ask_budget: Callable[[], Decision]) -> None:
        self._whole = whole
        self._ask_budget = ask_budget
        self.notes = whole.notes
        self.work = 0
        self.undecided: Callable[[], list[Property]] | None = None

    @property
    def used(self) -> float:
        """See `Budget`."""
        return self._whole.used

    def decide(
        self, work: int, undecided: Callable[[], list[Property]], outlook: object
    ) -> Decision:
        """See `Budget`."""
        self.work = work
        self.undecided = undecided
        return self._ask_budget()


class AdversarialRuns:
    """Adversarial runs for a world without a timing, in which packets take their programs' latency.

    `found` has their verdicts, and `notes` say what they have left out. They have taken `steps`.
    They cannot pause, so they call `ask_budget` after each run.
    """

    outlook, summary, runs, notes, found = "", "", 0, tuple[str, ...](), dict[Any, Any]()
    steps = 0

    def __init__(
        self,
        scenario: Scenario,
        properties: Any,
        bounds: Bounds,
        ask_budget: Callable[[], Decision],
    ) -> None:
        self._part = _BudgetPart(bounds.budget, ask_budget) if bounds.budget else None
        bounds = replace(bounds, budget=self._part)
        scenario = replace(scenario, form=ON_LINKS, errors=None)
        policy: Any = adversarial(replace(bounds, budget=None)).by
        self._series = cache(lambda: policy.series(policy, scenario, properties, bounds, None))

    @property
    def budget_work(self) -> int:
        """See `Participant`."""
        return self._part.work if self._part else 0

    def without_findings(self, properties: list[Property]) -> list[Property]:
        """Return `properties` without those that a run of the current turn has decided."""
        if self._part is None or self._part.undecided is None:
            return properties
        undecided = set(self._part.undecided())
        return [prop for prop in properties if prop in undecided]

    def advance(self, steps: int, steps_if_finite: int) -> None:
        """Make runs until all have taken `steps`, or `steps_if_finite` if the programs end."""
        try:
            series = self._series()
            series.steps_max = steps if series.knobs.probe.rate else steps_if_finite
            if series.handled >= series.steps_max:
                return
            report, declared = series.report(), series.scenario.tables.declared
        except HappysimError as error:
            self.notes = (f"timed runs were given up: {error}",)
            return
        finally:
            if self._part is not None:
                self._part.undecided = None
        if report.stopped == "interrupt":
            raise KeyboardInterrupt
        self.steps, self.runs = report.steps, report.runs
        self.summary = count_of(report.runs, "timed run")
        self.found = {p: v for p, v in report.verdicts.items() if getattr(v, "schedule", None)}
        most = min(declared.latency_ns(name, name)[1] for name in declared.programs) / 1e9
        scales = series.knobs.probe.scales
        longer = [e / 1e9 for e in scales if e > 2e9 * most and declared.programs[1:]]
        self.notes = tuple(_NO_LATE_REPLY.format(most=most, scale=each) for each in longer[:1])
