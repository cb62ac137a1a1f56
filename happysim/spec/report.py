"""Report: what one search of one scenario found."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from happysim.spec.assumed import assumption
from happysim.spec.coverage import Coverage
from happysim.spec.property import Property
from happysim.spec.scenario import Scenario
from happysim.spec.stopped import stop_in
from happysim.spec.verdict import Unknown, Verdict


@dataclass(frozen=True)
class Report:
    """The verdicts of one search, and its measure.

    `worlds` were visited, `steps` taken (a step back to a known world counts), the farthest world
    lay at `depth` (the first has depth 1; depth first it is the length of the longest path taken).
    `handler_calls` says how often Python code of the protocol had to run, `evaluations` that of the
    properties. `warnings` name what was vacuous.
    `reduction` says which worlds were taken together; empty where each was visited. `in_full` is
    how many worlds there are where one was visited of those that differ only by which of some
    symmetric nodes is which; None in any other search, and where that number is not known.
    `starts_outside` is how many of the first worlds an exhaustive search left out by `within`.
    `allows` names what handlers were allowed to reach; nothing depends on it, says the scenario.
    `links` says what links do to messages in time, and did not do here: "loses", "duplicates".
    `runs` counts random and simulated runs. A simulation has no depth, and repeats `runs` there.
    `handlers` says of each of your own whether it ever ran in a search or a random run.
    `coverage` says what never happened, if that was asked for.
    """

    scenario: Scenario
    verdicts: Mapping[Property, Verdict]
    worlds: int
    steps: int
    depth: int
    seconds: float
    complete: bool
    stopped: str | None = None
    handler_calls: int = 0
    evaluations: int = 0
    quiescent_worlds: int = 0
    warnings: tuple[str, ...] = ()
    reduction: str = ""
    in_full: int | None = None
    starts_outside: int = 0
    allows: tuple[str, ...] = ()
    links: tuple[str, ...] = ()
    runs: int = 0
    handlers: Mapping[str, bool] = field(default_factory=dict)
    coverage: Coverage | None = None
    # Of programs: what was not varied. It is said with a verdict, and warns of nothing.
    held_fixed: tuple[str, ...] = ()
    is_simulated: bool = False

    def __getitem__(self, prop: Property) -> Verdict:
        return self.verdicts[prop]

    def stopped_by(self, cause: str) -> Report:
        """Return the report with `cause` as what stopped the search, in its verdicts too."""

        def reworded(verdict: Verdict) -> Verdict:
            if isinstance(verdict, Unknown) and (stop := stop_in(verdict.reason)):
                return replace(verdict, reason=replace(stop, cause=cause, advice="").reason)
            return verdict

        verdicts = {prop: reworded(each) for prop, each in self.verdicts.items()}
        return replace(self, verdicts=verdicts, stopped=cause)

    @property
    def assumption(self) -> str:
        """What the verdicts assume of handlers and links, and nobody has checked; or nothing."""
        return assumption(self.allows, self.links, is_drawn=self.scenario.is_drawn)

    @property
    def notes(self) -> tuple[str, ...]:
        """What goes with each verdict: what was assumed, and what was vacuous."""
        return tuple(filter(None, (self.assumption, *self.held_fixed, *self.warnings)))

    @property
    def generated(self) -> int:
        """Worlds generated, as other tools count: the first ones, and one for each step."""
        return self.steps + len(self.scenario.worlds) - self.starts_outside
