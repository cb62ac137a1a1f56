"""Makes the runs of `simulated` and `swarm`, and combines their results into a report."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Hashable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import chain, count
from math import inf
from typing import Any, NamedTuple, Protocol

from happysim.cluster.forked_workers import results
from happysim.cluster.runs import results_on
from happysim.content.plain_text import count_of
from happysim.errors import NotReproduced
from happysim.model.external_control import children_stopped
from happysim.model.note import (
    FOUND_IN,
    Note,
    NoteKind,
    doubt,
    info,
    unexplored,
    vacuous,
)
from happysim.model.program_control import SimulatedCost
from happysim.model.raised import is_deadlock
from happysim.model.uncaught import UNCAUGHT, Uncaught
from happysim.sandbox.hidden_state import HiddenState
from happysim.sandbox.intercept import patched
from happysim.sandbox.watchdog import interruptible
from happysim.sim.long_timers import timers_outlasted, too_short
from happysim.sim.loss_recording import LossRecordingSimulation
from happysim.sim.lost_messages import losses
from happysim.sim.overtime import MAY_BE_STUCK, DefaultCalm, overtime
from happysim.sim.run_coverage import RunCoverage, actions_taken
from happysim.sim.simulation import Simulation
from happysim.sim.single_run import Knobs, Plans, course_of, run_once, start_of
from happysim.spec.assumptions import assumed_in
from happysim.spec.budget import Decision, Outlook
from happysim.spec.convergence.answers import Answers, notes_on
from happysim.spec.determinism.hidden_state import (
    check_hidden_state,
    ownership_of,
    record_hidden_state,
)
from happysim.spec.determinism.leaks import LeakCheck
from happysim.spec.evidence import (
    LIES,
    Evidence,
    RunObserver,
    Seen,
    count_run,
    faults_among,
    lies_in,
    recovery_from,
    sometimes_of,
)
from happysim.spec.evidence_rule import Facts, doubt_on, evidence_notes, vacuity_doubt
from happysim.spec.exception_rule import is_ignored_exception
from happysim.spec.history_readers import HistoryReader, history_readers
from happysim.spec.missed_calls import logging_simulation, missed_calls
from happysim.spec.property import Property, Sort, no_handler_raises
from happysim.spec.report import Report
from happysim.spec.run_log import (
    CUT_BY_FAILURE,
    FIRST_RUNS,
    FIRST_STEPS,
    Pause,
    RunLog,
    current_log,
)
from happysim.spec.run_rules import RunKind
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.search_size import Unit
from happysim.spec.seen_states import note_states
from happysim.spec.server_texts import ServerReader
from happysim.spec.stop_reason import after_runs
from happysim.spec.suite import SERVER_VALUES, advice, is_of_suite
from happysim.spec.unchecked_calls import may_raise_key_errors, unclear_key_errors
from happysim.spec.verdict import (
    Broken,
    Holds,
    Unknown,
    Verdict,
    found_after,
    goal_reached,
    placeholder,
)
from happysim.spec.witness import in_runs, is_companion
from happysim.worlds.confirmation import confirm_simulated_externals
from happysim.worlds.program_forms import in_form
from happysim.worlds.tables.tables import Tables

# The kinds of property that get a warning if they were never evaluated.
_WARN_IF_UNEVALUATED = (Sort.MONITOR, Sort.ALWAYS, Sort.QUIESCENT)
# The seconds that the series gets to stop by itself between two runs.
_GRACE_SECONDS = 2.0
# A swarm may draw other arguments for each run, and each copy of programs keeps its threads.
_COPIES_MAX = 4


@dataclass(frozen=True)
class RunResult:
    """The result of one run. Properties are given by index, so that it can be pickled.

    `broken` holds each violated property with its message.
    """

    broken: tuple[tuple[int, str], ...]
    handled: int
    faults: int
    reached: tuple[int, ...]
    evaluations: tuple[int, ...]
    # The nondeterministic facilities that handlers were allowed to use (`allows=`).
    allows: tuple[str, ...] = ()
    approximations: tuple[str, ...] = ()
    covered: RunCoverage | None = None
    # Names of the monitors that keep a node or a field without copying it.
    aliasing: tuple[str, ...] = ()
    # For each action of the user's, whether it was taken.
    actions: tuple[tuple[str, bool], ...] = ()
    has_crashed: bool = False
    # A warning for each goal that was missed without evidence, and the fault-free seconds that show
    # the others to be stuck; see `overtime.py`.
    suspicions: tuple[tuple[int, str], ...] = ()
    calm: float = 0.0
    # The ending of the reasons of those others.
    waited: str = ""
    outlasted: tuple[tuple[tuple[str, int], bool], ...] = ()
    # Which run it was, and when and why it was ended early, or "".
    cut: str = ""
    seen: Seen | None = None
    answers: Answers | None = None
    costs: Counter[SimulatedCost] = field(default_factory=Counter)
    has_programs: bool = False

    def agrees_with(self, other: RunResult) -> bool:
        """Return whether this result and `other` can come from the same run."""
        one, two = (
            (each.broken, each.handled, each.faults, each.reached) for each in (self, other)
        )
        return one == two


class _Repeated(NamedTuple):
    """A recorded run, its violations with their messages, and the scenario of their verdicts."""

    simulation: LossRecordingSimulation
    broken: list[tuple[Property, str]]
    loose: Scenario


class RunPolicy(Protocol):
    """The part of `Simulated` that a `RunSeries` uses."""

    @property
    def runs(self) -> int: ...

    @property
    def faults(self) -> Plans: ...

    @property
    def keep_going(self) -> bool: ...

    @property
    def checks_each(self) -> bool: ...

    @property
    def workers(self) -> int | None: ...

    @property
    def executor(self) -> Any: ...

    def drawer(self, scenario: Scenario) -> Callable[[int], Knobs]: ...


class RunSeries:
    """The runs of one check. `report` makes them, and `job` makes a single one in a worker."""

    def __init__(
        self,
        policy: RunPolicy,
        scenario: Scenario,
        properties: Sequence[Property],
        bounds: Bounds,
        progress: Callable[[Any], None] | None,
    ) -> None:
        self.policy, self.scenario, self.bounds = policy, scenario, bounds
        self.knobs = policy.drawer(scenario)
        self.properties = [*properties, no_handler_raises(scenario)]
        # The indexes of the properties that runs no longer check, because they were violated.
        self.dropped: frozenset[int] = frozenset()
        # By property index: `dropped` at the time when a run violated or reached it.
        self._dropped_then: dict[int, frozenset[int]] = {}
        self.progress = progress
        self.made = self.handled = self.faults = 0
        self.costs: Counter[SimulatedCost] = Counter()
        # No run starts after so many handler calls.
        self.steps_max: float = getattr(policy, "steps_max", inf)
        self.allows: set[str] = set()
        self.approximations: set[str] = set()
        self.hidden_state: HiddenState | None = None
        self.reached: dict[int, int] = {}
        # The indexes of the properties that `_seek_in_calm` has reached.
        self._reached_in_calm: set[int] = set()
        self.evaluations = [0] * len(self.properties)
        self._answers: Answers = Counter()
        # By property index: the first run that violated it, and the message.
        self.broken: dict[int, tuple[int, str]] = {}
        # By property index: the handler calls of the first run that violated it.
        self._lengths: dict[int, int] = {}
        # By property index: the first warning that it may be stuck. By run: its result.
        self._suspicions: dict[int, str] = {}
        self._failures: dict[int, RunResult] = {}
        self._cuts: list[str] = []
        self.stopped: str | None = None
        self.covered = RunCoverage()
        self.aliasing: list[str] = []
        self.actions: dict[str, bool] = {}
        self.has_crashed = False
        self._outlasted: dict[tuple[str, int], bool] = {}
        self._log = current_log()
        # Whether a violation has ended the runs, so that the other properties are not checked.
        self._is_cut_by_failure = False
        # The copies of a scenario of programs, whose servers are costly to prepare.
        self._copies: list[tuple[Any, Scenario]] = []
        # The last run of programs that was repeated for a counterexample, and what defines it.
        self._repeated: tuple[Hashable, _Repeated] | None = None
        self._readers: list[HistoryReader] | None = None
        self.began = time.perf_counter()

    @property
    def seconds_left(self) -> float | None:
        """The wall-clock time left for all runs."""
        seconds = self.bounds.seconds
        return None if seconds is None else seconds - (time.perf_counter() - self.began)

    @patched()
    @children_stopped()
    def job(self, number: int) -> RunResult:
        """Simulate run `number`, and return its picklable result."""
        knobs = self.knobs(number)
        scenario = self._scenario(knobs)
        _, world = start_of(scenario, knobs.seed)
        record_hidden_state(scenario, world.tables, self.properties, self.hidden_state)
        self.hidden_state = world.tables.hidden_state
        may_miss_calls = self.hidden_state is not None and self.hidden_state.may_miss_calls
        covered = RunCoverage() if self.bounds.coverage else None
        sometimes, programs = sometimes_of(scenario), in_form(world).tables.programs
        observer = None if sometimes is None else RunObserver(sometimes)
        costs: Counter[SimulatedCost] = Counter()
        if programs:
            UNCAUGHT.begin()
            costs.subtract(programs.simulated_costs)
        lies_before = lies_in(world.tables)
        tables = in_form(world).tables
        with self._logging_sends(tables), ExitStack() as stack:
            if covered is not None:
                ownership = ownership_of(scenario, world.tables, self.properties)
                stack.enter_context(covered.tracing(world.tables, ownership))
            checked = self._without(self.dropped)
            simulation, broken = run_once(
                world,
                checked,
                knobs,
                trace=covered is not None,
                is_limited=True,
                observer=observer,
                observes_code=number == 0 or may_miss_calls,
            )
            doubts = self._doubts_on_history(simulation, tables)
        if programs and self._log.ends_at_violation:
            broken = _with_simultaneous(broken, simulation)
        seen: Seen | None = None
        if programs:
            if UNCAUGHT.holding and simulation.world.is_terminal:
                UNCAUGHT.begin_tail()  # No step is left in which a program could read its task.
            UNCAUGHT.note_held()
            seen = faults_among(simulation.struck).union(UNCAUGHT.take())
            costs.update(programs.simulated_costs)
        if observer is not None and not broken:
            seen = observer.finish(simulation.world, simulation.struck).union(seen or ())
            if knobs.checks_liveness and any(each.sort is Sort.EVENTUALLY for each in checked):
                seen |= recovery_from(simulation.world)
        if lies_in(world.tables) > lies_before:
            seen = faults_among(simulation.struck).union(seen or (), [LIES])
        note_states(each.state_text() for each in simulation.nodes)
        # A large global may take longer than a run to compare, and a change to it usually lasts.
        is_milestone = (number + 1).bit_count() == 1 or number + 1 == self.policy.runs
        check_hidden_state(scenario, world.tables, is_quick=not is_milestone)
        if programs:
            programs.audit()
        if covered is not None:
            covered.note(world.tables, simulation.schedule)
        result = RunResult(
            tuple((self.properties.index(prop), said) for prop, said in broken),
            simulation.handled,
            simulation.nemesis.count,
            tuple(sorted(self.properties.index(each) for each in simulation.reached)),
            tuple(simulation.judged.get(each, 0) for each in self.properties),
            world.tables.allows,
            (*assumed_in(tables, RunKind.SIMULATED), *doubts),
            covered=covered,
            aliasing=() if number else tuple(p.name for p in simulation.monitors_aliasing_state()),
            actions=tuple(actions_taken(simulation.nodes).items()),
            has_crashed=any(live.life for live in simulation.nodes),
            outlasted=tuple(timers_outlasted(simulation).items()),
            cut=simulation.cut_short and f"seed {knobs.seed} ended {simulation.cut_short}",
            seen=seen,
            answers=simulation._answers_on_convergence(),
            costs=costs,
            has_programs=programs is not None,
        )
        if isinstance(knobs.calm, DefaultCalm) and broken and simulation.broken is None:
            return self._after_overtime(result, simulation, knobs)
        return result

    def _after_overtime(self, result: RunResult, simulation: Simulation, knobs: Knobs) -> RunResult:
        """Return `result` without the violations by goals that may only need more time."""
        said = {self.properties[at]: text for at, text in result.broken}
        if any(prop.sort is not Sort.EVENTUALLY for prop in said):
            return result
        with interruptible(0.0):
            stuck, undecided, seconds, why = overtime(simulation, [*said], knobs.calm or 0.0)
        warnings = (
            f"{prop.name} may be stuck in the run with seed {knobs.seed}: {said[prop]}, and {why}"
            for prop in undecided
        )
        return replace(
            result,
            broken=tuple(each for each in result.broken if self.properties[each[0]] in stuck),
            suspicions=tuple(zip(map(self.properties.index, undecided), warnings, strict=True)),
            calm=seconds,
            waited=why if stuck else "",
        )

    def _without(self, dropped: frozenset[int]) -> list[Property]:
        return [prop for at, prop in enumerate(self.properties) if at not in dropped]

    def _job_after(self, first: int, offset: int) -> RunResult:
        return self.job(first + offset)

    def _scenario(self, knobs: Knobs) -> Scenario:
        if not knobs.arguments:
            return self.scenario
        for drawn, scenario in self._copies:
            if drawn == knobs.arguments:
                return scenario
        arguments = {**dict(self.scenario.arguments), **dict(knobs.arguments)}
        scenario = replace(self.scenario, arguments=tuple(sorted(arguments.items())))
        if scenario.tables.has_programs:
            self._copies = [(knobs.arguments, scenario), *self._copies][:_COPIES_MAX]
        return scenario

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle the configuration for an executor's worker, without any results."""
        arguments = self.policy, self.scenario, self.properties[:-1], self.bounds, None
        rules = RunLog(ends_at_violation=self._log.ends_at_violation)
        return RunSeries, arguments, {"dropped": self.dropped, "_log": rules}

    def _logged(self) -> list[RunResult]:
        """Return the log's list of the runs without a violation with which this series begins."""
        policy: Any = self.policy
        names = tuple(prop.name for prop in self.properties)
        seed = getattr(policy, "seed", None)
        key = type(policy).__name__, seed, policy.runs, repr(self.scenario.arguments), names
        return self._log.results.setdefault(key, [])

    @contextmanager
    def _results(self) -> Iterator[Iterator[RunResult]]:
        """Yield the results of the runs that have not been counted yet."""
        policy = self.policy
        logged = [] if self.dropped else self._logged()[self.made :]
        first = self.made + len(logged)
        job = partial(self._job_after, first)
        count = policy.runs - first
        if policy.executor is None:
            new = results(job, count, policy.workers, agree=RunResult.agrees_with)
        else:
            new = results_on(policy.executor, job, count, RunResult.agrees_with)
        with new as found:
            yield chain(logged, found)

    def _log_or_pause(self, number: int, result: RunResult) -> None:
        """Log the `result` of run `number`. Raise `Pause` if the log's rules ask for that."""
        log = self._log
        if not (result.has_programs and log.pauses_early):
            return
        logged = self._logged()
        if log.has_violation or number != len(logged):
            return
        logged.append(result)
        has_had_first_runs = self.made >= FIRST_RUNS or self.handled >= FIRST_STEPS
        if has_had_first_runs and self.made < self.policy.runs:
            raise Pause

    def _ends_at_violation(self, result: RunResult) -> bool:
        """Return whether no further run follows one with a violation, such as `result`."""
        if result.has_programs and self._log.ends_at_violation is not None:
            return self._log.ends_at_violation
        return bool(getattr(self.policy, "ends_after_violation", False))

    def _make_runs(self) -> bool:
        """Make runs. Return True if the last must be repeated without the violated properties.

        A run ends at its first violation, which leaves the other properties undecided.
        """
        with self._results() as found:
            for number, result in enumerate(map(self._without_ignored, found), self.made):
                self._note_findings(number, result)
                undecided = {*range(len(self.properties) - 1)} - {*self.broken, *self.reached}
                has_raised = len(self.properties) - 1 in self.broken
                if result.broken and result.has_programs and self._log.ends_at_violation:
                    self._is_cut_by_failure = self.policy.checks_each
                    self.take(result)
                    break
                if result.broken and self.policy.checks_each and undecided and not has_raised:
                    self.dropped = frozenset(self.broken)
                    return True
                self.take(result)
                if result.broken and not self.policy.keep_going:
                    break
                if self.broken and self._ends_at_violation(result):
                    break
                if self._is_over_budget(undecided) or self.handled >= self.steps_max:
                    break
                if self.seconds_left is not None and self.seconds_left < 0:
                    self.stopped = "seconds"
                    break
                self._log_or_pause(number, result)
        return False

    def _seek_in_calm(self) -> None:
        """Repeat the runs with their whole fault-free periods while a `reachable` is not reached.

        That period ends as soon as the `eventually` goals are met, and at once if there is none.
        Without this, the verdict would depend on which of them are checked too.
        """
        if self.stopped or self.broken.keys() - self.dropped:
            return
        indexes = range(len(self.properties) - 1)
        sought = {at for at in indexes if self.properties[at].sort is Sort.REACHABLE}
        sought = {at for at in sought if not is_companion(self.properties[at])}
        for number in range(self.made):
            sought -= self.reached.keys() | self.broken.keys()
            if not sought:
                return
            knobs = replace(self.knobs(number), has_whole_calm=True)
            # Without a core, as in an adversary's run, there is no period in which nodes heal.
            if not (knobs.calm and knobs.core and knobs.checks_liveness):
                continue
            _, world = start_of(self._scenario(knobs), knobs.seed)
            others = frozenset(indexes) - sought
            simulation, _ = run_once(world, self._without(others), knobs, is_limited=True)
            for at in map(self.properties.index, simulation.reached):
                self.reached[at], self._dropped_then[at] = number, others
                self._reached_in_calm.add(at)

    def _without_ignored(self, result: RunResult) -> RunResult:
        """Return `result` without an exception that only ends its run."""
        if not result.broken:
            return result
        kept = (e for e in result.broken if not is_ignored_exception(self.properties[e[0]], e[1]))
        return replace(result, broken=tuple(kept))

    def _is_over_budget(self, undecided: set[int]) -> bool:
        """Return whether the default budget ends the runs. `undecided` has property indexes."""
        if (budget := self.bounds.budget) is None:
            return False
        policy: Any = self.policy  # Only `Adversarial` gets that budget.
        properties = [self.properties[at] for at in undecided]
        work = policy.work_of(self.handled, self.costs)
        budget.notes.update(self.approximations)
        if budget.decide(work, lambda: properties, lambda: Outlook.ENDLESS) is Decision.STOP:
            self.stopped = "budget"
            return True
        return bool(budget.used >= 1 and self.handled >= policy.steps_after_budget)

    def report(self) -> Report:
        try:
            with interruptible(_GRACE_SECONDS):
                while self._make_runs():
                    pass
                self._seek_in_calm()
        except KeyboardInterrupt:
            self.stopped = "interrupt"
        verdicts = {prop: self.verdict(at, prop) for at, prop in enumerate(self.properties)}
        return Report(
            self.scenario,
            verdicts,
            worlds=self.handled,
            steps=self.handled,
            depth=self.made,
            runs=self.made,
            is_simulated=True,
            coverage=self.covered.whole if self.bounds.coverage and self.made else None,
            seconds=time.perf_counter() - self.began,
            complete=False,
            stopped=self.stopped or "runs",
            handler_calls=self.handled,
            evaluations=sum(self.evaluations),
            handlers=self.actions,
            warnings=self.warnings(),
            allows=tuple(sorted(self.allows)),
            held_fixed=tuple(sorted(self.approximations)),
        )

    def _logging_sends(self, tables: Tables) -> AbstractContextManager[None]:
        """Return the context for a run of `tables`. It logs the sends if a property needs them."""
        if self._readers is None:
            self._readers = history_readers(self.properties, tables)
        return logging_simulation(tables) if self._readers else nullcontext()

    def _doubts_on_history(self, simulation: Simulation, tables: Tables) -> list[Note]:
        """Return the doubts on the history of `simulation`, whose sends `tables` have logged."""
        if not self._readers:
            return []
        doubts = missed_calls(self._readers, tables)
        if may_raise_key_errors(self._readers, tables):
            doubts += unclear_key_errors(self._readers, simulation.world.history.calls)
        return doubts

    def take(self, result: RunResult) -> None:
        """Add the `result` of the next run to the totals."""
        self.made += 1
        count_run(self.bounds, result.seen)
        self.handled += result.handled
        self.costs += result.costs
        self.faults += result.faults
        self.allows.update(result.allows)
        self.approximations.update(result.approximations)
        self.aliasing += result.aliasing
        self._cuts += filter(None, [result.cut])
        self.has_crashed |= result.has_crashed
        self.actions |= {name: was or self.actions.get(name, False) for name, was in result.actions}
        self._outlasted |= {
            key: was or self._outlasted.get(key, was) for key, was in result.outlasted
        }
        if result.covered is not None:
            self.covered.add(result.covered)
        self._answers.update(result.answers)
        self.evaluations = [
            one + other for one, other in zip(self.evaluations, result.evaluations, strict=True)
        ]
        if self.progress is not None:
            self.progress(RunsSoFar(self.handled, self.handled, self.made))

    def _note_findings(self, number: int, result: RunResult) -> None:
        for at in (*result.reached, *dict(result.broken)):
            self._dropped_then.setdefault(at, self.dropped)
        for at in result.reached:
            self.reached.setdefault(at, number)
        self._suspicions = dict(result.suspicions) | self._suspicions
        if result.broken:
            self._failures[number] = result
            self._log.has_violation = True
        on_found = getattr(self.progress, "found", None) if self.policy.keep_going else None
        for at, said in result.broken:
            self._lengths.setdefault(at, result.handled)
            if on_found is not None and at not in self.broken:
                on_found(
                    self.properties[at], partial(self.failure, self.properties[at], number, said)
                )
            self.broken.setdefault(at, (number, said))

    def verdict(self, at: int, prop: Property) -> Verdict:
        if at in self.broken:
            return self.failure(prop, *self.broken[at])
        if prop.sort is Sort.REACHABLE and at in self.reached:
            # Nobody sees the run to a suite's hidden check for vacuity, so it is not repeated.
            is_hidden = is_of_suite(self.scenario) and is_companion(prop)
            return placeholder(prop) if is_hidden else self.witness(prop, self.reached[at])
        said = "not reached" if prop.sort is Sort.REACHABLE else "no violation"
        runs = count_of(self.made, "simulated run")
        others = ", ".join(self.properties[each].name for each in sorted(self.broken))
        more = (
            f"; stopped because {others} was violated"
            if self.broken.keys() - self.dropped and not self.policy.keep_going
            else ""
        )
        is_quiet = more or at in self._suspicions or is_of_suite(self.scenario)
        short = "" if is_quiet else too_short(self._outlasted)
        reason = after_runs(f"{said} in {runs}", self.stopped, more)
        notes = (info(short),) if short else ()
        if self._is_cut_by_failure:
            notes = (*notes, CUT_BY_FAILURE)
        return Unknown(prop, reason=reason, notes=notes)

    def failure(self, prop: Property, number: int, reason: str) -> Broken:
        """Repeat run `number` with tracing, and return its counterexample to `prop`."""
        knobs, first = self.knobs(number), self._failures.get(number)
        is_longer = first and first.calm > (knobs.calm or 0) and not prop.liveness.stays
        if first and is_longer:
            # Otherwise shrinking could end at a run that only needs more time.
            knobs = replace(knobs, calm=DefaultCalm(first.calm))
        scenario = self._scenario(knobs)
        start, world = start_of(scenario, knobs.seed)
        programs = in_form(world).tables.programs
        at = self.properties.index(prop)
        leaks = LeakCheck(prop, in_form(world))
        leaks.before_replay()
        simulation, broken, loose = self._repeat(number, knobs, self._dropped_then[at])
        leaks.after_replay(has_steps=False)
        is_same = is_longer or simulation.handled == self._lengths.get(at, simulation.handled)
        confirm_simulated_externals(world, prop in dict(broken))
        if programs and prop in dict(broken) and not is_same:
            raise leaks.error("the same run took another number of steps when it was repeated")
        if programs and prop not in dict(broken):
            raise NotReproduced.of(prop.name)
        reason = dict(broken).get(prop, reason)  # errors are recorded by text, per process
        if first and first.waited and prop.sort is Sort.EVENTUALLY:
            reason += first.waited
        of = replace(prop, scenario=loose, case_of=prop)
        drawn = f": {knobs.description}" if knobs.description else ""
        notes = (
            *self._causes(prop, first),
            info(f"run {number}, seed {knobs.seed}{drawn}", detail=FOUND_IN),
        )
        if programs:
            notes += tuple(programs.approximations())
        schedule = simulation.schedule
        if prop.sort is Sort.QUIESCENT or is_deadlock(reason):
            coming = simulation.world.in_flight if prop.divergence else ()
            lost = losses(of.scenario.worlds[start], schedule, simulation.now, coming)
            schedule = (*schedule, *lost)
        with programs.caching_steps() if programs else nullcontext():
            course = course_of(simulation, prop, world, knobs, self.policy.faults)
        if prop.sort is Sort.EVENTUALLY and isinstance(knobs.calm, DefaultCalm):
            course = replace(course, has_overtime=True)
        found = Broken(
            of, reason, schedule, start, notes=notes, course=course, run_kind=RunKind.SIMULATED
        )
        return found_after(found, number + 1, Unit.RUNS)

    def _repeat(self, number: int, knobs: Knobs, dropped: frozenset[int]) -> _Repeated:
        """Make run `number` again with tracing, and without the properties `dropped`.

        The steps of programs are cached in the loosened scenario, so validating, saving and drawing
        the run executes none of them again.
        """
        key = number, knobs.calm, dropped
        if self._repeated is not None and self._repeated[0] == key:
            return self._repeated[1]
        scenario = self._scenario(knobs)
        _, world = start_of(scenario, knobs.seed)
        programs = in_form(world).tables.programs
        checked = self._without(dropped)
        if programs is None:
            return _Repeated(*run_once(world, checked, knobs, trace=True), scenario.loosened())
        read = SERVER_VALUES.of(scenario.function)
        reader = None if read is None else ServerReader(read)
        with programs.caching_steps():
            simulation, broken = run_once(world, checked, knobs, trace=True, observer=reader)
        broken = _with_simultaneous(broken, simulation)
        self._repeated = key, _Repeated(simulation, broken, scenario.loosened_with_programs())
        return self._repeated[1]

    def _causes(self, prop: Property, result: RunResult | None) -> list[Note]:
        """Return a warning for each thread or task that died in a run that missed a goal."""
        seen = result.seen if result and prop.sort is Sort.EVENTUALLY else None
        raised = {e: 1 for e in sorted(seen or (), key=repr) if isinstance(e, Uncaught)}
        found = Evidence(1, raised=raised).uncaught
        return [Note(NoteKind.WARNING, f"likely cause: {each}") for each in found]

    def failure_within(self, number: int, steps_max: int) -> tuple[Broken | None, int]:
        """Make run `number` for up to `steps_max` steps. Return its counterexample and its steps.

        Only a violation of the first property counts.
        """
        knobs, prop, steps = self.knobs(number), self.properties[0], count()
        limit = Property(Sort.MONITOR, prop.scenario, lambda: lambda *_: next(steps) < steps_max)
        _, world = start_of(self._scenario(knobs), knobs.seed)
        reason = dict(run_once(world, [*self.properties, limit], knobs)[1]).get(prop)
        self._dropped_then[0] = self.dropped
        return None if reason is None else self.failure(prop, number, reason), next(steps)

    def witness(self, prop: Property, number: int) -> Holds:
        """Repeat run `number` with tracing until it reaches `prop`, and return the witness."""
        at = self.properties.index(prop)
        knobs = replace(self.knobs(number), has_whole_calm=at in self._reached_in_calm)
        start, world = start_of(self._scenario(knobs), knobs.seed)
        # A run stops at a violation, so replace `prop` by the invariant that it is not reached.
        not_yet = Property(Sort.ALWAYS, prop.scenario, lambda now: prop.judge(now) is None)
        beside = self._without(self._dropped_then[at])
        checked = [not_yet if each is prop else each for each in beside]
        simulation, _ = run_once(world, checked, knobs, trace=True)
        of = replace(prop, scenario=self._scenario(knobs).loosened(), case_of=prop)
        return goal_reached(of, simulation.schedule, start, RunKind.SIMULATED)

    def warnings(self) -> tuple[str, ...]:
        """Return the notes on vacuous passes, and the doubts about monitors and cut runs."""
        if self.broken.keys() - self.dropped:
            return ()
        found: list[str] = [
            _unevaluated(prop)
            for at, prop in enumerate(self.properties)
            if prop.sort in _WARN_IF_UNEVALUATED and not self.evaluations[at] and self.made
            if at not in self.broken
        ]
        found += map(_keeps_live_state, self.aliasing)
        found += notes_on(self._answers)
        for at, text in sorted(self._suspicions.items()):
            if at not in self.broken:
                found.append(_may_be_stuck(self.properties[at], text))
        found += self._notes_on_cut_runs()
        if self.policy.faults and self.made and not self.faults:
            # A suite plans its own faults, and its servers may offer no place for them.
            note = info if is_of_suite(self.scenario) else vacuous
            found.append(note("no fault ever happened, although some were declared"))
        else:
            found += self._unused_budgets()[:1]
        return tuple(found)

    def _notes_on_cut_runs(self) -> list[Note]:
        """Return a note if endless retries have ended runs, and a doubt for each goal of those."""
        if not self._cuts:
            return []
        cut = f"{len(self._cuts):,} of {self.made:,} runs were cut short"
        notes = [info(f"{cut}: {self._cuts[0]}")]
        answer = advice(
            self.scenario,
            "let the client sleep before it retries",
            "let the servers serve that request, or wait before they reject it",
        )
        for prop in self.properties:
            if prop.is_of_liveness:
                text = f"{cut}, so {prop.name} was not checked in them: {self._cuts[0]}"
                notes.append(doubt(unexplored(text, "runs were cut short", prop.name), answer))
        return notes

    def _unused_budgets(self) -> list[Note]:
        """Return a note for each declared budget of crashes or outages that no run has used."""
        if self.stopped or not self.made or self.scenario.loose or is_of_suite(self.scenario):
            return []
        knobs = self.knobs(0)
        tables = start_of(self._scenario(knobs), knobs.seed)[1].tables
        used = {"partitions", "cuts"} if self.faults else set()
        if self.has_crashed or (tables.has_programs and self.faults):
            used.add("crashes")
        expected = Facts(faults={"crashes", "partitions", "cuts"})
        scope = f"{in_runs(self.made)}; a simulation injects the faults of its own faults= or menu="
        return evidence_notes(Facts(faults=used), expected, scope, tables.faults)


@dataclass(frozen=True)
class RunsSoFar:
    """The progress of a series of runs, for the progress line."""

    worlds: int
    steps: int
    depth: int = 0


def _with_simultaneous(
    broken: list[tuple[Property, str]], simulation: LossRecordingSimulation
) -> list[tuple[Property, str]]:
    """Return `broken` and the other properties that the last step of `simulation` violates."""
    others = [pair for pair in simulation.violations() if pair[0] not in dict(broken)]
    return [*broken, *others]


def _keeps_live_state(monitor: str) -> Note:
    """Return the doubt that `monitor` may compare a node or a field with itself."""
    note = vacuous(f"{monitor} keeps a node or a field that changes with the run", subject=monitor)
    answer = "to remember an earlier state, keep copy.deepcopy(...) of it"
    return doubt(note, answer, waiver=f"vacuous:{monitor}")


def _unevaluated(prop: Property) -> Note:
    """Return the note that no run has evaluated `prop`. For `quiescent`, that is a doubt."""
    note = vacuous(f"{prop.name} had nothing to check", "it had nothing to check", prop.name)
    # Runs that never stop have their own check for deadlock.
    if prop.sort is not Sort.QUIESCENT or prop.is_of_deadlock:
        return note
    return vacuity_doubt(note, prop, "let the runs become quiescent, or use leads_to")


def _may_be_stuck(prop: Property, text: str) -> Note:
    """Return the doubt `text` that a run has missed the goal `prop`."""
    note = Note(NoteKind.WARNING, text, "it may be stuck", prop.name, MAY_BE_STUCK)
    answer = advice(
        prop.scenario, "to set a deadline, give calm=", "give the servers shorter timeouts"
    )
    return doubt_on(prop, note, answer, "maybe-stuck")
