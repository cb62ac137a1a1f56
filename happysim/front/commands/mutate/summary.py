"""The text of `happysim mutate`: the lines on one mutant, and what the scenarios lack."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from pathlib import Path

from happysim.content.plain_text import count_of
from happysim.front.commands.mutate.protocol_bugs import BUGS_OF_DISKS, Bug, bug_of
from happysim.front.commands.mutate.selection import PRAGMA
from happysim.front.commands.mutate.session import Session
from happysim.front.commands.mutate.survivors import Finding, Reason, place_of
from happysim.front.commands.mutate.trial import MutantStatus
from happysim.spec.suite import invariant_of

_LISTED_MAX = 6
_FAULTS_FOR_DISKS = {
    Bug.FORGOTTEN_FIELD: "a crash, Faults(crashes=1)",
    Bug.DROPPED_SYNC: "a crash that loses writes, Faults(crashes=1, unsynced_loss=True)",
}


def finding_lines(finding: Finding, file: Path) -> Iterator[str]:
    """Yield the lines on one mutant of `file`."""
    yield f"{file}:{finding.mutant.line}: {finding.status.value}: {finding.mutant.name}"
    parts = [finding.reason.value if finding.reason else "", finding.detail]
    if any(parts):
        yield f"    {': '.join(filter(None, parts))}"
    if remedy := finding.remedy:
        yield f"    to kill it, give {remedy.scenario} {remedy.advice}"
        yield f"    then {remedy.verdict}"


def tally(findings: Sequence[Finding], sampled_from: int | None) -> str:
    """Return the line with the number of `findings` of each status."""
    counts = Counter(finding.status for finding in findings)
    shown = [one for one in MutantStatus if counts[one] or one is not MutantStatus.INVALID]
    of_all = f" of {sampled_from}" if sampled_from else ""
    statuses = ", ".join(f"{counts[status]} {status.value}" for status in shown)
    return f"mutants: {len(findings)}{of_all}; {statuses}"


def summary_lines(
    findings: Sequence[Finding], session: Session, mentioned: Collection[str]
) -> Iterator[str]:
    """Yield what the scenarios lack, and then what was not tried.

    `mentioned` are the attributes that the properties may read.
    """
    searches = session.baseline.searches
    alive = [finding for finding in findings if finding.reason is not None]
    lacks = [*_missing_faults(alive), *_missing_properties(alive, session, mentioned)]
    lacks += dict.fromkeys(warning for one in searches for warning in one.warnings)
    if alive:
        yield "\nwhat the scenarios lack:"
        yield from (f"  - {lack}" for lack in lacks)
        yield ""
        yield from (f"note: {note}" for note in _limits_of_search(session))
    yield from (f"note: {note}" for note in _missing_mutants(session))
    if alive:
        yield f"add a property or a scenario, or mark an irrelevant line with `# {PRAGMA}`"


def _missing_faults(alive: Sequence[Finding]) -> Iterator[str]:
    by_advice: dict[tuple[str, str], list[Finding]] = defaultdict(list)
    for finding in alive:
        if finding.remedy is not None:
            by_advice[finding.remedy.scenario, finding.remedy.advice].append(finding)
    for (scenario, advice), killed in by_advice.items():
        yield f"{advice}: in {scenario}, that kills {_counted(killed)}"


def _missing_properties(
    alive: Sequence[Finding], session: Session, mentioned: Collection[str]
) -> Iterator[str]:
    searches = session.baseline.searches
    by_reason: dict[Reason | None, list[Finding]] = defaultdict(list)
    for finding in alive:
        if finding.remedy is None:
            by_reason[finding.reason].append(finding)
    unnoticed, stalled = by_reason[Reason.UNNOTICED], by_reason[Reason.LESS_PROGRESS]
    yield from _missing_invariants(unnoticed, session.source, mentioned)
    goals = _listed(invariant_of(name) for one in searches for name in one.goals)
    if any(one.has_liveness for one in searches):
        if stalled:
            yield f"a stronger goal than {goals}: {_counted(stalled)} stopped progress"
    elif stalled or unnoticed:
        kinds = "`eventually` or `recovers`" if goals else "`reachable`, `eventually` or `recovers`"
        now = f"one lucky run satisfies {goals}" if goals else "none does now"
        evidence = f", and {_counted(stalled)} stopped progress" if stalled else ""
        yield f"a property that demands progress ({kinds}): {now}{evidence}"
    if idle := by_reason[Reason.NEVER_RAN]:
        functions = _listed(finding.mutant.function for finding in idle)
        yield f"a client, action or fault that gets to {functions}: {_lines(idle)} never ran"
    if same := by_reason[Reason.SAME_RUNS]:
        yield from _missing_situations(same)


def _missing_invariants(
    unnoticed: Sequence[Finding], source: str, mentioned: Collection[str]
) -> Iterator[str]:
    of_disk = [finding for finding in unnoticed if bug_of(finding.mutant) in BUGS_OF_DISKS]
    if of_disk:
        fields = _listed(_qualified_fields(of_disk)) or "a write"
        yield (
            f"a property that fails if a crash loses {fields}, unless that need not be durable: "
            f"{_counted(of_disk)} lost it unnoticed"
        )
    if others := [finding for finding in unnoticed if finding not in of_disk]:
        functions = _listed(place_of(finding.mutant, source) for finding in others)
        yield (
            f"a property that says what the code in {functions} is for, unless it is only an "
            f"optimization: {_counted(others)} changed the runs unnoticed"
        )
    fields = _listed(
        name for name in _qualified_fields(unnoticed) if name.rpartition(".")[2] not in mentioned
    )
    if fields:
        yield f"a property about {fields}: survivors changed that, and no property mentions it"


def _qualified_fields(findings: Sequence[Finding]) -> Iterator[str]:
    """Yield the fields that `findings` change, each after its class if that is known."""
    for finding in findings:
        owner = finding.mutant.function.partition(".")[0]
        yield from (f"{owner}.{name}" if owner else name for name in finding.fields)


def _missing_situations(same: Sequence[Finding]) -> Iterator[str]:
    for bug, fault in _FAULTS_FOR_DISKS.items():
        untested = [one for one in same if one.lacks_fault and bug_of(one.mutant) is bug]
        if untested:
            yield f"{fault}: without it, nothing can show {_counted(untested)}"
    if others := [finding for finding in same if not finding.lacks_fault]:
        yield (
            f"a run that needs the code at {_lines(others)}: {count_of(len(others), 'mutant')} "
            "changed no run, so it is redundant, or handles a case that never comes up"
        )


def _limits_of_search(session: Session) -> Iterator[str]:
    """Yield what was tried on the survivors, and what could not be."""
    searches, variations = session.baseline.searches, session.variations.values()
    usable = [variation for found in variations for variation in found.usable]
    if tried := dict.fromkeys(change.kind.value for one in usable for change in one.changes):
        yield f"survivors were also tried with {', '.join(tried)}"
    for remedy in (remedy for found in variations for remedy in found.unmutated):
        if remedy.changes:
            varied = f"{remedy.scenario} has {remedy.advice}"
            yield f"the unmutated code fails if {varied}: {remedy.verdict}"
        else:
            yield f"a longer search of {remedy.scenario} fails the unmutated code: {remedy.verdict}"
    for failure in dict.fromkeys(session.failures):
        yield f"a search with more faults or a larger size did not end: {failure}"
    if any(one.is_of_suite for one in searches):
        yield (
            "a suite chooses its own faults and sizes, so no others were tried in it; to get more, "
            'leave out its faults=, or pass a larger size or effort="thorough"'
        )
    if titles := _listed(one.title for one in searches if one.is_stopped_early):
        yield (
            f"the budget stopped the search of {titles} early, so a full check may kill a "
            f"survivor; to be surer, give more than --budget {session.project.budget:g}"
        )


def _missing_mutants(session: Session) -> Iterator[str]:
    """Yield which bugs `mutate` could not make."""
    has_saved_objects = any(one.has_saved_objects for one in session.baseline.searches)
    if has_saved_objects and Bug.FORGOTTEN_FIELD not in session.bugs:
        yield (
            "no mutant forgets a durable field, because this file neither lists them in "
            "connect(durable=[...]) nor restores them from `saved`; mutate the file that does"
        )
    has_programs = any(one.has_programs for one in session.baseline.searches)
    if has_programs and Bug.DROPPED_SYNC in session.bugs:
        yield "a program has no durable fields, so its mutants drop syncs, but forget no field"


def _counted(findings: Sequence[Finding]) -> str:
    return f"{count_of(len(findings), 'mutant')} ({_lines(findings)})"


def _lines(findings: Sequence[Finding]) -> str:
    lines = sorted({finding.mutant.line for finding in findings})
    return f"line{'s' if len(lines) > 1 else ''} {', '.join(map(str, lines))}"


def _listed(names: Iterable[str]) -> str:
    """Join the distinct `names`, the most frequent first."""
    distinct = [name for name, _ in Counter(filter(None, names)).most_common()]
    more = len(distinct) - _LISTED_MAX
    return ", ".join(distinct[:_LISTED_MAX]) + (f" and {more} more" if more > 0 else "")
