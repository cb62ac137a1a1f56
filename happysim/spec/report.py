"""Report: the verdicts and statistics of one search of one scenario."""

from __future__ import annotations

import enum
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from happysim.content.plain_text import count_of
from happysim.model.note import (
    SHARED_DRAW,
    UNIQUE_DRAWS,
    Note,
    NoteKind,
    answered,
    as_notes,
)
from happysim.sandbox.watchdog import Hang
from happysim.spec.assumptions import assumption
from happysim.spec.coverage import Coverage
from happysim.spec.declarations.call_sites import guarded_truth
from happysim.spec.evidence import Evidence
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import INTERRUPTED, stop_in
from happysim.spec.verdict import Unknown, Verdict, without_doubts

# A note for the verdict on one property, as a stage after the search returns it.
OwnNote = tuple[Property, Note]
# The details of the assumptions that can make correct code violate a property.
_MAY_ACCUSE = (SHARED_DRAW,)
_NOT_VARIED = Note(
    NoteKind.ASSUMPTION, "only one value was tried for each UUID and token", "one value per UUID"
)


def _with_causes(verdict: Verdict, assumed: list[Note]) -> Verdict:
    """Return `verdict` with a warning for each of `assumed` that may be why it is a violation."""
    if not verdict.broken or verdict.schedule is None or not assumed:
        return verdict
    causes = (Note(NoteKind.WARNING, f"possible cause: {e}", detail=e.detail) for e in assumed)
    others = (each for each in verdict.notes if each.detail not in _MAY_ACCUSE)
    return replace(verdict, notes=(*others, *causes))


class JobOutcome(enum.Enum):
    """How a job of a long check has ended."""

    CLEAN = "clean"
    """It made all its runs, and found no violation."""
    FOUND = "found"
    """It found a violation, or an exception in a handler."""
    CUT = "cut"
    """Its limit on time or memory ended it. The end of the whole check does not count."""
    HUNG = "hung"
    """A call of the checked code did not return."""
    DIED = "died"
    """Its process died twice, as after a segmentation fault."""
    RAISED = "raised"
    """An error ended it, such as an exception in a property."""


@dataclass(frozen=True)
class JobTotals:
    """What the jobs of a long check have added to one search; see `check(duration=...)`.

    Attributes:
        seed: The seed of the check.
        jobs: The number of jobs.
        runs: The number of their runs.
        steps: The number of their steps.
        last_new: The number of the last job that saw states which no earlier one had seen.
        found: By the name of each property that a job has decided, the number of that job.
        outcomes: For each way in which jobs have ended, their number.
    """

    seed: int = 0
    jobs: int = 0
    runs: int = 0
    steps: int = 0
    last_new: int = 0
    found: Mapping[str, int] = field(default_factory=dict)
    outcomes: Mapping[JobOutcome, int] = field(default_factory=dict)

    @property
    def unfinished(self) -> dict[JobOutcome, int]:
        """Those of `outcomes` with which jobs have not made all their runs."""
        whole = JobOutcome.CLEAN, JobOutcome.FOUND
        return {
            each: self.outcomes[each] for each in JobOutcome if each in self.outcomes.keys() - whole
        }

    @property
    def has_new_states(self) -> bool:
        """Whether the later half of the jobs still saw new states."""
        return 2 * self.last_new > self.jobs

    @property
    def outlook(self) -> str:
        """For the engine: `has_new_states` in words."""
        if self.has_new_states:
            return "new states were still turning up"
        return f"no new state turned up after job {self.last_new:,}"

    def __str__(self) -> str:
        jobs = "1 job" if self.jobs == 1 else f"{self.jobs:,} jobs"
        if unfinished := self.unfinished:
            jobs += f" ({', '.join(f'{count:,} {how.value}' for how, count in unfinished.items())})"
        return (
            f"{jobs}, {count_of(self.runs, 'run')}, {count_of(self.steps, 'step')}; {self.outlook}"
        )


@dataclass(frozen=True)
class Report:
    """The verdicts and statistics of one search. `report[prop]` is the verdict on a property.

    `worlds`, `generated` and `depth` are what TLC calls distinct states, states generated and
    diameter. Before you compare them with another tool, read `happysim guide coming-from`.

    Attributes:
        scenario: The scenario that was searched.
        verdicts: The verdict on each property. If a handler raised, that has its own verdict.
        worlds: The number of distinct states visited.
        steps: The number of transitions taken, including those to states already visited.
        depth: The depth of the farthest state, where the initial state has depth 1. For `dfs`
            without deepening, the length of the longest path. A simulation repeats `runs` here.
        seconds: The duration of the search.
        complete: True if every state within the bounds was visited.
        stopped: What ended the search early, such as `"worlds"`, `"seconds"`, `"budget"`,
            `"memory"`, `"worker"` (one died) or `"interrupt"`, or None.
        handler_calls: The number of times that the protocol's Python code ran.
        evaluations: The number of times that a property's function ran.
        quiescent_worlds: The number of quiescent states that were checked.
        warnings: Warnings, for example about properties that hold vacuously.
        reduction: The state space reduction that was used, or an empty string.
        in_full: The number of states without symmetry reduction. None if it was not used, or the
            number is not known.
        starts_outside: The number of initial states that `within` excluded.
        allows: The side effects that the scenario allowed. See `World.of`.
        links: The link behaviour that the search ignored: `"loses"` or `"duplicates"`.
        runs: The number of random or simulated runs.
        handlers: For each of your handlers, whether it ran in a search or a random run.
        coverage: With `coverage=True`, the messages, timers, actions, faults and branches that were
            exercised. Its `never` lists those that were not, and `|` merges two.
        held_fixed: For programs and adopted objects, the nondeterminism that was not varied.
        is_simulated: True if the runs were in virtual time.
        evidence: What happened in the runs of a suite's scenario or of programs, or None.
        jobs: What the jobs of a long check have added, or None.
        checkpoint: The file for `bfs(resume=...)`, if the search is unfinished and has one.
        levels: The length up to which a breadth-first search has tried all runs, or 0.
        counts_sets: True if `worlds` counts sets of states. Then `depth` is not a number of steps.
        runs_beside_graph: For an undecided monitor or liveness property, the runs that took turns
            with the search of its graph. They are not in `runs`.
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
    held_fixed: tuple[str, ...] = ()
    is_simulated: bool = False
    evidence: Evidence | None = None
    jobs: JobTotals | None = None
    checkpoint: str | None = field(default=None, compare=False, repr=False)
    levels: int = field(default=0, compare=False, repr=False)
    counts_sets: bool = field(default=False, compare=False, repr=False)
    runs_beside_graph: int = field(default=0, compare=False, repr=False)

    def __post_init__(self) -> None:
        notes = self._answered(self.warnings, NoteKind.WARNING)
        assumed = [each for each in notes if each.kind in (NoteKind.ASSUMPTION, NoteKind.ACCEPTED)]
        held_fixed = self._answered([*self.held_fixed, *assumed], NoteKind.ASSUMPTION)
        object.__setattr__(self, "warnings", tuple(e for e in notes if e not in assumed))
        if any(each.detail == SHARED_DRAW for each in held_fixed):
            held_fixed = tuple(_NOT_VARIED if e.detail == UNIQUE_DRAWS else e for e in held_fixed)
        if causes := [each for each in held_fixed if each.detail in _MAY_ACCUSE]:
            verdicts = {prop: _with_causes(each, causes) for prop, each in self.verdicts.items()}
            object.__setattr__(self, "verdicts", verdicts)
        object.__setattr__(self, "held_fixed", held_fixed)

    def _answered(self, texts: Iterable[str], kind: NoteKind) -> tuple[Note, ...]:
        """Return `texts` as notes, by default of this `kind`, and accept those that it `allows`."""
        return tuple(answered(note, self.allows) for note in as_notes(texts, kind))

    def __getitem__(self, prop: Property) -> Verdict:
        return self.verdicts[prop]

    def __bool__(self) -> bool:
        """True, but an assertion raises `TypeError` unless each verdict is the expected one."""
        for prop, verdict in self.verdicts.items():
            if not (verdict.broken if prop.must_break else verdict.holds):
                # The search ends without a verdict on exceptions once all properties are decided.
                if prop.sort is Sort.NO_RAISE and verdict.unknown and len(self.verdicts) > 1:
                    continue
                problem = f"{prop.name}: {verdict}; test `report[prop].holds`, not the report"
                return guarded_truth(sys._getframe(1), problem, warns=True)
        return True

    @classmethod
    def empty(cls, scenario: Scenario, properties: Iterable[Property], stopped: str) -> Report:
        """For the engine: return the report of a search that was `stopped` before any result."""
        verdicts = {prop: Unknown(prop, reason=INTERRUPTED) for prop in properties}
        return cls(scenario, verdicts, 0, 0, 0, 0.0, complete=False, stopped=stopped)

    @property
    def undecided(self) -> list[Property]:
        """For the engine: the properties that more runs may decide, unless a handler raised."""
        if any(prop.sort is Sort.NO_RAISE and e.broken for prop, e in self.verdicts.items()):
            return []
        return [
            prop
            for prop, verdict in self.verdicts.items()
            if prop.sort is not Sort.NO_RAISE and without_doubts(verdict).unknown
        ]

    @property
    def has_failure(self) -> bool:
        """For the engine: whether a property is violated that is not meant to be."""
        return any(each.broken and not each.of.must_break for each in self.verdicts.values())

    @property
    def has_hung(self) -> bool:
        """For the engine: whether a call or a turn that did not return has ended the search."""
        return any(isinstance(getattr(note, "detail", None), Hang) for note in self.warnings)

    def with_warnings(self, texts: Iterable[str]) -> Report:
        """For the engine: return a copy that also has the warnings `texts`, each once."""
        new = as_notes((text for text in texts if text not in self.warnings), NoteKind.WARNING)
        return replace(self, warnings=(*self.warnings, *new)) if new else self

    def with_notes(self, notes: Iterable[OwnNote]) -> Report:
        """For the engine: return a copy whose verdicts also have their `notes`, each once."""
        verdicts = dict(self.verdicts)
        for prop, note in notes:
            if note not in verdicts[prop].notes:
                verdicts[prop] = replace(verdicts[prop], notes=(*verdicts[prop].notes, note))
        return replace(self, verdicts=verdicts)

    def with_assumptions(self, notes: Iterable[Note]) -> Report:
        """For the engine: return a copy that also holds fixed what `notes` say, each once."""
        new = [note for note in notes if note not in self.held_fixed]
        return replace(self, held_fixed=(*self.held_fixed, *new))

    def stopped_by(self, cause: str) -> Report:
        """For the engine.

        Return a copy whose `stopped` and `Unknown` verdicts give `cause` as the reason for
        stopping.
        """

        def reworded(verdict: Verdict) -> Verdict:
            if isinstance(verdict, Unknown) and (stop := stop_in(verdict.reason)):
                return replace(verdict, reason=replace(stop, cause=cause, advice="").reason)
            return verdict

        verdicts = {prop: reworded(each) for prop, each in self.verdicts.items()}
        return replace(self, verdicts=verdicts, stopped=cause)

    @property
    def assumption(self) -> str:
        """The unchecked assumptions about handlers and links, or an empty string."""
        return assumption(self.allows, self.links, is_drawn=self.scenario.is_drawn)

    @property
    def notes(self) -> tuple[Note, ...]:
        """The assumptions and warnings of all verdicts."""
        hints = self.evidence.hints(self.scenario) if self.evidence else ()
        texts = filter(None, (self.assumption, *self.held_fixed, *self.warnings, *hints))
        return self._answered(texts, NoteKind.ASSUMPTION)

    def notes_on(self, prop: Property) -> tuple[Note, ...]:
        """Return the notes that qualify the verdict on `prop`."""
        return tuple(note for note in self.notes if note.concerns(prop.name))

    @property
    def generated(self) -> int:
        """The number of states generated: the initial states, plus one for each step."""
        return self.steps + len(self.scenario.worlds) - self.starts_outside
