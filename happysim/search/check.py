"""`check` and `explore`: the path from properties to their verdicts.

`explore` validates the options, sets up the watchdog, and adds coverage and notes to the report.
The search itself is in `jobs.py`.
"""

from __future__ import annotations

import math
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import replace
from datetime import timedelta
from functools import partial
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.errors import FreezeError, HappysimError, ScenarioError
from happysim.model.external_control import children_stopped
from happysim.model.note import Note, NoteKind, info
from happysim.model.program_control import STALE_CLOCK
from happysim.sandbox.intercept import patched
from happysim.sandbox.watchdog import Hang, OutOfBudget, Watchdog, interruptible
from happysim.search.checked_search import Progress
from happysim.search.coverage import coverage_of, handlers_run, tracing_handlers
from happysim.search.engines import with_ignored
from happysim.search.external_nodes import audited, errors_traced, external_nodes_used
from happysim.search.jobs import search
from happysim.search.stopped_clocks import StoppedClocks
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.portfolio import Portfolio, after_memory
from happysim.search.timing.early_timers import with_timer_note
from happysim.search.vacuity.notes import is_certain, starts_of, with_vacuity_notes
from happysim.search.vacuity.required import with_inconclusive
from happysim.spec.coverage.branches import Arcs
from happysim.spec.declarations.call_sites import caller_of, warn_if_dropped
from happysim.spec.determinism.hidden_state import ownership_of
from happysim.spec.evidence import Evidence, is_raised
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, PropertyError, Sort, check_property
from happysim.spec.report import Report
from happysim.spec.scenario import Bounds, Scenario, scenario_of
from happysim.spec.stop_reason import INTERRUPTED, stop_in
from happysim.spec.suite import PREFLIGHT, Suite, with_own_seed
from happysim.spec.verdict import Holds, Unknown, Verdict
from happysim.spec.witness import INCONCLUSIVE
from happysim.worlds.world import World

# Scenarios whose search ran out of memory. Their cached steps would leave none for the next one.
_FILLED_MEMORY: list[Scenario] = []
# The search of `preflight`. Its depth counts states: the initial one, and those after a timer or a
# request and after the delivery of its message.
_FIRST_DEPTH, _FIRST_STATES = 3, 1000


@patched()
def check(
    prop: Property | type | Suite,
    *,
    duration: float | str | timedelta | None = None,
    seed: int | None = None,
    job: int | None = None,
    workers: int | None = None,
    executor: Any = None,
    **options: Any,
) -> Verdict:
    """Check one property, and return its verdict: `Holds`, `Broken` or `Unknown`.

    If a handler raises an exception, the verdict is `Broken` and says so. The verdict on a suite
    is its first violation. Without one, it is `Unknown` if that of any member is, as it always is
    for a member that is checked by random runs, and otherwise `Holds`.

    Args:
        prop: The property, a class that is decorated with `@monitor`, or a `Suite`.
        duration: The time for the whole check, in seconds or as in "90s" or "8h". If the ordinary
            check has only sampled, jobs with fresh seeds go on until then, or until a violation.
        seed: Replaces the seed of each strategy, and determines the jobs. With a `duration`, it is
            drawn by default, and a note of the verdict has it.
        job: Makes only the job of this number, to repeat one that a note has named with its seed.
        workers: The number of processes; by default one per CPU. It never changes a verdict.
        executor: Takes their place: a Dask `Client`, `"dask:ADDRESS"` or an `Executor`.
        options: The search strategy `by=` and the limits, as for `explore`.

    Raises:
        ProtocolError: If a node uses happysim incorrectly.
        PropertyError: If the property raises or returns an invalid value.
    """
    named = {
        "duration": duration,
        "seed": seed,
        "job": job,
        "workers": workers,
        "executor": executor,
    }
    given = {name: value for name, value in named.items() if value is not None}
    if isinstance(prop, Suite):
        verdict = _worst_of(prop, options, given)
    else:
        prop = check_property(prop)
        report = preflight(prop.scenario, [prop], options)
        if report is None and given:
            (report,) = _reports_of([(prop.scenario, [prop])], options, given, prop.module)
        (report,) = with_inconclusive([report or explore(prop.scenario, prop, **options)])
        verdict = _verdict_in(report, prop)
    _warn_if_dropped([verdict])
    return verdict


def _warn_if_dropped(verdicts: Iterable[Verdict]) -> None:
    """Warn if the user's code discards a violated verdict, as if it expected an exception."""
    for each in [each for each in verdicts if each.broken and not each.of.must_break][:1]:
        text = f"{each.of.name} is violated, but the verdict is dropped; assert that it `holds`"
        warn_if_dropped(caller_of(sys._getframe(1)), text)


def preflight(
    scenario: Scenario, properties: Sequence[Property], options: Mapping[str, Any]
) -> Report | None:
    """Try the first steps of `scenario`, if its suite has a `Case.preflight`, and call that.

    Return the report on `properties` if a handler raises in them, or if Ctrl-C or a limit in the
    `options` of `explore` stops them. Return None if the search should go ahead.
    """
    if (check_setup := getattr(scenario.function, PREFLIGHT, None)) is None:
        return None
    if capabilities(scenario.bounds.by).is_simulated or getattr(check_setup, "has_own_run", False):
        check_setup()  # Its handlers may read a clock, and its first run is as quick.
        return None
    limits = {name: options[name] for name in options.keys() & {"seconds", "memory_mib", "within"}}
    depth = min(_FIRST_DEPTH, options.get("max_depth") or _FIRST_DEPTH)
    try:
        # This comes first, because its watchdog ends a constructor that never returns.
        report = explore(scenario, by=Bfs(), max_depth=depth, max_worlds=_FIRST_STATES, **limits)
    except HappysimError as error:
        failure = error
    else:
        is_stopped = report.stopped == "interrupt" or not report.worlds
        if not is_stopped:
            check_setup()
        if not (is_stopped or any(each.broken for each in report.verdicts.values())):
            return None
        reason = "stopped in the first steps" if is_stopped else "a handler raised"
        unknown = {prop: Unknown(prop, reason=reason) for prop in properties}
        return replace(report, verdicts={**unknown, **report.verdicts}, complete=False)
    check_setup()  # Its error has the user's frames.
    raise failure


def _reports_of(groups: Any, options: Any, given: Any, home: str) -> list[Report]:
    from happysim.search.several_searches import reports_of  # noqa: PLC0415 - it calls `explore`

    return reports_of(groups, options, given, sys.modules.get(home))


def _worst_of(suite: Suite, options: dict[str, Any], given: dict[str, Any]) -> Verdict:
    groups = group_by_scenario([*suite], options.get("by"))
    for scenario, group in groups:
        if early := preflight(scenario, group, options):
            return _verdict_in(early, group[0])
    reports = _reports_of(groups, options, given, suite.module)
    for report, (_, group) in zip(reports, groups, strict=False):
        first = next((prop for prop in group if report[prop].broken), group[-1])
        if (verdict := _verdict_in(report, first)).broken:
            return verdict
        if report.stopped == "interrupt":
            return Unknown(group[0], reason=INTERRUPTED)

    searched = zip(with_inconclusive(reports), groups, strict=True)
    verdicts = [_verdict_in(report, prop) for report, (_, group) in searched for prop in group]

    def weakness(verdict: Verdict) -> tuple[bool, bool, bool]:
        is_unexpected = verdict.unknown and not verdict.of.scenario.bounds.unknown_passes
        is_unexpected |= any(note.detail == INCONCLUSIVE for note in verdict.notes)
        return is_unexpected, verdict.unknown, verdict.holds and not verdict.exhaustive

    raised = sum((each.evidence for each in reports if each.evidence), Evidence()).warnings()
    others = (n for e in verdicts for n in e.notes if not is_raised(n))
    notes = (*raised, *dict.fromkeys(others))
    text = f"this is the weakest verdict of the {len(verdicts)} members of the suite"
    whole = Note(NoteKind.INFO, text, detail=Suite)
    left_out = (
        Note(NoteKind.ASSUMPTION, f"the suite leaves out {name}, which needs {needs}")
        for name, needs in suite.left_out.items()
    )
    return replace(max(verdicts, key=weakness), notes=(*notes, *left_out, whole))


def _verdict_in(report: Report, prop: Property) -> Verdict:
    verdict = report[prop]
    if not verdict.broken:
        for other, found in report.verdicts.items():
            if other.sort is Sort.NO_RAISE and found.broken:
                return found
    notes = (*verdict.notes, *report.notes_on(prop))
    gaps = [note for note in notes if note.kind.is_gap or is_certain(note)]
    if isinstance(verdict, Holds) and gaps:
        verdict = replace(verdict, assumed=", ".join(filter(None, [verdict.assumed, *gaps])))
    if report.evidence and (text := str(report.evidence)):
        notes += (info(f"evidence in {report.scenario}: {text}", detail=report.evidence),)
    return replace(verdict, notes=notes)


def group_by_scenario(
    properties: Sequence[Property], by: Policy | None = None
) -> list[tuple[Scenario, list[Property]]]:
    """Group `properties` by scenario, in order of first mention. Each group needs one search.

    Properties that the search strategy (`by`, or else the scenario's own) cannot check form a
    separate group. So does each monitor or liveness property, if the strategy searches states.
    """
    groups: dict[Frozen, tuple[Scenario, list[Property]]] = {}
    for prop in properties:
        scenario = prop.scenario
        try:
            arguments: tuple[Any, ...] = tuple(
                (name, value if isinstance(value, type) else freeze(value, name))
                for name, value in scenario.arguments
            )
        except FreezeError:
            arguments = (id(scenario),)  # It cannot be compared with other scenarios.
        key = (scenario.function, arguments, _is_rejected(prop, by), _own_search_key(prop, by))
        groups.setdefault(key, (scenario, []))[1].append(prop)
    return list(groups.values())


@patched()
def explore(  # noqa: PLR0913 - each is a keyword that a user sets alone
    scenario: Scenario | World | Callable[..., Any],
    *properties: Property,
    by: Policy | None = None,
    max_depth: int | None = None,
    max_worlds: int | None = None,
    seconds: float | None = None,
    memory_mib: float | None = None,
    within: Callable[[World], bool] | None = None,
    history: bool | None = None,
    symmetry: bool = True,
    progress: Progress | None = None,
    coverage: bool = False,
    samples: int | None = None,
) -> Report:
    """Explore the state space of a scenario once, check properties, and return a `Report`.

    The search ends when all properties are decided. Without properties it visits and counts every
    state. Options that are omitted come from the scenario's `@bounded`. Ctrl-C ends the search with
    the results so far.

    The report's `worlds`, `generated` and `depth` are what other model checkers call distinct
    states, states generated and diameter. Before you compare them, read :doc:`/coming-from`.

    Args:
        scenario: A `World`, or a function that returns one or a dict of several initial states.
        properties: The properties to check.
        by: The search strategy; by default `portfolio()`.
        max_depth: The depth bound.
        max_worlds: The most states to visit.
        seconds: A wall-clock limit.
        memory_mib: A memory limit in MiB for each process; by default 70% of what the machine,
            the container and `ulimit` allow.
        within: A state constraint: states for which it returns False are not explored.
        history: Whether the clients' history is part of the state; by default only if a property
            reads it.
        symmetry: Whether an exhaustive search applies symmetry reduction to `symmetric` nodes.
        progress: Called periodically with the counts so far. If it has a method `found`, a state
            search calls that as soon as a property is violated or reached, with the property and a
            function that returns its verdict.
        coverage: Whether to fill `Report.coverage`, which lists the messages, timers, actions,
            faults and branches that never occurred.
        samples: The most samples of a program's random draw that has too many outcomes to
            enumerate. Sampling also stops at `seconds` or `max_worlds`. If none of the three is
            set, it takes up to 100 samples.
    """
    for prop in properties:
        check_property(prop)
    subject = scenario_of(scenario).keeping(p for each in properties for p in each.scenario.pasts)
    declared = subject.bounds
    policy = by if by is not None else declared.by or Portfolio()
    if not callable(getattr(policy, "explore", None)) or isinstance(policy, type):
        raise ScenarioError(
            f"by={policy!r} is not a search strategy such as bfs(); see `happysim check --help`"
        )
    bounds = Bounds(
        max_depth if max_depth is not None else declared.max_depth,
        max_worlds if max_worlds is not None else declared.max_worlds,
        seconds if seconds is not None else declared.seconds,
        memory_mib if memory_mib is not None else declared.memory_mib,
        within if within is not None else declared.within,
        with_own_seed(policy, subject),
        history=history,
        symmetry=symmetry,
        coverage=coverage,
        samples=samples,
    )
    _check_bounds(bounds)
    can = capabilities(policy)
    if can.seconds_max is not None:  # The watchdog enforces it too.
        bounds = replace(bounds, seconds=min(can.seconds_max, bounds.seconds or math.inf))
    for prop in properties:
        if _is_rejected(prop, policy):
            raise PropertyError(
                f"{prop.name} can only be checked in a simulation; {_simulation_advice(prop)}"
            )
    renew = partial(_renew, subject, *(prop.scenario for prop in properties))
    renew()
    clocks = StoppedClocks(bounds, progress, renew)
    traced: dict[str, Arcs] = {}
    starts: list[World] = []
    watchdog = Watchdog(bounds.seconds, bounds.memory_mib)
    with children_stopped(), watchdog, ExitStack() as stack:
        try:
            if coverage and can.uses_tables:
                ownership = ownership_of(subject, subject.tables, properties)
                stack.enter_context(tracing_handlers(subject.tables, ownership, traced))
            again = partial(search, properties=properties)
            with interruptible(math.inf), errors_traced(subject, bounds, again):
                with external_nodes_used() as used:
                    for limits, listener in clocks:
                        with clocks:
                            report = clocks.report = search(subject, limits, properties, listener)
                report = audited(report, used)
            starts = starts_of(report)
        except OutOfBudget:
            if watchdog.ended is None:
                raise
            report = replace(
                Report.empty(subject, properties, "interrupt"), seconds=watchdog.lasted
            )
    if can.uses_tables and report.worlds:
        covered = coverage_of(subject.tables, traced) if coverage else None
        # Workers have tables of their own.
        ran = {name: True for name, has_run in report.handlers.items() if has_run}
        report = replace(report, handlers=handlers_run(subject.tables) | ran, coverage=covered)
    report = _with_stop_cause(with_vacuity_notes(report, properties, bounds, starts), watchdog)
    clocks.finish()
    report = _with_clocks_checked(report, vars(subject).get("worlds"))
    if report.stopped == "memory":
        _FILLED_MEMORY.append(subject)
        _release(starts)
    kept = {e: getattr(bounds, e) for e in ("max_worlds", "memory_mib", "within", "history")}
    report = after_memory(report, bounds, partial(explore, subject, progress=progress, **kept))
    _warn_if_dropped(report.verdicts.values())
    return with_ignored(report, bounds)


def _with_clocks_checked(report: Report, worlds: dict[str, World] | None) -> Report:
    """Note each run whose timers cannot fire so. Raise if a violation may rest on an old time."""
    for prop, each in report.verdicts.items():
        is_goal = prop.sort.is_of_goal  # The other properties raise as soon as they fail.
        if each.broken and is_goal and STALE_CLOCK in (*each.notes, *report.notes_on(prop)):
            raise PropertyError(f"{prop.name} seems violated, but {STALE_CLOCK}", of=prop)
    noted = {prop: with_timer_note(each, worlds) for prop, each in report.verdicts.items()}
    return replace(report, verdicts=noted)


def _release(starts: list[World]) -> None:
    """Close the paused programs of `starts` and empty the list, so that their memory is freed."""
    if starts and (programs := starts[0].tables.programs):
        programs.close()
    starts.clear()


def _renew(*scenarios: Scenario) -> None:
    """Discard the cached steps of `scenarios`, and of those whose search ran out of memory."""
    for each in (*scenarios, *_FILLED_MEMORY):
        each.renew()
    _FILLED_MEMORY.clear()


def _with_stop_cause(report: Report, watchdog: Watchdog) -> Report:
    """Return `report` with the time or memory limit as its cause, if `watchdog` stopped it.

    The search itself sees such a stop as an interrupt.
    """
    if report.stopped != "interrupt" or watchdog.ended is None:
        return report
    cause = watchdog.ended
    while_ = f", while {watchdog.during}" if watchdog.during else ""

    def reworded(verdict: Verdict) -> Verdict:
        if not isinstance(verdict, Unknown):
            return verdict
        stop = stop_in(verdict.reason)
        if stop is None:
            return replace(verdict, reason=verdict.reason + while_)
        advice = "" if watchdog.during else stop.advice
        stop = replace(stop, cause=cause, after=stop.after + while_, advice=advice)
        return replace(verdict, reason=stop.reason)

    verdicts = {prop: reworded(verdict) for prop, verdict in report.verdicts.items()}
    # These are not the end of a sample, so a pass by `unknown_passes` must mention them.
    warnings = ["a worker process died"] if cause == "worker" else []
    if isinstance(hang := watchdog.during, Hang):
        warnings.append(Note(NoteKind.WARNING, "a call did not return", detail=hang))
    return replace(report, verdicts=verdicts, stopped=cause, warnings=(*report.warnings, *warnings))


def _is_rejected(prop: Property, by: Policy | None) -> bool:
    """Return whether `prop` is a monitor or liveness property that the strategy cannot check.

    The search strategy is `by`, or else the scenario's own.
    """
    if not prop.sort.is_of_runs:
        return False
    can = capabilities(by if by is not None else prop.scenario.bounds.by or Portfolio())
    return not can.judges_runs and can.liveness_search is None


def _own_search_key(prop: Property, by: Policy | None) -> Property | None:
    """Return `prop` if it shares its search with no other property, else None."""
    if not prop.sort.is_of_runs:
        return None
    can = capabilities(by or prop.scenario.bounds.by or Portfolio())
    return prop if can.liveness_search is not None or not prop.liveness.can_simulate else None


def _simulation_advice(prop: Property) -> str:
    if not _is_rejected(prop, None):
        return f"use the search strategy of its scenario, {prop.scenario}"
    return (
        "write by=simulated() or by=swarm(seed), or declare it over a separate scenario "
        "with @bounded(by=swarm(seed=1), unknown_passes=True)"
    )


def _check_bounds(bounds: Bounds) -> None:
    if bounds.samples is not None and (type(bounds.samples) is not int or bounds.samples < 0):
        raise ScenarioError(f"samples={bounds.samples!r}: give a whole number of at least 0")
    for name in ("max_depth", "max_worlds", "seconds", "memory_mib"):
        value = getattr(bounds, name)
        if value is None:
            continue
        if name.startswith("max") and not isinstance(value, int):
            raise ScenarioError(f"{name}={value!r}: give a whole number of at least 1")
        if isinstance(value, bool) or not value > 0:
            raise ScenarioError(
                f"{name}={value!r} is not a valid limit; give more than 0, or leave it out"
            )
