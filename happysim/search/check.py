"""`check`: the verdict on one property or suite. The search behind it is in `explore.py`."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.content.wrong_calls import check_keywords, explained_with
from happysim.errors import FreezeError, HappysimError
from happysim.model.note import Note, NoteKind, info
from happysim.sandbox.watchdog import Watchdog
from happysim.search.explore import explore
from happysim.search.stages.option_checks import is_rejected
from happysim.search.stages.past_exceptions import exception_in
from happysim.search.stages.user_call import checking, warn_if_violation_dropped
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.vacuity.required import with_inconclusive
from happysim.spec import gate
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort, check_property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import INTERRUPTED
from happysim.spec.suite import PREFLIGHT, Suite
from happysim.spec.verdict import Holds, Unknown, Verdict

# The search of `preflight`. Its depth counts states: the initial one, and those after a timer or a
# request and after the delivery of its message.
_FIRST_DEPTH = 3
_FIRST_STATES = 1000
# The options of `explore` that this search obeys.
_FIRST_LIMITS = frozenset({"seconds", "memory_mib", "within", "assuming"})

# A scenario, and the properties that share one search of it.
Group = tuple[Scenario, list[Property]]


@explained_with("check(prop), or check(prop.over(scenario)) for another scenario", is_setup=True)
@checking()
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

    If a handler raises an exception, the verdict is `Broken` and says so. If the property is
    violated too, that is the verdict, and a note has the exception. The verdict on a suite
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
    if options:
        check_keywords("check", options, check, explore)
    # These keywords need the runner. Without them, one property is just one call of `explore`.
    keywords = {
        "duration": duration,
        "seed": seed,
        "job": job,
        "workers": workers,
        "executor": executor,
    }
    for_runner = {name: value for name, value in keywords.items() if value is not None}
    if isinstance(prop, Suite):
        verdict = _check_suite(prop, options, for_runner)
    else:
        verdict = _check_one(check_property(prop), options, for_runner)
    warn_if_violation_dropped([verdict])
    return verdict


def _check_one(prop: Property, options: dict[str, Any], for_runner: dict[str, Any]) -> Verdict:
    report = preflight(prop.scenario, [prop], options)
    if report is None and for_runner:
        (report,) = _reports_of([(prop.scenario, [prop])], options, for_runner, prop.module)
    if report is None:
        report = explore(prop.scenario, prop, **options)
    (report,) = with_inconclusive([report])
    return _verdict_in(report, prop)


def preflight(
    scenario: Scenario, properties: Sequence[Property], options: Mapping[str, Any]
) -> Report | None:
    """Try the first steps of `scenario`, if its suite has a `Case.preflight`, and call that.

    Return the report on `properties` if a handler raises in them, or if Ctrl-C or a limit in the
    `options` of `explore` stops them. Return None if the search should go ahead.
    """
    declared = PREFLIGHT.of(scenario.function)
    if declared is None:
        return None

    def check_setup() -> None:
        with Watchdog(None, None):  # Its polls show that a slow first run is making progress.
            declared()

    if capabilities(scenario.bounds.by).is_simulated or getattr(declared, "has_own_run", False):
        check_setup()  # Its handlers may read a clock, and its first run is as quick.
        return None
    limits = {name: value for name, value in options.items() if name in _FIRST_LIMITS}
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
        has_raised = any(verdict.broken for verdict in report.verdicts.values())
        if not (is_stopped or has_raised):
            return None
        reason = "stopped in the first steps" if is_stopped else "a handler raised"
        unknown = {prop: Unknown(prop, reason=reason) for prop in properties}
        return replace(report, verdicts={**unknown, **report.verdicts}, complete=False)
    check_setup()  # Its error has the user's frames.
    raise failure


def _reports_of(
    groups: Sequence[Group], options: dict[str, Any], for_runner: dict[str, Any], module: str
) -> list[Report]:
    """Let the runner search `groups`, whose properties were declared in `module`."""
    from happysim.runner.python_check import reports_of  # noqa: PLC0415 - it calls `preflight`

    return reports_of(groups, options, for_runner, sys.modules.get(module))


def _check_suite(suite: Suite, options: dict[str, Any], for_runner: dict[str, Any]) -> Verdict:
    """Return the first violation in `suite`, or else its weakest verdict."""
    groups = group_by_scenario([*map(check_property, suite)], options.get("by"))
    for scenario, group in groups:
        if early_report := preflight(scenario, group, options):
            return _verdict_in(early_report, group[0])
    reports = _reports_of(groups, options, for_runner, suite.module)
    for report, (_, group) in zip(reports, groups, strict=False):
        # If none is violated, the verdict of any member shows whether a handler has raised.
        prop = next((prop for prop in group if report[prop].broken), group[-1])
        verdict = _verdict_in(report, prop)
        if verdict.broken:
            return verdict
        if report.stopped == "interrupt":
            return Unknown(group[0], reason=INTERRUPTED)

    searched = zip(with_inconclusive(reports), groups, strict=True)
    verdicts = [_verdict_in(report, prop) for report, (_, group) in searched for prop in group]
    return replace(max(verdicts, key=_weakness), notes=_notes_of_suite(suite, reports, verdicts))


def _weakness(verdict: Verdict) -> tuple[bool, bool, bool]:
    """Return a sort key by which a failing `Unknown` is weakest, and a proof strongest."""
    is_unexpected = verdict.unknown and not verdict.of.scenario.bounds.unknown_passes
    is_unexpected |= isinstance(verdict, Unknown) and bool(verdict.doubts)
    is_partial_pass = verdict.holds and not verdict.exhaustive
    return is_unexpected, verdict.unknown, is_partial_pass


def _notes_of_suite(
    suite: Suite, reports: Sequence[Report], verdicts: Sequence[Verdict]
) -> tuple[Note, ...]:
    """Return the notes of all `verdicts`, each once, and those about `suite` as a whole."""
    notes = [*dict.fromkeys(note for verdict in verdicts for note in verdict.notes)]
    for name, needs in suite.left_out.items():
        notes.append(Note(NoteKind.ASSUMPTION, f"the suite leaves out {name}, which needs {needs}"))
    text = f"this is the weakest verdict of the {len(verdicts)} members of the suite"
    notes.append(Note(NoteKind.INFO, text, detail=Suite))
    return tuple(notes)


def _verdict_in(report: Report, prop: Property) -> Verdict:
    """Return the verdict on `prop` with the notes of `report`, or else that on an exception."""
    verdict = gate.verdict_in(report, prop)
    raised = exception_in(report)
    if raised is not None and not verdict.broken:
        causes = [note for note in report.notes if note.may_accuse and note not in raised.notes]
        return replace(raised, notes=(*raised.notes, *causes))
    notes = [*verdict.notes, *report.notes_on(prop)]
    if raised is not None and prop.sort is not Sort.NO_RAISE:
        text = f"{raised.of.name} is violated too: {raised.reason}"
        notes.append(Note(NoteKind.WARNING, text, detail=raised))
    gaps = [note for note in notes if note.kind.is_gap]
    if isinstance(verdict, Holds) and gaps:
        verdict = replace(verdict, assumed=", ".join(filter(None, [verdict.assumed, *gaps])))
    if report.evidence and (text := str(report.evidence)):
        notes.append(info(f"evidence in {report.scenario}: {text}", detail=report.evidence))
    return replace(verdict, notes=tuple(notes))


def group_by_scenario(properties: Sequence[Property], by: Policy | None = None) -> list[Group]:
    """Group `properties` by scenario, in order of first mention. Each group needs one search.

    Properties that the search strategy (`by`, or else the scenario's own) cannot check form a
    separate group. So does each monitor or liveness property, if the strategy searches states.
    """
    groups: dict[Frozen, Group] = {}
    for prop in properties:
        scenario = prop.scenario
        try:
            arguments: tuple[Any, ...] = tuple(
                (name, value if isinstance(value, type) else freeze(value, name))
                for name, value in scenario.arguments
            )
        except FreezeError:
            arguments = (id(scenario),)  # It cannot be compared with other scenarios.
        key = (scenario.function, arguments, is_rejected(prop, by), _own_search_key(prop, by))
        _, members = groups.setdefault(key, (scenario, []))
        members.append(prop)
    return list(groups.values())


def _own_search_key(prop: Property, by: Policy | None) -> Property | None:
    """Return `prop` if it shares its search with no other property, else None."""
    if not prop.sort.is_of_runs:
        return None
    can = capabilities(by or prop.scenario.bounds.by or Portfolio())
    return prop if can.liveness_search is not None or not prop.liveness.can_simulate else None
