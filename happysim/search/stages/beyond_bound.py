"""A short sample of runs beyond the bound `within`, which follows a `Holds`.

A bound that lets a search end may also hide a shallow bug. So the proved properties are checked
again without it, but still under `assuming`: by a small breadth-first search, which finds the
shallowest bugs with any seed, and then by random runs. A failure there is only a warning, because
`within` may state an assumption too. The same runs show which handlers the bound excludes.

The sample has its own cache of steps, and its size is counted in work (`runs/work.py`). The clock
ends it only at the user's time limit, or if the code hangs or is far slower than its price.
"""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import TypeVar

from happysim.content.garbage_collection import rare_collection
from happysim.content.plain_text import count_of
from happysim.errors import HandlerDiffers, HappysimError
from happysim.model.external_control import children_stopped
from happysim.model.note import Note, NoteKind, RunBeyondBound, info
from happysim.model.uncaught import set_aside
from happysim.sandbox.watchdog import Watchdog, interruptible, suspended_watchdog
from happysim.search import outside_bound
from happysim.search.engines import Subject, subject_of
from happysim.search.exhaustive.search import OBJECTS_PER_COLLECTION
from happysim.search.jobs import run_job, under_timing
from happysim.search.liveness.dispatch import jobs_for
from happysim.search.runs import work as prices
from happysim.search.strategies.short import ShortBfs, short_runs, step_price
from happysim.search.vacuity.reached import Reached
from happysim.search.vacuity.users_bound import bounded_passes, with_excluded_handlers, with_notes
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, PropertyError, Sort
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario
from happysim.spec.suite import advice
from happysim.spec.verdict import Broken, Holds

_T = TypeVar("_T")

# The work of the breadth-first search, and how much deeper than the proof it goes. A model that is
# narrow enough to get there, such as a counter, needs no runs.
_WORK_OF_BFS, _DEPTH_BEYOND = prices.SECOND // 6, 100
# The runs get this part of the work of the proof, between the least and the most.
_SHARE, _WORK_MIN, _WORK_MAX = 1 / 20, prices.SECOND // 6, 2 * prices.SECOND
# The steps that the shrinker may replay, for nodes and for programs.
_SHRINK_STEPS, _SHRINK_PROGRAM_STEPS = 20_000, 1_000
# In wall-clock seconds: the limit on one call of the user's code, and on the runs or the shrinking.
# The latter also get as long as the proof took.
_CALL_SECONDS, _SECONDS_MAX = 2.0, 10.0


class _Stopped(Exception):
    """The sample has reached its limit of time or memory."""


def with_sample_beyond_bound(
    report: Report,
    properties: Sequence[Property],
    bounds: Bounds,
    seconds_used: float,
    reached: Reached,
) -> Report:
    """Return `report` with a warning for each of `properties` that fails beyond `within`.

    `bounds` are those of its search, which has taken `seconds_used`. After Ctrl-C the verdicts
    stand, and the report says that it was interrupted. The runs are recorded in `reached`.
    """
    if report.stopped == "interrupt":
        return report
    proved = [prop for prop in properties if _needs_sample(prop, report)]
    can = capabilities(bounds.by)
    if not proved or can.has_schedule or can.sample_beyond_bound is not None:
        return report
    sample = _Sample(report, bounds, seconds_used)
    try:
        sample.run(proved, reached)
    except KeyboardInterrupt:
        report = replace(report, stopped="interrupt")
    verdicts = dict(report.verdicts)
    for prop, note in sample.gaps.items():
        verdicts[prop] = replace(report[prop], notes=(*report[prop].notes, note))
    return replace(report, verdicts=verdicts, warnings=(*report.warnings, *sample.warnings))


def with_evidence_of_bound(
    report: Report,
    properties: Sequence[Property],
    bounds: Bounds,
    seconds_used: float,
    reached: Reached,
) -> Report:
    """Return `report` with the handlers that run only beyond `bounds`; see `users_bound.py`."""
    passes = bounded_passes(report, properties)
    # A depth of 1 plainly asks for the initial states alone, such as those of a scripted run.
    if not passes or bounds.max_depth == 1 or report.stopped == "interrupt":
        return report
    compare = partial(with_excluded_handlers, report, passes, bounds, reached)
    try:
        return _Sample(report, bounds, seconds_used).guarded(compare)
    except KeyboardInterrupt:
        return replace(report, stopped="interrupt")
    except HandlerDiffers:
        raise
    except (HappysimError, _Stopped) as error:
        why = _first_line(str(error))
        note = info(f"it was not determined which handlers the bound excludes: {why}")
        return with_notes(report, passes, [note])


def _needs_sample(prop: Property, report: Report) -> bool:
    """Return whether `prop` holds only within bounds, and a finite run could violate it."""
    verdict = report[prop]
    if not isinstance(verdict, Holds) or verdict.exhaustive or prop.must_break:
        return False
    # A run that has not reached a goal proves nothing, and `recovers` searches from each state.
    if prop.sort is Sort.REACHABLE or prop.is_of_liveness or not prop.liveness.can_simulate:
        return False
    return not any(outside_bound.is_warning(note) for note in report.notes_on(prop))


class _Sample:
    """The runs beyond the bound of the search that has made `report` within `bounds`.

    Attributes:
        warnings: One for each failure that they have found.
        gaps: By property, a note on why it has not had its whole sample.
    """

    def __init__(self, report: Report, bounds: Bounds, seconds_used: float) -> None:
        seconds_left = (bounds.seconds or 0) - seconds_used if bounds.has_time_limit else math.inf
        self.warnings: list[Note] = []
        self.gaps: dict[Property, Note] = {}
        self._report, self._bounds = report, bounds
        self._deadline = time.perf_counter() + seconds_left
        self._constraint = bounds.assumption
        self._failures: list[Broken] = []
        # The user's properties that need more of the sample, each by its copy for the sample.
        self._open: dict[Property, Property] = {}

    def run(self, properties: list[Property], reached: Reached) -> None:
        """Sample `properties`. Raise nothing but `KeyboardInterrupt`."""
        self._open = {prop: prop for prop in properties}
        try:
            with rare_collection(OBJECTS_PER_COLLECTION):
                self.guarded(partial(self._search, properties, reached))
        except KeyboardInterrupt:
            raise
        except BaseException as error:
            self.gaps |= dict.fromkeys(self._open.values(), _gap_note(error))
        for broken in self._failures:
            self.warnings.append(self._warning(self._shortened(broken)))

    def _search(self, properties: list[Property], reached: Reached) -> None:
        """Search breadth first if steps are cheap, then make runs, and record the failures."""
        report, seed = self._report, getattr(self._bounds.by, "seed", None)
        scenario, work = report.scenario.with_new_tables(), _work_for(report, properties)
        # A replay takes its steps in the scenario of its property.
        self._open = {replace(prop, scenario=scenario): prop for prop in properties}
        if subject_of(scenario) is Subject.NODES and not scenario.tables.externals:
            depth = report.depth + _DEPTH_BEYOND
            self._check(scenario, ShortBfs(work=_WORK_OF_BFS), _WORK_OF_BFS, depth)
        else:
            work += _WORK_OF_BFS
        self._check(scenario, short_runs(seed if isinstance(seed, int) else 1, work, reached), work)

    def _check(
        self, scenario: Scenario, policy: Policy, work: int, depth: int | None = None
    ) -> None:
        """Check the properties that are still open with `policy`, which gets about `work`."""
        given = self._bounds
        bounds = Bounds(
            max_depth=depth,
            max_worlds=work // step_price(scenario),
            memory_mib=given.memory_mib,
            within=self._constraint,
            by=policy,
            history=given.history,
            symmetry=given.symmetry,
            samples=given.samples,
            assuming=given.assuming,
        )
        jobs = jobs_for([*self._open], bounds) if self._open else []
        while jobs:
            job = jobs.pop(0)
            try:
                found = run_job(scenario, under_timing(scenario, job, policy), None)
            except PropertyError as error:
                # The bound may be there to keep one property from raising.
                if error.of is None or error.of not in job.properties:
                    raise
                self.gaps[self._open.pop(error.of)] = _gap_note(error)
                if others := [prop for prop in job.properties if prop is not error.of]:
                    jobs.append(job._replace(properties=others))
                continue
            self._record(found)
            if found.stopped == "interrupt":
                raise KeyboardInterrupt
            if found.stopped is None:  # It has covered every state up to `depth`.
                for prop in job.properties:
                    self._open.pop(prop, None)

    def _record(self, found: Report) -> None:
        """Keep the failures in `found`. Of the exceptions in handlers, keep only the first."""
        for prop, verdict in found.verdicts.items():
            if isinstance(verdict, Broken) and verdict.schedule is not None:
                self._open.pop(prop, None)
                sorts = {each.of.sort for each in self._failures}
                if prop.sort is not Sort.NO_RAISE or Sort.NO_RAISE not in sorts:
                    self._failures.append(verdict)

    def guarded(self, function: Callable[[], _T]) -> _T:
        """Call `function`, and raise `_Stopped` if it hangs, or runs out of time or memory."""
        seconds = min(self._deadline - time.perf_counter(), _SECONDS_MAX + self._report.seconds)
        if seconds <= 0:
            raise _Stopped("no time was left")
        watchdog = Watchdog(seconds, self._bounds.memory_mib, _CALL_SECONDS)
        try:
            with suspended_watchdog(), children_stopped(), watchdog, interruptible():
                return function()
        except KeyboardInterrupt:
            if watchdog.ended is None:
                raise
        if watchdog.ended == "memory":
            raise _Stopped("it ran out of memory")
        raise _Stopped("it ran out of time, or a call did not return")

    def _shortened(self, broken: Broken) -> Broken:
        """Return `broken` after a little shrinking, or as it is if that fails."""
        from happysim.search.shrinking.shrink import shrink  # noqa: PLC0415 - it calls `explore`

        steps = _SHRINK_PROGRAM_STEPS if broken.of.scenario.tables.has_programs else _SHRINK_STEPS
        try:
            return self.guarded(partial(shrink, broken, prove_worlds=0, effort_max=steps))
        except KeyboardInterrupt:
            raise
        except BaseException:
            return broken

    def _warning(self, broken: Broken) -> Note:
        options = "`within`" if self._bounds.max_depth is None else "`within` and `max_depth`"
        remedy = f"; widen {options} to see the bug, or rule the run out with assuming="
        return warning_beyond_bound(broken, advice(broken.of.scenario, remedy))


def warning_beyond_bound(broken: Broken, remedy: str) -> Note:
    """Return the warning for the run of `broken`, which the user's bound excludes, and `remedy`."""
    prop, steps = broken.of, RunBeyondBound(map(str, broken.schedule))
    has_raised = prop.sort is Sort.NO_RAISE
    failure = "a handler raises" if has_raised else f"{prop.name} is violated"
    text = f"{failure} beyond the bound, in a run of {count_of(len(steps), 'step')}"
    if broken.start:
        text += f" from {broken.start!r}"
    if steps:
        text += f": {'; '.join(steps)}"
    if broken.reason:
        text += f" ({_first_line(broken.reason)})"
    text += remedy
    if has_raised:
        return Note(NoteKind.WARNING, text, "raises beyond the bound", detail=steps)
    return Note(NoteKind.WARNING, text, "violated beyond the bound", prop.name, steps)


def _work_for(report: Report, properties: Sequence[Property]) -> int:
    """Return the work of the runs for `properties`, from the steps of their proof in `report`.

    Its handler calls would be a better measure, but they depend on the workers.
    """
    price = 1
    if subject_of(report.scenario) is not Subject.NODES:
        price = step_price(report.scenario)
    elif all(prop.sort is Sort.MONITOR for prop in properties):
        price = prices.MONITOR_STEP
    return min(_WORK_MAX, max(_WORK_MIN, int(_SHARE * price * report.steps)))


def _gap_note(error: BaseException) -> Note:
    why = str(error) if isinstance(error, _Stopped) else f"of {type(error).__name__}: {error}"
    text = f"the sample beyond the bound ended early, because {_first_line(why)}"
    if isinstance(error, _Stopped):
        return info(text)
    return set_aside(text)


def _first_line(text: str) -> str:
    return text.splitlines()[0].removesuffix(":")
