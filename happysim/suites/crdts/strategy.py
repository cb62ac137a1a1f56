"""The strategy of the CRDT suites: an exhaustive search of short executions, and random long ones.

1. A small breadth-first search finds shallow bugs, and code that is not deterministic.
2. `closure.py` proves the laws, or suspects some of them.
3. `sample.py` makes long executions. If the proof is slow, they come after its first seconds.
4. The breadth-first search decides the suspected laws that the sample has not found violated.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field, fields, replace
from typing import Any, ClassVar

from happysim.content.plain_text import count_of
from happysim.kernel.contract import Exploration
from happysim.model.choice import Choice, Kind
from happysim.model.note import Note, NoteKind, SampledBeyondBound, doubt, hint, info
from happysim.model.uncaught import set_aside
from happysim.sandbox.watchdog import interruptible
from happysim.search.checked_search import CheckedSearch
from happysim.search.schedule import follow_under
from happysim.search.stages.beyond_bound import note_beyond_bound
from happysim.search.strategies.bfs import Bfs
from happysim.search.turn_loop import TurnLoop, Turns
from happysim.spec import gate
from happysim.spec.budget import BudgetSample
from happysim.spec.constraint import combined
from happysim.spec.evidence import count_run
from happysim.spec.evidence_rule import nothing_to_check
from happysim.spec.property import Property, Sort
from happysim.spec.report import Report
from happysim.spec.run_rules import RunKind, RunRules
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.stop_reason import HANDLER_RAISED, Stop, after_runs
from happysim.spec.verdict import Broken, Unknown, Verdict, found_after
from happysim.spec.witness import witnesses_of
from happysim.suites.crdts.closure import Closure
from happysim.suites.crdts.counterexamples import counterexample
from happysim.suites.crdts.executions import UPDATES_MAX
from happysim.suites.crdts.laws import Law, law_of
from happysim.suites.crdts.rejections import Origin, Rejection
from happysim.suites.crdts.replicas import data_type_of, few_operations
from happysim.suites.crdts.sample import RUNS, Sample
from happysim.suites.crdts.sampler import in_sandbox

# The states of the first search, and of those for suspected laws before and after the sample.
_FIRST_STATES, _QUICK_STATES, _STATES_MAX = 100, 2000, 200_000
# Those for suspected laws if opaque replicas are merged, which takes some 10 ms for each state.
_OPAQUE_QUICK_STATES = 200
_OPAQUE_STATES_MAX = 1000
# In nominal microseconds: the work of the proof before the sample, and its limit.
_FIRST_WORK, _WORK_MAX = 5_000_000, 30_000_000
# If the user's code is far slower than its price, these CPU seconds end the proof and the sample.
_PROOF_SECONDS_MAX, _SAMPLE_SECONDS_MAX = 60.0, 30.0


@dataclass(frozen=True, repr=False)
class CrdtSearch(Bfs):
    """See the module. The options of `bfs` apply to its breadth-first search.

    Attributes:
        runs: The number of random executions, or None for a default that suits the class.
        only_samples: Whether it leaves out the exhaustive search, as the jobs of a long check do.
    """

    seed: int = 1
    runs: int | None = None
    workers: int | None = field(default=None, compare=False)
    only_samples: bool = False

    # See `Capabilities`. It ends by itself, so a pause would only make it start again.
    can_pause: ClassVar[bool] = False
    checks_vacuity: ClassVar[bool] = True

    def __repr__(self) -> str:
        return f"the search of a CRDT suite, with the seed {self.seed}"

    def sample_beyond_bound(self) -> CrdtSearch:
        """See `Capabilities`."""
        return replace(self, only_samples=True, runs=self.runs or RUNS // 4)

    @property
    def plain(self) -> Bfs:
        """The breadth-first search with the user's options."""
        return Bfs(**{option.name: getattr(self, option.name) for option in fields(Bfs)})

    def explore(
        self,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None = None,
    ) -> Report:
        """See `Policy`."""
        if not any(map(law_of, properties)):
            return self.plain.explore(scenario, properties, bounds, progress)
        return _Search(self, CheckedSearch(scenario, properties, bounds), progress).report()


def _with_rejects_hint(verdict: Verdict) -> Verdict:
    """Add a hint to the `verdict` on exceptions if an update, the only action, has raised one."""
    if isinstance(verdict, Broken) and verdict.schedule and verdict.schedule[-1].kind is Kind.ACT:
        text = "if the update raises this on purpose, as a precondition, pass its class as rejects="
        return replace(verdict, notes=(*verdict.notes, hint(text)))
    return verdict


class _TooSlow(Exception):
    """The default sample has reached its limit on CPU time."""


class _Search(TurnLoop):
    """One search by `policy`, in the context `search`."""

    def __init__(
        self, policy: CrdtSearch, search: CheckedSearch, progress: Callable[[Any], None] | None
    ) -> None:
        super().__init__(search, progress)
        self._policy = policy
        self._search = search
        self._data_type = data_type_of(search.starts[""])
        *self._properties, self._no_raise = search.properties
        self._laws = {prop: law for prop in self._properties if (law := law_of(prop))}
        self._laws[self._no_raise] = Law.NO_EXCEPTION
        self._verdicts: dict[Property, Verdict] = {}
        self._warnings: list[str] = []
        self._runs_to: dict[Origin, Sequence[Choice]] = {}
        self._assumed: set[str] = set()
        # The latest report of a breadth-first search, and the other two parts once they have begun.
        self._searched: Report | None = None
        self._closure: Closure | None = None
        self._sample: Sample | None = None
        self._is_capped = False

    def searching(self) -> AbstractContextManager[None]:
        return interruptible(math.inf)  # Its parts have their own patience.

    def undecided(self) -> list[Property]:
        """Return the properties that are not violated. The sample goes on for those that hold."""
        broken = [prop for prop, verdict in self._verdicts.items() if verdict.broken]
        return [prop for prop in self._search.properties if prop not in broken]

    @property
    def runs(self) -> int:
        return self._sample.runs.total() if self._sample else 0

    def conclude(self) -> Report:
        stopped = self.stopped
        verdicts = {prop: self._verdict(prop, stopped) for prop in self._search.properties}
        counts = self.counts()
        counts.stopped = stopped or counts.stopped
        if counts.stopped is None and any(each.unknown for each in verdicts.values()):
            counts.stopped = "done" if self._has_violation else "runs"
        warnings = [*self._warnings, *sorted(self._assumed), *self._sample_warnings()]
        if stopped is None and not self._policy.only_samples:
            warnings += self._vacuity_notes(verdicts)
        report = self._search.report(counts, verdicts, warnings)
        if self._sample:
            for happened, count in self._sample.runs.items():
                for _ in range(count):
                    count_run(self.bounds, happened)
        unique = dict.fromkeys(report.warnings)
        return replace(report, runs=self.runs, warnings=tuple(unique))

    def turns(self) -> Turns:
        if self._policy.only_samples:
            self._make_runs()
        elif self._needs_plain_search:
            self._search_states(self._policy.plain, self._properties, self.bounds.max_worlds)
            if not self._has_violation:
                self._make_runs()
        else:
            is_timed = self.bounds.has_time_limit
            self._search_states(Bfs(), self._properties, _FIRST_STATES)
            yield from self._prove(_FIRST_WORK)
            quick = _QUICK_STATES
            most = _STATES_MAX
            work_max = _WORK_MAX
            if self._closure is not None and self._closure.merges_opaque:
                quick = _OPAQUE_QUICK_STATES
                most = _OPAQUE_STATES_MAX
                # Each further update takes many times the work of all before it.
                if self._closure.updates_covered < self._data_type.definition.operations - 1:
                    work_max = _FIRST_WORK
            self._search_states(Bfs(), self._suspects(), quick)
            if self._suspects() or not self._has_violation:
                self._make_runs()
            if not self._has_violation:
                yield from self._prove(math.inf if is_timed else work_max)
            self._search_states(self._policy.plain, self._suspects(), None if is_timed else most)

    @property
    def _needs_plain_search(self) -> bool:
        """Whether an option or a property concerns global states, which the closure lacks."""
        if self._has_own_bound or self.bounds.max_worlds or self.bounds.coverage:
            return True
        has_others = any(prop not in self._laws for prop in self._properties)
        return has_others or replace(self._policy.plain, executor=None) != Bfs()

    @property
    def _has_own_bound(self) -> bool:
        return self.bounds.within is not few_operations or self.bounds.max_depth is not None

    @property
    def _has_violation(self) -> bool:
        return any(verdict.broken for verdict in self._verdicts.values())

    @property
    def _has_raised(self) -> bool:
        return self._no_raise in self._verdicts and self._verdicts[self._no_raise].broken

    def _unproved(self) -> list[Property]:
        known = self._verdicts
        return [prop for prop in self._properties if prop not in known or known[prop].unknown]

    def _suspects(self) -> list[Property]:
        """Return the undecided properties that the closure suspects."""
        if self._closure is None or self._has_raised:
            return []
        return [prop for prop in self._unproved() if self._laws[prop] in self._closure.suspected]

    # -- the exhaustive search ---------------------------------------------------------------------

    def _search_states(self, policy: Bfs, properties: list[Property], most: int | None) -> None:
        """Check `properties` breadth first, in at `most` so many states."""
        if not properties:
            return
        bounds = replace(self._search.bounds_left(), max_worlds=most, by=policy)
        report = policy.explore(self._search.scenario, properties, bounds, self.progress)
        self._searched = report
        is_users_limit = most == self.bounds.max_worlds
        for prop, verdict in report.verdicts.items():
            if is_users_limit or not verdict.unknown:
                if prop.sort is Sort.NO_RAISE:
                    self._verdicts[self._no_raise] = _with_rejects_hint(verdict)
                else:
                    self._verdicts[prop] = verdict
        if is_users_limit:
            self._warnings += [*report.warnings, *report.held_fixed]
        if report.stopped not in (None, "done", "worlds"):
            self.stop(report.stopped)

    def _prove(self, work_max: float) -> Turns:
        """Go on with the closure until it has done `work_max`."""
        if self._has_raised or not self._unproved():
            return
        if self._closure is None:
            laws = [self._laws[prop] for prop in self._unproved()]
            self._closure = Closure(self._data_type, laws, self._assumed)
        closure = self._closure
        end = time.process_time() + _PROOF_SECONDS_MAX * work_max / _WORK_MAX
        with interruptible():
            while closure.laws and not closure.is_complete and closure.work < work_max:
                if time.process_time() > end:
                    self._is_capped = True
                    break
                in_sandbox(closure.step)
                yield
        if closure.is_complete:
            proved = [prop for prop in self._unproved() if self._laws[prop] in closure.laws]
            covered = gate.Covered(
                scenario=self._search.scenario,
                tables=self._search.tables,
                evaluators=self._search.evaluators,
                has_start=True,  # The suite's own constraint limits only the number of updates.
                has_raised=self._has_raised,
                subsumes=gate.Subsumes.LOSSES,
                bounds="the state constraint",
            )
            self._verdicts |= gate.verdicts_on([*proved, self._no_raise], covered)

    def counts(self) -> Exploration:
        """Return the counts of the exhaustive search, or those of the sample if there is none."""
        searched, closure = self._searched, self._closure
        if searched is None:
            return Exploration(worlds=1, steps=self._sample.steps if self._sample else 0, depth=1)
        if closure is None:
            stopped = searched.stopped if self._needs_plain_search else None
            return Exploration(searched.worlds, searched.steps, searched.depth, stopped=stopped)
        worlds, steps = searched.worlds + closure.states, searched.steps + closure.deliveries
        return Exploration(worlds, steps, searched.depth)

    # -- the sample --------------------------------------------------------------------------------

    def _make_runs(self) -> None:
        """Make the random executions, for the laws that are not known to be violated."""
        policy = self._policy
        laws = {prop: law for prop, law in self._laws.items() if prop in self.undecided()}
        end = time.process_time() + (math.inf if policy.runs else _SAMPLE_SECONDS_MAX)

        def tick() -> None:
            self.pause()
            if time.process_time() > end:
                raise _TooSlow

        with interruptible():
            sample = self._sample = Sample(self._data_type, laws.values(), policy.seed)
            try:
                sample.run(policy.runs, policy.workers, policy.executor, tick)
            except _TooSlow:
                text = f"the random runs were ended after {_SAMPLE_SECONDS_MAX:g} CPU seconds"
                text += ", so their number depends on the machine"
                self._warnings.append(info(text))
        for prop, law in laws.items():
            if law in sample.violations:
                searched = replace(prop, scenario=self._search.scenario)
                found = counterexample(searched, sample.sampler.subject, sample.violations[law])
                if found is not None:
                    self._record(prop, found_after(found, sample.runs.total() + 1, Unit.RUNS))
        if not self._has_violation:
            self._find_runs_to_rejections(sample)

    def _find_runs_to_rejections(self, sample: Sample) -> None:
        """Find a short run to each exception that only `sample` has seen, and has skipped."""
        for origin, rejection in sample.rejections.items():
            if rejection.steps and (shrunk := sample.run_to(origin)):
                found = counterexample(self._no_raise, *shrunk)
                if found is not None:
                    self._runs_to[origin] = found.schedule

    def _record(self, prop: Property, broken: Broken) -> None:
        """Take the violation of `prop` as its verdict, unless `assuming` rules its run out."""
        scenario = broken.of.scenario
        rules = RunRules(RunKind.UNTIMED, self.bounds.assumption)
        if rules.constraint is not None:
            start = scenario.worlds[""]
            run = follow_under(rules, start, broken.schedule, broken.of, skip_missing=True)
            if run.wrong is None:
                return
            within = combined(few_operations, self.bounds.assuming)
            broken = replace(broken, reason=run.wrong, schedule=run.schedule, within=within)
        definition = self._data_type.definition
        arguments = dict(scenario.arguments)
        notes = []
        operations = arguments.get("operations", definition.operations)
        if definition.are_operations_given and operations > definition.operations:
            notes.append(note_beyond_bound(f"operations={definition.operations}", scenario))
        own = len(definition.ids)
        if (replicas := arguments.get("replicas", own)) > own:
            text = f"this run has {replicas} replicas; if the class is made for {own}, give"
            notes.append(hint(f"{text} replicas={own}"))
        self._verdicts[prop] = self.found[prop] = replace(broken, notes=tuple(notes))
        self.take_findings()

    def _sample_warnings(self) -> list[str]:
        warnings: list[str] = []
        rejections = dict(self._data_type.rejections)
        if self._sample is not None:
            warnings += sorted(self._sample.assumed)
            rejections |= self._sample.rejections
        for origin in sorted(rejections):
            warnings.append(self._note_on(origin, rejections[origin]))
        return warnings

    def _note_on(self, origin: Origin, rejection: Rejection) -> Note:
        """Return the note on an exception with which an update was skipped."""
        text = f"{self._data_type.definition.updates[origin.update].label} raised {origin.kind}"
        if rejection.message:
            text += f": {rejection.message.splitlines()[0]}"
        if origin.place:
            text += f" ({origin.place})"
        if not rejection.steps:
            return set_aside(f"{text}; that counts as a precondition, so such calls were skipped")
        remedy = f"if that is a precondition, pass rejects={origin.kind}"
        schedule = self._runs_to.get(origin)
        if schedule is None:
            return set_aside(f"{text} in a long run, which skipped it; {remedy}")
        run = f"a run of {count_of(len(schedule), 'step')}: {'; '.join(map(str, schedule))}"
        return doubt(Note(NoteKind.UNHANDLED, f"{text}. It ends {run}"), remedy)

    def _vacuity_notes(self, verdicts: dict[Property, Verdict]) -> list[Note]:
        """Return a note on each update that has changed no replica. It is a doubt in a proof."""
        if self._sample is None or self._has_violation:
            return []
        idle = self._sample.idle_updates(self._closure.effective if self._closure else ())
        notes = []
        for prop in self._laws:
            for index, witness in enumerate(witnesses_of(prop.function)):
                if index in idle and not prop.must_break:
                    note = nothing_to_check(prop.name, witness.lack)
                    answer = "give that update arguments that take effect, or leave it out"
                    notes.append(doubt(note, answer) if verdicts[prop].holds else note)
        return notes

    # -- verdicts ----------------------------------------------------------------------------------

    def _verdict(self, prop: Property, stopped: str | None) -> Verdict:
        """Return the verdict on `prop`. `stopped` names the limit that has ended the search."""
        verdict, sample = self._verdicts.get(prop), self._sample
        if verdict is None:
            return self._unknown(prop, stopped)
        if not verdict.holds or prop not in self._laws:
            return verdict
        if sample is None or stopped is not None or self._has_violation:
            text = "the random runs beyond the bound were cut short"
        else:
            shape = sample.sampler.shape
            updates = min(UPDATES_MAX, shape.steps_max // 3)
            text = f"random runs had up to {updates} updates and {shape.replicas[1]} replicas"
        return replace(verdict, notes=(*verdict.notes, info(text, detail=SampledBeyondBound())))

    def _unknown(self, prop: Property, stopped: str | None) -> Unknown:
        if self._has_raised:
            return Unknown(prop, reason=HANDLER_RAISED)
        if self._sample is None and stopped is not None:
            after = f" after {count_of(self.counts().worlds, 'state')}"
            return Unknown(prop, reason=Stop(stopped, after=after).reason)
        tried = []
        closure = self._closure
        if closure and closure.updates_covered and self._laws.get(prop) in closure.laws:
            tried.append(f"any execution of {count_of(closure.updates_covered, 'update')}")
        elif self._searched is not None:
            tried.append(count_of(self._searched.worlds, "state"))
        if self._sample is not None:
            tried.append(count_of(self._sample.runs.total(), "random run"))
        reason = after_runs(f"no violation in {', nor in '.join(tried)}", stopped)
        if stopped is not None or prop.must_break or self._policy.only_samples:
            return Unknown(prop, reason=reason)
        work = self._closure.work if self._closure else 0
        text = "the exhaustive search was too large to end; --seconds gives it more time"
        passed = Note(NoteKind.INFO, text, detail=BudgetSample(work, (), True, self._is_capped))
        return Unknown(prop, reason=reason, notes=(passed,))
