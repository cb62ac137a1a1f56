"""`check`: the verdict on one property or suite. The search behind it is in `explore.py`."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Any

from happysim.content.freeze import Frozen, freeze
from happysim.errors import FreezeError, HappysimError
from happysim.model.note import Note, NoteKind, info
from happysim.sandbox.watchdog import Watchdog
from happysim.search.explore import checking, explore, warn_if_violation_dropped
from happysim.search.option_checks import is_rejected
from happysim.search.past_exceptions import exception_in
from happysim.search.strategies.bfs import Bfs
from happysim.search.strategies.portfolio import Portfolio
from happysim.search.vacuity.notes import is_certain
from happysim.search.vacuity.required import with_inconclusive
from happysim.spec.evidence import Evidence, is_raised
from happysim.spec.policy import Policy, capabilities
from happysim.spec.property import Property, Sort, check_property
from happysim.spec.report import Report
from happysim.spec.scenario import Scenario
from happysim.spec.stop_reason import INTERRUPTED
from happysim.spec.suite import PREFLIGHT, Suite
from happysim.spec.verdict import Holds, Unknown, Verdict
from happysim.spec.witness import INCONCLUSIVE

# The search of `preflight`. Its depth counts states: the initial one, and those after a timer or a
# request and after the delivery of its message.
_FIRST_DEPTH, _FIRST_STATES = 3, 1000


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
    warn_if_violation_dropped([verdict])
    return verdict


def preflight(
    scenario: Scenario, properties: Sequence[Property], options: Mapping[str, Any]
) -> Report | None:
    """Try the first steps of `scenario`, if its suite has a `Case.preflight`, and call that.

    Return the report on `properties` if a handler raises in them, or if Ctrl-C or a limit in the
    `options` of `explore` stops them. Return None if the search should go ahead.
    """
    if (declared := PREFLIGHT.of(scenario.function)) is None:
        return None

    def check_setup() -> None:
        with Watchdog(None, None):  # Its polls show that a slow first run is making progress.
            declared()

    if capabilities(scenario.bounds.by).is_simulated or getattr(declared, "has_own_run", False):
        check_setup()  # Its handlers may read a clock, and its first run is as quick.
        return None
    limits = {
        name: options[name]
        for name in options.keys() & {"seconds", "memory_mib", "within", "assuming"}
    }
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
    from happysim.runner.python_check import reports_of  # noqa: PLC0415 - it calls `preflight`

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
    verdict, raised = report[prop], exception_in(report)
    if raised is not None and not verdict.broken:
        return raised
    notes = (*verdict.notes, *report.notes_on(prop))
    if raised is not None and prop.sort is not Sort.NO_RAISE:
        text = f"{raised.of.name} is violated too: {raised.reason}"
        notes += (Note(NoteKind.WARNING, text, detail=raised),)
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
        key = (scenario.function, arguments, is_rejected(prop, by), _own_search_key(prop, by))
        groups.setdefault(key, (scenario, []))[1].append(prop)
    return list(groups.values())


def _own_search_key(prop: Property, by: Policy | None) -> Property | None:
    """Return `prop` if it shares its search with no other property, else None."""
    if not prop.sort.is_of_runs:
        return None
    can = capabilities(by or prop.scenario.bounds.by or Portfolio())
    return prop if can.liveness_search is not None or not prop.liveness.can_simulate else None
