"""A top-up: a fraction of a second of new runs, for a pass that an earlier session has made.

It is the start of a job like those of a long check. Its seed decides its runs, and the clock only
how many of them are made. So the whole job repeats any top-up with that seed.
"""

from __future__ import annotations

from dataclasses import replace

from happysim.errors import HappysimError
from happysim.model.note import NoteKind, as_notes, info
from happysim.runner.seeded_jobs import Job, JobResult, open_in, with_job
from happysim.runner.series import Series
from happysim.runner.worker_searches import Search, with_arguments
from happysim.search.explore import explore
from happysim.search.strategies.guided import Guided
from happysim.search.strategies.uniform import uniform
from happysim.spec.budget import FinalBudget
from happysim.spec.policy import capabilities
from happysim.spec.property import Property, Sort
from happysim.spec.report import JobOutcome, Report
from happysim.spec.scenario import Turn
from happysim.spec.verdict import Broken, Verdict, without_doubts

# The wall-clock seconds of a top-up: too few for a user to notice.
_SECONDS = 0.2
# A suite has dozens of short searches, so each gets at most this part of its own time.
_SUITE_SHARE = 1 / 25
# A top-up that has not completed a run starts again with this many seconds.
_SECONDS_MAX = 0.5
# Setting up a search takes about this long.
_SECONDS_MIN = 0.02
# The limit of a whole job. It covers any top-up on a busy machine, and shows if a call hangs.
_JOB_SECONDS = 10.0
# The size of a whole job for a liveness property: more runs than most top-ups have time for.
_LIVENESS_RUNS = 200
# A proof gets one run for so many of its states, so that a small one stays cheap.
_STATES_PER_RUN = 25


class StaleProof(Exception):
    """A new run contradicts a proof from an earlier session."""


def recheck_proofs(search: Search, report: Report, seed: int) -> None:
    """Make a few runs from `seed`. Raises `StaleProof` if one contradicts a proof in `report`."""
    proved = [prop for prop in search.properties if _is_proved(prop, report)]
    if not proved:
        return
    search = replace(search, properties=proved).alone()
    seconds = min(_SECONDS, max(_SECONDS_MIN, _SUITE_SHARE * report.seconds))
    policy = search.policy
    if search.limit("max_depth") is not None:  # Runs would not keep to it.
        if not capabilities(policy).can_pause:
            return
    elif sample := capabilities(policy).sample_beyond_bound:
        policy = with_arguments(sample(), search.scenario, {"seed": seed})
    else:
        policy = uniform(seed, runs=1 + report.worlds // _STATES_PER_RUN, workers=1)
    options = {**search.options, "by": policy, "seconds": Turn(seconds), "beyond_bound": False}
    try:
        more = explore(search.scenario.afresh(), *proved, **options)
    except HappysimError as error:
        raise StaleProof from error
    if more.stopped == "interrupt":
        raise KeyboardInterrupt
    if any(verdict.broken and not _is_long_wait(verdict) for verdict in more.verdicts.values()):
        raise StaleProof


def _is_proved(prop: Property, report: Report) -> bool:
    return without_doubts(report[prop]).holds and prop.sort is not Sort.REACHABLE


def takes_top_up(search: Search, report: Report) -> bool:
    """Return whether new runs may find something that the `report` of `search` lacks."""
    if search.limit("max_depth") is not None:  # Runs would not keep to it.
        return False
    return search.takes_jobs and bool(open_in(report))


def top_up_seconds(search: Search, report: Report) -> float:
    """Return the length of each top-up of the `report` of `search`."""
    if search.is_of_suite:
        return min(_SECONDS, max(_SECONDS_MIN, _SUITE_SHARE * report.seconds))
    return _SECONDS


def topped_up(search: Search, report: Report, seed: int, seconds: float) -> Report:
    """Return the `report` of `search` with about `seconds` of new runs from `seed`.

    Raises `StaleProof` if one violates a property that `report` has proved.
    """
    for limit in (seconds, _SECONDS_MAX):
        more = _run(_job(search, seed, limit)).report
        if more.has_hung:
            return with_whole_job(search, report, seed)
        if more.runs or more.has_failure:
            break
    for prop in set(search.properties).difference(open_in(report)):
        if _is_proved(prop, report) and more[prop].broken and not _is_long_wait(more[prop]):
            raise StaleProof
    return _joined(search, report, more, seed)


def with_whole_job(search: Search, report: Report, seed: int) -> Report:
    """Return the `report` of `search` with all runs that a top-up from `seed` may have made."""
    job = _job(search, seed, _JOB_SECONDS)
    result = _run(job)
    series = Series(search, report)
    series.take(job, result)
    if JobOutcome.HUNG in series.totals.outcomes:
        return series.report
    return _joined(search, report, result.report, seed)


def _job(search: Search, seed: int, seconds: float) -> Job:
    # The full search has made the samples that follow a pass.
    options = {**search.options, "beyond_bound": False}
    is_of_liveness = all(prop.is_of_liveness for prop in search.properties)
    if is_of_liveness and capabilities(search.alone().policy).has_all_searches:
        # Most of its runs look for dead states. A job does not count those, and only a budget
        # cuts a long one short.
        search = replace(search, policy=Guided(runs=_LIVENESS_RUNS, counts_timed_runs=True))
        options["budget"] = FinalBudget(seconds)
    return Job(replace(search, options=options), seed, 1, seconds)


def _run(job: Job) -> JobResult:
    result = job.run()
    if result.report.stopped == "interrupt":
        raise KeyboardInterrupt
    return result


def _joined(search: Search, report: Report, more: Report, seed: int) -> Report:
    """Return `report` with the counts and the finds of `more`, the report of a top-up."""
    note = info(f"found by top-up {seed} of an earlier pass")
    verdicts = {
        prop: replace(verdict, notes=(*verdict.notes, note))
        for prop, verdict in more.verdicts.items()
        if not _is_unproved(search, verdict)
    }
    # Its other warnings are about a short search by another strategy, and not about the code.
    warnings = [
        warning
        for warning in as_notes(more.warnings, NoteKind.WARNING)
        if warning.is_doubt or warning.kind.is_gap or warning.kind is NoteKind.VACUOUS
    ]
    return with_job(report, replace(more, verdicts=verdicts, warnings=tuple(warnings)))


def _is_unproved(search: Search, verdict: Verdict) -> bool:
    """Return whether `verdict` shows only a long wait, although `search` asks for a cycle."""
    return _is_long_wait(verdict) and capabilities(search.alone().policy).has_all_searches


def _is_long_wait(verdict: Verdict) -> bool:
    return isinstance(verdict, Broken) and bool(verdict.hot) and verdict.stall is None
